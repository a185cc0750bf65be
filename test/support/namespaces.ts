/** Machines on a private network. Each is a network namespace, and none is connected to the host's network. */
import { execFileSync, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';

export const whyNoNamespaces = (): string | false =>
  process.getuid?.() === 0 &&
  spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'type', 'veth']).status === 0
    ? false
    : 'needs root, network namespaces and ip';

const ip = (line: string): void => void execFileSync('ip', line.split(' '));

export class Network {
  readonly #prefix = `kvraft-${randomBytes(4).toString('hex')}`;
  /** By address. The bridge has a namespace of its own. */
  readonly #names = new Map<string, string>();

  constructor() {
    const name = this.#create('bridge');
    ip(`-n ${name} link add name lan up type bridge`);
  }

  /** Adds a machine with an IPv4 address in a /24 network, or an IPv6 address in a /64. */
  add(address: string): void {
    const [bridge, port] = [this.#names.get('bridge'), `port${this.#names.size}`];
    const name = this.#create(address);
    ip(`-n ${bridge} link add name ${port} up master lan type veth peer name eth0 netns ${name}`);
    ip(`-n ${name} address add ${address}/${address.includes(':') ? '64 nodad' : 24} dev eth0`);
    for (const device of ['lo', 'eth0']) ip(`-n ${name} link set ${device} up`);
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
    const name = `${this.#prefix}-${this.#names.size}`;
    ip(`netns add ${name}`);
    this.#names.set(key, name);
    return name;
  }
}
