/** Machines on a private network. Each is a network namespace, and none is connected to the host's network. */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { isIPv4 } from 'node:net';

export const whyNoNamespaces = (): string | false =>
  process.getuid?.() === 0 &&
  spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'type', 'veth']).status === 0
    ? false
    : 'needs root, network namespaces and ip';

const UNUSED_MAC_ADDRESS = '02:00:00:00:00:01';

const macAddressOf = (address: string): string =>
  ['02', '42', ...address.split('.').map((byte) => Number(byte).toString(16))].join(':');

const ip = (line: string): void => void execFileSync('ip', line.split(' '));

export class Network {
  readonly #prefix = `kvraft-${randomBytes(4).toString('hex')}`;
  /** By address. The bridge has a namespace of its own. */
  readonly #names = new Map<string, string>();
  #created = 0;

  constructor() {
    const name = this.#create('bridge');
    ip(`-n ${name} link add name lan up type bridge`);
  }

  /** Adds a machine with an IPv4 address in a /24 network, or an IPv6 address in a /64. */
  add(address: string): void {
    const [bridge, port] = [this.#names.get('bridge'), `port${this.#created}`];
    const name = this.#create(address);
    ip(`-n ${bridge} link add name ${port} up master lan type veth peer name eth0 netns ${name}`);
    ip(`-n ${name} address add ${address}/${address.includes(':') ? '64 nodad' : 24} dev eth0`);
    // As in Docker, the hardware address follows from the IPv4 address, so the neighbors' caches stay valid if it is reused.
    if (isIPv4(address)) ip(`-n ${name} link set eth0 addrgenmode none address ${macAddressOf(address)}`);
    for (const device of ['lo', 'eth0']) ip(`-n ${name} link set ${device} up`);
  }

  /** Removes a machine. Packets to its address get no reply, until another machine has it. */
  remove(address: string): void {
    // The kernel keeps a deleted namespace for as long as it has sockets that are closing.
    ip(`-n ${this.#names.get(address)} link delete eth0`);
    ip(`netns delete ${this.#names.get(address)}`);
    this.#names.delete(address);
  }

  /** Silently drops all packets between a machine and some others. Returns the function that ends the partition. */
  partition(address: string, others: readonly string[]): () => void {
    const links = others.flatMap((other) => [[address, other] as const, [other, address] as const]);
    const change = (verb: string, rest = ''): void => {
      for (const [from, to] of links)
        ip(`-n ${this.#names.get(from)} neighbor ${verb} ${to} dev eth0${rest}`);
    };
    change('replace', ` lladdr ${UNUSED_MAC_ADDRESS} nud permanent`);
    return () => change('delete');
  }

  /** The arguments of `ip` that run a command on a machine. */
  on(address: string, command: readonly string[]): string[] {
    return ['netns', 'exec', this.#names.get(address) ?? address, ...command];
  }

  /** The file through which a process enters a machine's namespace. */
  file(address: string): string {
    return `/run/netns/${this.#names.get(address)}`;
  }

  [Symbol.dispose](): void {
    for (const name of this.#names.values()) ip(`netns delete ${name}`);
  }

  #create(key: string): string {
    const name = `${this.#prefix}-${this.#created++}`;
    ip(`netns add ${name}`);
    this.#names.set(key, name);
    return name;
  }
}
