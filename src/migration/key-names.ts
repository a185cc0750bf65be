import { lineText } from '../base/escape.ts';

/** The maximum number of keys listed by name. */
const NAMES_MAX = 5;

/** Collects keys or other names for a message: their count and the first few names. */
export class KeyNames {
  count = 0;
  readonly #first: Uint8Array[] = [];

  static of(names: Iterable<string | Uint8Array>): KeyNames {
    const all = new KeyNames();
    for (const name of names) all.add(Buffer.from(name));
    return all;
  }

  add(key: Uint8Array): void {
    this.count++;
    if (this.#first.length < NAMES_MAX) this.#first.push(Buffer.from(key));
  }

  get text(): string {
    return `${this.#first.map(lineText).join(', ')}${this.count > this.#first.length ? ', …' : ''}`;
  }
}
