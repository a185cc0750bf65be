/** A hosts file that all containers share, and that stands for Docker's DNS. */
import { randomInt } from 'node:crypto';
import { writeFileSync } from 'node:fs';

const SHUFFLE_MS = 50;

export class HostsFile {
  readonly path: string;
  /** By address. */
  readonly #names = new Map<string, readonly string[]>();
  /** Docker returns the addresses of a shared name in a random order. */
  readonly #shuffling = setInterval(() => this.#write(), SHUFFLE_MS).unref();
  #length = 0;

  constructor(path: string) {
    this.path = path;
    writeFileSync(path, '');
    this.#write();
  }

  add(address: string, names: readonly string[]): void {
    this.#names.set(address, names);
    this.#write();
  }

  addName(address: string, name: string): void {
    this.add(address, [...(this.#names.get(address) ?? []), name]);
  }

  remove(address: string): void {
    this.#names.delete(address);
    this.#write();
  }

  [Symbol.dispose](): void {
    clearInterval(this.#shuffling);
  }

  /** The file is mounted, so it cannot be replaced. It is never truncated either, because a reader would find it empty. */
  #write(): void {
    const lines: string[] = [];
    for (const [address, names] of this.#names)
      lines.splice(randomInt(lines.length + 1), 0, `${address} ${names.join(' ')}\n`);
    const text = `127.0.0.1 localhost\n::1 localhost\n${lines.join('')}`.padEnd(this.#length, '\n');
    this.#length = text.length;
    writeFileSync(this.path, text, { flag: 'r+' });
  }
}
