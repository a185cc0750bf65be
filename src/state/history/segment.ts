import type { Layer } from '../../base/merge-layers.ts';
import { readUint32, readUint53, writeUint32, writeUint53 } from '../format/binary.ts';
import { HEADER_BYTES, entryEnd, keyAt, keyEnd } from '../format/keyed-entry.ts';
import { HEAD_BYTES } from '../format/reference.ts';
import { StandIn } from '../format/stand-in.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import type { CheckedFile } from './checked-file.ts';
import { type Buffers, EntryLog, removesKey, RETAINED } from '../format/entry-log.ts';
import { FileSection } from './index-bytes.ts';
import { KeyIndex } from './key-index.ts';
import { type Moment, Moments, type MutableMoment, pass } from './moment.ts';
import { RemovedKeys } from './removed-keys.ts';

/**
 * A segment's index records the store's version and log time (a `Moment`) once per this many bytes of entries. A lookup by
 * version or time starts at the preceding record, so it scans at most about this much.
 */
const MOMENT_EVERY_BYTES = 32 * 1024;
/** The size of the first read for a single entry. Most entries are shorter. */
const ENTRY_WINDOW_BYTES = 2 * 1024;
const SCAN_WINDOW_BYTES = 64 * 1024;

/** The layout of the value of an entry with the `RETAINED` flag. An entry from release 3 has no head. */
const HANDLE = { id: 0, length: 8, head: 12 } as const;

/** What the segments of one history share. */
export interface SegmentContext {
  readonly buffers: Buffers;
  readonly values: Pick<ValueStorage, 'retain' | 'recall'>;
}

export interface HistoryEntry {
  readonly type: number;
  /** The storage key. */
  readonly key: string;
  /** The key's previous value, or empty if it was absent. A record can be a `StandIn`, and accessing an old one reads a value file. */
  readonly value: Uint8Array;
  /** The length of the value if it is in a value file. */
  readonly retainedBytes?: number;
}

/** An entry, and the moment right after it. */
export interface KeyEntry extends HistoryEntry {
  readonly moment: Moment;
}

/** The indexes of a segment's entries. */
interface Index {
  readonly keys: KeyIndex;
  readonly removed: RemovedKeys;
  readonly moments: Moments;
}

/**
 * The sizes of the parts of a segment's file in order, the secret that its keys were hashed with, and the
 * file's checksums.
 */
export interface SegmentParts {
  readonly entries: number;
  readonly keys: number;
  readonly removedKeys: number;
  readonly references: number;
  readonly moments: number;
  readonly secret: string;
  readonly sums: string;
  /** The total length of the entries' values that are in value files. Absent if there are none. */
  readonly retainedBytes?: number;
  /** Set if `keys` and `references` are each sorted as a whole. See `sealedRuns`. */
  readonly isOneRun?: true;
}

export const bytesOf = ({
  entries,
  keys,
  removedKeys,
  references,
  moments,
}: Omit<SegmentParts, 'secret' | 'sums'>): number => entries + keys + removedKeys + references + moments;

/** One file of the history. It holds the entries and, once the segment is sealed, their index. Until then, the index is in memory. */
export class Segment {
  /** The moment at which the segment starts. */
  readonly first: Moment;
  readonly #file: CheckedFile;
  readonly #log: EntryLog;
  readonly #values: SegmentContext['values'];
  /** See `SegmentParts`. */
  retainedBytes: number;
  #index: Index;
  #parts: SegmentParts | null;
  #nextMomentAt = 0;

  /** Without `parts`, the segment is unsealed and new entries follow those in the file. See `replay`. */
  constructor(
    file: CheckedFile,
    { buffers, values }: SegmentContext,
    first: Moment,
    parts: SegmentParts | null = null,
  ) {
    this.first = first;
    this.#file = file;
    this.#log = new EntryLog(file, buffers, parts?.entries ?? file.bytes);
    this.#values = values;
    this.retainedBytes = parts?.retainedBytes ?? 0;
    this.#parts = parts;
    this.#index =
      parts === null
        ? { keys: new KeyIndex(), removed: new RemovedKeys(), moments: new Moments() }
        : indexIn(file, parts);
  }

  /** Indexes the entries in the file, and advances `now` from the segment's first moment to its end. */
  replay(now: MutableMoment): void {
    let before = { ...now };
    for (const { type, key, retainedBytes = 0 } of this.scan(now)) {
      this.retainedBytes += retainedBytes;
      this.#note(type, key, before);
      before = { ...now };
    }
  }

  /** The position after the last entry. */
  get end(): number {
    return this.first.position + this.#log.end;
  }

  /** The size of the segment on disk, including its values in value files. */
  get bytes(): number {
    return this.fileBytes + this.retainedBytes;
  }

  get fileBytes(): number {
    return this.#parts === null ? this.#log.end : this.#file.bytes;
  }

  /** The size of the index while it is in memory. */
  get memoryBytes(): number {
    const { keys, removed, moments } = this.#index;
    return keys.memoryBytes + removed.memoryBytes + moments.memoryBytes;
  }

  /** The checksums of the file's contents. */
  get sums(): string {
    return this.#file.sums;
  }

  /** The layout of the file, or null until the segment is sealed. */
  get parts(): SegmentParts | null {
    return this.#parts;
  }

  /** Appends an entry at the moment `now`. The value is copied unless it is in a value file. */
  append(type: number, key: string, value: Uint8Array | null, now: Moment): void {
    this.#note(type, key, now);
    if (!(value instanceof StandIn)) return this.#log.append(type, key, value);
    const handle = Buffer.allocUnsafe(HANDLE.head + HEAD_BYTES);
    for (let i = 0; i < HEAD_BYTES; i++) handle[HANDLE.head + i] = value[i] as number;
    writeUint53(handle, HANDLE.id, this.#values.retain(value, now.position));
    writeUint32(handle, HANDLE.length, value.length);
    this.retainedBytes += value.length;
    this.#log.append(type | RETAINED, key, handle);
  }

  /** Appends all buffered entries to the file. */
  save(): void {
    this.#log.save();
  }

  /** Writes the index to the file. No entries may be appended afterwards. */
  seal(): void {
    const { keys, removed, moments } = this.#index;
    this.#log.release();
    const { bytes, secret } = keys.toBytes();
    const { bytes: removedKeys, references } = removed.toBytes();
    const tail = { keys: bytes, removedKeys, references, moments: moments.toBytes() };
    for (const part of Object.values(tail)) this.#file.append(part);
    this.#parts = {
      ...{ entries: this.#log.end, keys: bytes.length, removedKeys: removedKeys.length },
      ...{ references: references.length, moments: tail.moments.length },
      ...{ secret, sums: this.#file.sums },
      ...(this.retainedBytes > 0 && { retainedBytes: this.retainedBytes }),
      isOneRun: true,
    };
    this.#index = indexIn(this.#file, this.#parts);
  }

  /** Returns an indexed moment whose field is below `value`, within `MOMENT_EVERY_BYTES` of the last such moment. */
  momentBefore(field: 'version' | 'stampMs' | 'position', value: number): Moment {
    return this.#index.moments.before(field, value) ?? this.first;
  }

  /**
   * Returns the previous value in the key's first entry at or after `position` (empty if it was absent), or
   * null if there is no such entry.
   */
  find(key: string, position: number): Uint8Array | null {
    const from = Math.max(0, position - this.first.position);
    for (const offset of this.#index.keys.find(key, from)) {
      const bytes = this.#entryAt(offset);
      // Two keys may have the same hash.
      if (isKey(bytes, key)) return detached(this.#decode(bytes, 0).value);
    }
    return null;
  }

  /**
   * The entries of a key below position `end`, newest first. Entries do not store their version, so it is counted from the preceding
   * indexed moment. Each block between two indexed moments is read once, however many entries of the key it contains.
   */
  *entriesOf(key: string, end: number): Generator<KeyEntry, undefined> {
    const { position: first } = this.first;
    for (let below = end - first; below > 0;) {
      const last = this.#index.keys.findLast(key, below);
      if (last === null) break;
      const moment = { ...this.momentBefore('position', first + last + 1) };
      below = moment.position - first;
      const block: [HistoryEntry, Moment][] = [];
      for (const entry of this.scan(moment)) {
        if (entry.key === key) block.push([entry, { ...moment }]);
        if (moment.position > first + last) break;
      }
      for (const [{ type, value }, after] of block.toReversed())
        yield { type, key, value: detached(value), moment: after };
    }
    return undefined;
  }

  /** See `RemovedKeys`. */
  removed(start: string, end: string, reverse: boolean, position: number): Layer<Uint8Array>[] {
    return this.#index.removed.layers(start, end, reverse, Math.max(0, position - this.first.position));
  }

  /** Yields the segment's entries after a moment, advancing the moment past each entry before yielding it. */
  *scan(moment: MutableMoment): Generator<HistoryEntry, undefined> {
    while (moment.position < this.end) {
      const offset = moment.position - this.first.position;
      let bytes = this.#log.read(offset, SCAN_WINDOW_BYTES);
      if (!isWhole(bytes, 0)) bytes = this.#entryAt(offset);
      for (let at = 0; isWhole(bytes, at);) {
        const end = entryEnd(bytes, at);
        const entry = this.#decode(bytes, at);
        const inline = entry.retainedBytes === undefined ? entry.value : NOTHING;
        pass(moment, entry.type, inline, moment.position + end - at);
        yield entry;
        at = end;
      }
    }
    return undefined;
  }

  #decode(bytes: Buffer, at: number): HistoryEntry {
    const type = bytes[at] as number;
    const key = keyAt(bytes, at);
    const value = bytes.subarray(keyEnd(bytes, at), entryEnd(bytes, at));
    return type < RETAINED
      ? { type, key, value }
      : new RetainedEntry(type - RETAINED, key, value, this.#values);
  }

  /** Indexes an entry that is about to be written. */
  #note(type: number, key: string, now: Moment): void {
    const { keys, removed, moments } = this.#index;
    const offset = now.position - this.first.position;
    if (offset >= this.#nextMomentAt) {
      moments.add(now);
      this.#nextMomentAt = offset + MOMENT_EVERY_BYTES;
    }
    if (key !== '') keys.add(key, offset);
    if (removesKey(type)) removed.add(key, offset);
  }

  #entryAt(offset: number): Buffer {
    const bytes = this.#log.read(offset, ENTRY_WINDOW_BYTES);
    return isWhole(bytes, 0) ? bytes : this.#log.read(offset, entryEnd(bytes, 0));
  }
}

/** The index of a sealed segment, which is read from its file page by page. */
function indexIn(file: CheckedFile, parts: SegmentParts): Index {
  const { secret, isOneRun = false } = parts;
  let offset = parts.entries;
  const next = (length: number): FileSection => {
    offset += length;
    return new FileSection(file, offset - length, length);
  };
  return {
    keys: new KeyIndex({ pairs: next(parts.keys), secret, isOneRun }),
    removed: new RemovedKeys({ keys: next(parts.removedKeys), references: next(parts.references), isOneRun }),
    moments: new Moments(next(parts.moments)),
  };
}

/** Copies a small value out of the window in which it was read. A reply with a thousand values would otherwise keep a thousand windows. */
const detached = (value: Uint8Array): Uint8Array =>
  value instanceof StandIn || 2 * value.length > value.buffer.byteLength ? value : Buffer.from(value);

/** An entry whose value is read only on demand, because most scans need just the types and keys. */
class RetainedEntry implements HistoryEntry {
  readonly type: number;
  readonly key: string;
  readonly retainedBytes: number;
  readonly #handle: Uint8Array;
  readonly #values: SegmentContext['values'];

  constructor(type: number, key: string, handle: Uint8Array, values: SegmentContext['values']) {
    this.type = type;
    this.key = key;
    this.retainedBytes = readUint32(handle, HANDLE.length);
    this.#handle = handle;
    this.#values = values;
  }

  get value(): Uint8Array {
    const handle = this.#handle;
    const head = handle.length > HANDLE.head ? handle.subarray(HANDLE.head) : null;
    return this.#values.recall(readUint53(handle, HANDLE.id), head);
  }
}

const NOTHING = new Uint8Array(0);

const isWhole = (bytes: Buffer, at: number): boolean =>
  at + HEADER_BYTES <= bytes.length && entryEnd(bytes, at) <= bytes.length;

function isKey(entry: Uint8Array, key: string): boolean {
  if (keyEnd(entry, 0) !== HEADER_BYTES + key.length) return false;
  for (let i = 0; i < key.length; i++) if (entry[HEADER_BYTES + i] !== key.charCodeAt(i)) return false;
  return true;
}
