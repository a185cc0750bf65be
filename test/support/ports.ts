import { createServer, type Server } from 'node:net';

/**
 * Stay above 10080, the highest port that `fetch` and browsers block, and below the ephemeral range, where an
 * outgoing connection could take a port before its server binds it.
 */
const FIRST = 10_200;
/** Each process claims whole blocks of ports, so that a port stays reserved while its server is down. */
const BLOCK = 200;
const BLOCKS = 110;

let next = 0;
let end = 0;

/** Returns free local ports that no other test process receives. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    if (next === end) await claimBlock();
    const port = next++;
    const server = await listen(port);
    if (server === null) continue;
    await new Promise((resolve) => server.close(resolve));
    ports.push(port);
  }
  return ports;
}

/** Claims a block by listening on its first port until the process exits. */
async function claimBlock(): Promise<void> {
  for (let block = process.pid % BLOCKS; ; block = (block + 1) % BLOCKS) {
    const first = FIRST + block * BLOCK;
    const server = await listen(first);
    if (server === null) continue;
    server.unref();
    next = first + 1;
    end = first + BLOCK;
    return;
  }
}

/** Listens on all addresses, as a server does. Returns null if the port is in use. */
function listen(port: number): Promise<Server | null> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once('error', () => resolve(null));
    server.listen(port, () => resolve(server));
  });
}
