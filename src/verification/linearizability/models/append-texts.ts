import { assert } from '../../../base/assert.ts';
import { byteString, isRaw } from '../text.ts';
import type { Candidate } from './model.ts';

/** The values that operations wrote or read, in a form that can be concatenated and compared by prefix. */
export interface AppendTexts {
  /** The value of each candidate, or undefined for a read of a missing key. */
  readonly texts: readonly (string | undefined)[];
  /** True if each character represents one byte. */
  readonly isBinary: boolean;
}

export function appendTextsOf(candidates: readonly Candidate[]): AppendTexts {
  const texts = candidates.map(({ operation }) => {
    const { kind, value, result } = operation;
    assert(
      kind === 'put' || kind === 'append' || kind === 'get',
      `the append model does not support ${kind}`,
    );
    return kind === 'get' ? result?.value : value;
  });
  // Fragments of invalid UTF-8 can concatenate to valid UTF-8, so compare all values as bytes.
  const isBinary = texts.some((text) => text !== undefined && isRaw(text));
  return {
    texts: isBinary ? texts.map((text) => (text === undefined ? text : byteString(text))) : texts,
    isBinary,
  };
}

/** Finds the operations whose values occur at a given offset in a text. */
export class TextIndex {
  readonly #operations = new Map<string, number[]>();
  readonly #lengths: number[] = [];
  readonly #lengthOf = new Map<number, number>();

  add(text: string, i: number): void {
    this.#lengthOf.set(i, text.length);
    const own = this.#operations.get(text);
    if (own !== undefined) {
      own.push(i);
      return;
    }
    this.#operations.set(text, [i]);
    if (!this.#lengths.includes(text.length)) this.#lengths.push(text.length);
  }

  /** The length of the text of operation `i`. */
  lengthOf(i: number): number {
    return this.#lengthOf.get(i) as number;
  }

  /** Yields the operations whose values occur in `text` at `offset`. */
  *at(text: string, offset: number): Generator<number> {
    for (const length of this.#lengths) {
      if (offset + length > text.length) continue;
      yield* this.#operations.get(text.slice(offset, offset + length)) ?? [];
    }
  }
}
