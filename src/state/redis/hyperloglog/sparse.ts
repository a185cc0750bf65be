/**
 * The sparse form of the registers: a list of runs, each of which gives consecutive registers the same rank. Lengths and ranks are
 * stored minus one.
 *
 *     00llllll             up to 64 empty registers
 *     01llllll llllllll    up to 16,384 empty registers
 *     1rrrrrll             up to 4 registers with a rank of up to 32
 *
 * The same registers can be written in several ways. Runs are split and joined exactly when Redis does it, so the bytes are equal.
 */
import { RedisError } from '../../../api/redis/reply.ts';
import { costOfBytes, costOfComparing, type Work } from '../work.ts';
import { REGISTERS } from './registers.ts';

const LONG = 0x40;
const RANKED = 0x80;
const RANK_MAX = 32;
const RANKED_LENGTH_MAX = 4;
/** After a change, this many pairs of runs are examined for joining. */
const JOIN_ATTEMPTS = 5;

export const EMPTY_RUNS = '\x7f\xff';

const corrupted = (): RedisError => new RedisError('INVALIDOBJ Corrupted HLL object detected');

function encodeRun(rank: number, length: number): number[] {
  if (length === 0) return [];
  const stored = length - 1;
  if (rank > 0) return [RANKED | ((rank - 1) << 2) | stored];
  return stored < LONG ? [stored] : [LONG | (stored >>> 8), stored & 0xff];
}

/** The length of a run by its first byte, or 0 if it has a second one. A search would mispredict most branches on the kind of run. */
const SHORT_LENGTHS = /* @__PURE__ */ Uint8Array.from({ length: 256 }, (_, byte) =>
  byte >= RANKED ? 1 + (byte & 3) : byte < LONG ? 1 + byte : 0,
);

/** A run's offset in bytes, and its first register. */
interface Position {
  readonly at: number;
  readonly first: number;
}

const START: Position = { at: 0, first: 0 };

export class SparseRegisters {
  readonly #work: Work;
  readonly #bytesMax: number;
  readonly #bytes: Buffer;
  #end: number;
  /** The run before the one that was last found. A search for a later register resumes there, so a merge takes linear time. */
  #previous = START;

  constructor(runs: string, bytesMax: number, work: Work) {
    work.charge(costOfComparing(runs.length));
    this.#work = work;
    this.#bytesMax = bytesMax;
    this.#bytes = Buffer.allocUnsafe(Math.max(runs.length, bytesMax));
    this.#end = this.#bytes.write(runs, 'latin1');
  }

  get runs(): string {
    return this.#bytes.toString('latin1', 0, this.#end);
  }

  /** Returns whether the register was lower, or null if the change does not fit into the sparse form. */
  raise(index: number, rank: number): boolean | null {
    if (rank > RANK_MAX) return null;
    const { at, first } = this.#find(index);
    const old = this.#rank(at);
    if (old >= rank) return false;
    const after = first + this.#length(at) - index - 1;
    const runs = [...encodeRun(old, index - first), ...encodeRun(rank, 1), ...encodeRun(old, after)];
    const growth = runs.length - this.#size(at);
    if (growth > 0 && this.#end + growth > this.#bytesMax) return null;
    this.#replace(at, this.#size(at), runs);
    this.#join(this.#previous.at);
    return true;
  }

  /** Raises each register of `union` to its rank here. */
  mergeInto(union: Uint8Array): void {
    this.#work.charge(this.#end);
    let first = 0;
    for (let at = 0; at < this.#end && first <= REGISTERS; at += this.#size(at)) {
      const rank = this.#rank(at);
      const next = first + this.#length(at);
      for (let index = first; rank > 0 && index < next; index++)
        if (rank > (union[index] as number)) union[index] = rank;
      first = next;
    }
    if (first !== REGISTERS) throw corrupted();
  }

  #find(index: number): Position {
    const canResume = index >= this.#previous.first + this.#length(this.#previous.at);
    const start = canResume ? this.#previous : START;
    let { at, first } = start;
    let previousAt = at;
    let previousFirst = first;
    for (;;) {
      const shortLength = SHORT_LENGTHS[this.#byte(at)] as number;
      const next = first + (shortLength || this.#length(at));
      if (next > index) break;
      previousAt = at;
      previousFirst = first;
      at += shortLength === 0 ? 2 : 1;
      first = next;
    }
    this.#work.charge(costOfBytes(at - start.at));
    this.#previous = { at: previousAt, first: previousFirst };
    return { at, first };
  }

  #join(from: number): void {
    for (let at = from, left = JOIN_ATTEMPTS; left > 0 && at + 1 < this.#end; left--) {
      const rank = this.#rank(at);
      const length =
        rank > 0 && rank === this.#rank(at + 1) ? this.#length(at) + this.#length(at + 1) : Infinity;
      if (length <= RANKED_LENGTH_MAX) this.#replace(at, 2, encodeRun(rank, length));
      else at += this.#size(at);
    }
  }

  #replace(at: number, size: number, runs: readonly number[]): void {
    this.#work.charge(costOfComparing(this.#end - at));
    this.#bytes.copyWithin(at + runs.length, at + size, this.#end).set(runs, at);
    this.#end += runs.length - size;
  }

  #size(at: number): number {
    return SHORT_LENGTHS[this.#byte(at)] === 0 ? 2 : 1;
  }

  #rank(at: number): number {
    const byte = this.#byte(at);
    return byte < RANKED ? 0 : ((byte - RANKED) >>> 2) + 1;
  }

  #length(at: number): number {
    const byte = this.#byte(at);
    return (SHORT_LENGTHS[byte] as number) || 1 + (((byte - LONG) << 8) | this.#byte(at + 1));
  }

  #byte(at: number): number {
    if (at >= this.#end) throw corrupted();
    return this.#bytes[at] as number;
  }
}
