/** The addresses of this machine. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { networkInterfaces } from 'node:os';

export async function isOwnHost(host: string): Promise<boolean> {
  const own = Object.values(networkInterfaces()).flatMap((list = []) => list.map(({ address }) => address));
  const found = await lookup(host, { all: true }).catch(() => []);
  // Debian gives the machine's own name a loopback address that no interface lists.
  return found.some(({ address }) => own.includes(address) || address.startsWith('127.'));
}

/** The address from which this machine connects to a host. Connecting a UDP socket chooses it, and sends nothing. */
export async function ownAddressTowards(host: string, port: number): Promise<string> {
  const { address, family } = await lookup(host);
  const socket = createSocket(family === 6 ? 'udp6' : 'udp4');
  try {
    socket.connect(port, address);
    await once(socket, 'connect');
    return socket.address().address;
  } finally {
    socket.close();
  }
}

/** Whether this process runs in one of kvraft's container images. */
export const isInImage = (): boolean => process.env['KVRAFT_IMAGE_CONFIG'] !== undefined;
