/** The dense form of the registers: six bits each, from the lowest bit of the first byte. They are read and written in chunks. */
import { textOf } from '../../../base/byte-strings.ts';
import type { StringView } from '../paged-string.ts';
import { REGISTERS } from './registers.ts';

/** Four registers share three bytes. */
const offsetOf = (index: number): number => 3 * (index >>> 2);
const shiftOf = (index: number): number => 6 * (index & 3);

export const DENSE_BYTES = offsetOf(REGISTERS);
const CHUNK_REGISTERS = 256;
const CHUNK_BYTES = offsetOf(CHUNK_REGISTERS);

const groupAt = (bytes: Uint8Array, at: number): number =>
  (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16);

export class DenseRegisters {
  readonly #stored: StringView;
  readonly #start: number;
  readonly #chunks: (Buffer | undefined)[] = [];
  readonly #changed = new Set<number>();

  /** The registers begin at the offset `start` of the string. */
  constructor(stored: StringView, start: number) {
    this.#stored = stored;
    this.#start = start;
  }

  /** The parts of the string that must be overwritten. */
  get changes(): [offset: number, part: string][] {
    return [...this.#changed].map((chunk) => [
      this.#start + chunk * CHUNK_BYTES,
      textOf(this.#chunks[chunk] as Buffer),
    ]);
  }

  /** Returns whether the register was lower. */
  raise(index: number, rank: number): boolean {
    const chunk = Math.floor(index / CHUNK_REGISTERS);
    const bytes = (this.#chunks[chunk] ??= this.#read(chunk * CHUNK_BYTES, CHUNK_BYTES));
    const at = offsetOf(index % CHUNK_REGISTERS);
    const group = groupAt(bytes, at);
    const old = (group >>> shiftOf(index)) & 63;
    if (old >= rank) return false;
    bytes.writeUIntLE(group + ((rank - old) << shiftOf(index)), at, 3);
    this.#changed.add(chunk);
    return true;
  }

  /** Raises each register of `union` to its rank in the stored string. */
  mergeInto(union: Uint8Array): void {
    const bytes = this.#read(0, DENSE_BYTES);
    for (let index = 0, group = 0; index < REGISTERS; index++, group >>>= 6) {
      if (shiftOf(index) === 0) group = groupAt(bytes, offsetOf(index));
      if ((group & 63) > (union[index] as number)) union[index] = group & 63;
    }
  }

  #read(at: number, bytes: number): Buffer {
    return Buffer.from(this.#stored.slice(this.#start + at, this.#start + at + bytes), 'latin1');
  }
}
