import { readUint53, writeUint53 } from '../format/binary.ts';
import { entryType, takesVersion } from '../format/entry-log.ts';
import { GrowingBytes, type IndexBytes } from './index-bytes.ts';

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

/** The size of one moment in `Moments.toBytes`, which has an f64 for each field. */
export const MOMENT_BYTES = 8 * fields.length;

export function decodeMoment(bytes: Buffer): Moment {
  const [position, version, stampMs, goneThroughMs, flushedThrough, transaction] = fields.map((_field, i) =>
    bytes.readDoubleLE(8 * i),
  ) as [number, number, number, number, number, number];
  return { position, version, stampMs, goneThroughMs, flushedThrough, transaction };
}

/**
 * An ordered, off-heap sample of the moments in one segment. Any other moment is found by a short scan from
 * the nearest sample.
 */
export class Moments {
  readonly #added = new GrowingBytes();
  readonly #moments: IndexBytes;

  constructor(saved?: IndexBytes) {
    this.#moments = saved ?? this.#added;
  }

  get memoryBytes(): number {
    return this.#added.length;
  }

  toBytes(): Uint8Array {
    return this.#added.view();
  }

  add(moment: Moment): void {
    const at = this.#added.extend(MOMENT_BYTES);
    for (const [i, field] of fields.entries()) this.#added.bytes.writeDoubleLE(moment[field], at + 8 * i);
  }

  /**
   * Returns the last moment whose field is below `value`, or else the first moment. Returns null if there are
   * no moments.
   */
  before(field: 'version' | 'stampMs' | 'position', value: number): Moment | null {
    const moments = this.#moments;
    if (moments.length === 0) return null;
    const offset = 8 * fields.indexOf(field);
    let low = 0;
    let high = moments.length / MOMENT_BYTES;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (moments.view(middle * MOMENT_BYTES + offset, 8).readDoubleLE(0) < value) low = middle + 1;
      else high = middle;
    }
    return decodeMoment(moments.view(Math.max(0, low - 1) * MOMENT_BYTES, MOMENT_BYTES));
  }
}
