import { lineText } from '../client/output.ts';

/** The maximum number of keys listed by name. */
const NAMES_MAX = 5;

/** Collects keys for a message: their count and the first few names. */
export class KeyNames {
  count = 0;
  readonly #first: Uint8Array[] = [];

  add(key: Uint8Array): void {
    this.count++;
    if (this.#first.length < NAMES_MAX) this.#first.push(key);
  }

  get text(): string {
    return `${this.#first.map(lineText).join(', ')}${this.count > this.#first.length ? ', …' : ''}`;
  }
}
