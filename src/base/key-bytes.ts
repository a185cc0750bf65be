/**
 * The bytes of one key at a time. A key is hashed, compared and copied several times in a row, and V8 reads four bytes of a buffer
 * faster than one character of a concatenated string.
 */
import { writeText } from './byte-strings.ts';

export const WORD_BYTES = 4;

/** Three views of the same memory. Zeros follow the key up to the end of the next word. */
export interface KeyBytes {
  readonly bytes: Buffer;
  readonly words: Int32Array;
  readonly view: DataView;
  /** Null until `hashKey` has computed it. */
  hash: number | null;
}

function allocate(words: number): KeyBytes {
  const buffer = new ArrayBuffer(WORD_BYTES * words);
  return {
    bytes: Buffer.from(buffer),
    words: new Int32Array(buffer),
    view: new DataView(buffer),
    hash: null,
  };
}

let memory = /* @__PURE__ */ allocate(256);
let current = '';

/** Returns the bytes of a byte string. They must not be modified, and are valid until the next call with another key. */
export function bytesOfKey(key: string): KeyBytes {
  if (key === current) return memory;
  const last = key.length >> 2;
  if (last >= memory.words.length) memory = allocate(2 * last);
  memory.words[last] = 0;
  writeText(memory.bytes, 0, key);
  memory.hash = null;
  current = key;
  return memory;
}
