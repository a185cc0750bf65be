import { textOfPart } from '../../../base/byte-strings.ts';

/** Longer strings are mostly values, which do not repeat. */
const STRING_WORDS_MAX = 16;
const ENTRY_COUNT = 512;

/**
 * Converts bytes of the sandbox to strings. Scripts pass the same command names, keys and fields again and again, so recent
 * strings are reused. That saves a call into Node.js, and V8 has already hashed them for lookups in maps.
 */
export class RecentStrings {
  readonly #bytes: Buffer;
  readonly #words: Int32Array;
  readonly #texts = new Array<string>(ENTRY_COUNT).fill('');
  /** The bytes of each text, padded with zeros. Comparing words is several times faster than comparing characters. */
  readonly #contents = new Int32Array(ENTRY_COUNT * STRING_WORDS_MAX);

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.#words = new Int32Array(bytes.buffer);
  }

  /** `hash` only selects the entry that may hold the same bytes, so it need not be trusted. */
  read(at: number, length: number, hash: number): string {
    if (length >= 4 * STRING_WORDS_MAX || (at & 3) !== 0) return textOfPart(this.#bytes, at, at + length);
    const words = this.#words;
    const contents = this.#contents;
    const entry = hash & (ENTRY_COUNT - 1);
    const end = (at + length) >> 2;
    let to = entry * STRING_WORDS_MAX;
    let difference = 0;
    for (let from = at >> 2; from <= end; from++, to++) {
      const word = (words[from] as number) & (from < end ? -1 : ~(-1 << (8 * (length & 3))));
      difference |= word ^ (contents[to] as number);
      contents[to] = word;
    }
    const text = this.#texts[entry] as string;
    if (difference === 0 && text.length === length) return text;
    return (this.#texts[entry] = textOfPart(this.#bytes, at, at + length));
  }
}
