/**
 * A HyperLogLog in the string format of Redis, decoded for one command. Nothing changes before `save`.
 *
 *      0  "HYLL"
 *      4  form      u8    0 for dense (`dense.ts`), 1 for sparse (`sparse.ts`)
 *      5  three unused bytes
 *      8  count     u64   little-endian: the last estimate, with the highest bit set if it is stale
 *     16  the registers
 */
import { textOf } from '../../../base/byte-strings.ts';
import { RedisError } from '../../../api/redis/reply.ts';
import { overwritten } from '../commands/strings.ts';
import type { Database } from '../database.ts';
import type { Value } from '../slot.ts';
import type { StringView } from '../paged-string.ts';
import { COST, costOfBytes } from '../work.ts';
import { DENSE_BYTES, DenseRegisters } from './dense.ts';
import { REGISTERS } from './registers.ts';
import { EMPTY_RUNS, SparseRegisters } from './sparse.ts';

const DENSE = 'HYLL\0';
const SPARSE = 'HYLL\x01';
const COUNT_AT = 8;
const STALE_AT = 15;
const HEADER_BYTES = 16;
/** The default of `hll-sparse-max-bytes` in Redis. It includes the header. */
const SPARSE_BYTES_MAX = 3_000;

/** The cost of visiting every register. */
export const COST_OF_REGISTERS = costOfBytes(REGISTERS);

export class Sketch {
  readonly exists: boolean;
  readonly #db: Database;
  readonly #key: string;
  readonly #storedHeader: string;
  readonly #header: Buffer;
  #value: StringView;
  #registers: SparseRegisters | DenseRegisters;

  /** A missing key gives an empty sketch. */
  constructor(db: Database, key: string) {
    this.#db = db;
    this.#key = key;
    this.exists = db.typeOf(key) !== null;
    const value = (this.#value = this.exists
      ? db.stringView(key)
      : SPARSE.padEnd(HEADER_BYTES, '\0') + EMPTY_RUNS);
    const header = (this.#storedHeader = value.slice(0, HEADER_BYTES));
    this.#header = Buffer.from(header, 'latin1');
    db.work.charge(COST.key);
    if (header.startsWith(DENSE) && value.length === HEADER_BYTES + DENSE_BYTES)
      this.#registers = new DenseRegisters(value, HEADER_BYTES);
    else if (header.startsWith(SPARSE) && value.length >= HEADER_BYTES) {
      const runs = value.slice(HEADER_BYTES, value.length);
      this.#registers = new SparseRegisters(runs, SPARSE_BYTES_MAX - HEADER_BYTES, db.work);
    } else throw new RedisError('WRONGTYPE Key is not a valid HyperLogLog string value.');
  }

  get isDense(): boolean {
    return this.#registers instanceof DenseRegisters;
  }

  /** Null if it is stale. */
  get cachedCount(): bigint | null {
    const count = this.#header.readBigInt64LE(COUNT_AT);
    return count < 0n ? null : count;
  }

  /** Returns whether the register was lower. */
  raise(index: number, rank: number): boolean {
    const isRaised = this.#registers.raise(index, rank);
    if (isRaised !== null) return isRaised;
    this.makeDense();
    return this.raise(index, rank);
  }

  raiseAll(ranks: Uint8Array): void {
    let raised = 0;
    // Most registers of a small sketch are empty, so they are skipped four at a time.
    const groups = new Int32Array(ranks.buffer, ranks.byteOffset, REGISTERS / 4);
    for (let group = 0; group < groups.length; group++) {
      if (groups[group] === 0) continue;
      for (let index = 4 * group; index < 4 * group + 4; index++)
        if (ranks[index] !== 0 && this.raise(index, ranks[index] as number)) raised++;
    }
    this.#db.work.charge(COST_OF_REGISTERS + raised * (this.isDense ? 2 : COST.element));
  }

  /** Raises each register of `union` to its rank here. Call this before any change. */
  mergeInto(union: Uint8Array): void {
    if (this.isDense) this.#db.work.charge(COST_OF_REGISTERS);
    this.#registers.mergeInto(union);
  }

  makeDense(): void {
    if (this.isDense) return;
    const ranks = new Uint8Array(REGISTERS);
    this.#registers.mergeInto(ranks);
    this.#db.checkSize(HEADER_BYTES + DENSE_BYTES);
    this.#header.write(DENSE, 'latin1');
    this.#value = '\0'.repeat(HEADER_BYTES + DENSE_BYTES);
    this.#registers = new DenseRegisters(this.#value, HEADER_BYTES);
    this.raiseAll(ranks);
  }

  /** Writes the key, with this cached count or with a stale one. The key keeps its expiry. */
  save(count: bigint | null): void {
    if (count === null) (this.#header[STALE_AT] as number) |= 0x80;
    else this.#header.writeBigInt64LE(count, COUNT_AT);
    this.#db.set(this.#key, this.#encode(textOf(this.#header)), true);
  }

  #encode(header: string): Value {
    if (this.#registers instanceof SparseRegisters) return header + this.#registers.runs;
    const { changes } = this.#registers;
    // While the count stays stale, a change of one register does not rewrite the page with the header.
    if (header !== this.#storedHeader) changes.push([0, header]);
    const [first = [0, ''] as const, ...others] = changes;
    let value = overwritten(this.#db, this.#value, first[0], first[1]);
    for (const [offset, part] of others) value = overwritten(this.#db, value, offset, part);
    return value;
  }
}
