import { readUint53, writeUint53 } from '../format/binary.ts';
import { entryType, takesVersion } from '../format/entry-log.ts';

/** The store's counters at one point in the history, between two entries. */
export interface Moment {
  /** The offset of the next entry, in bytes from the start of the history. */
  readonly position: number;
  /** The version of the last change. */
  readonly version: number;
  /** The log time of the last change. */
  readonly stampMs: number;
  /** As in `KeySpace`: keys that had expired by this log time were invisible. */
  readonly goneThroughMs: number;
  /** As in `KeySpace`: the version of the last flush. */
  readonly flushedThrough: number;
  /** The last version of the latest transaction with several changes. */
  readonly transaction: number;
  /** In a moment of the whole history: the position in the log of Redis keys. `position` is that in the main log. */
  readonly redisPosition?: number;
}

/** The store's counters right before an entry is appended. */
export type Marks = Pick<Moment, 'version' | 'stampMs' | 'goneThroughMs' | 'transaction'>;

export type MutableMoment = { -readonly [Field in keyof Moment]: Moment[Field] };

/** The layout of a `mark` entry's value. It sets the fields of a moment that cannot be derived from other entries. */
const MARK = { stampMs: 0, goneThroughMs: 8, transaction: 16, version: 24 } as const;
const MARK_BYTES = 24;
const JUMP_BYTES = 32;

export function encodeMark({
  stampMs,
  goneThroughMs,
  transaction,
}: Pick<Moment, 'stampMs' | 'goneThroughMs' | 'transaction'>): Uint8Array {
  const bytes = new Uint8Array(MARK_BYTES);
  writeUint53(bytes, MARK.stampMs, stampMs);
  writeUint53(bytes, MARK.goneThroughMs, goneThroughMs);
  writeUint53(bytes, MARK.transaction, transaction);
  return bytes;
}

/** The value of a `jump` entry: a mark, followed by the version. */
export function encodeJump(marks: Marks): Uint8Array {
  const bytes = new Uint8Array(JUMP_BYTES);
  bytes.set(encodeMark(marks));
  writeUint53(bytes, MARK.version, marks.version);
  return bytes;
}

/** Advances the moment past an entry of this type that ends at position `end`. */
export function pass(moment: MutableMoment, type: number, value: Uint8Array, end: number): void {
  moment.position = end;
  if (takesVersion(type)) {
    moment.version++;
    if (type === entryType.flush) moment.flushedThrough = moment.version;
  } else if (type === entryType.mark || type === entryType.jump) {
    if (type === entryType.jump) moment.version = readUint53(value, MARK.version);
    moment.stampMs = readUint53(value, MARK.stampMs);
    moment.goneThroughMs = readUint53(value, MARK.goneThroughMs);
    moment.transaction = readUint53(value, MARK.transaction);
  }
}

const fields = [
  'position',
  'version',
  'stampMs',
  'goneThroughMs',
  'flushedThrough',
  'transaction',
] as const satisfies readonly (keyof Moment)[];

/** The size of one moment in `Moments.toBytes`. */
export const MOMENT_BYTES = 8 * fields.length;

/**
 * An ordered, off-heap sample of the moments in one segment. Any other moment is found by a short scan from
 * the nearest sample.
 */
export class Moments {
  #numbers = new Float64Array(fields.length * 8);
  #count: number;

  constructor(saved: Uint8Array = new Uint8Array(0)) {
    this.#count = saved.length / MOMENT_BYTES;
    if (this.#count > 0) this.#numbers = new Float64Array(new Uint8Array(saved).buffer);
  }

  toBytes(): Uint8Array {
    return new Uint8Array(this.#numbers.buffer, 0, MOMENT_BYTES * this.#count);
  }

  add(moment: Moment): void {
    const at = this.#count * fields.length;
    if (at === this.#numbers.length) {
      const numbers = new Float64Array(2 * at);
      numbers.set(this.#numbers);
      this.#numbers = numbers;
    }
    for (const [i, field] of fields.entries()) this.#numbers[at + i] = moment[field];
    this.#count++;
  }

  /**
   * Returns the last moment whose field is below `value`, or else the first moment. Returns null if there are
   * no moments.
   */
  before(field: 'version' | 'stampMs' | 'position', value: number): Moment | null {
    const offset = fields.indexOf(field);
    let low = 0;
    let high = this.#count;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#numbers[middle * fields.length + offset] as number) < value) low = middle + 1;
      else high = middle;
    }
    return this.#count === 0 ? null : this.#at(Math.max(0, low - 1));
  }

  #at(index: number): Moment {
    const [position, version, stampMs, goneThroughMs, flushedThrough, transaction] = this.#numbers.subarray(
      index * fields.length,
    ) as unknown as [number, number, number, number, number, number];
    return { position, version, stampMs, goneThroughMs, flushedThrough, transaction };
  }
}
