/**
 * Exports a replica's state and its committed log, for continuous backups.
 *
 * A page of the log is a sequence of consecutive entries. Numbers are little-endian:
 *
 *     0   term       f64
 *     8   timestamp  f64
 *     16  type       u8     0 normal, 1 membership change
 *     17  length     u32
 *     21  data              see envelope.ts
 */
import { bufferOf } from '../../../base/buffer-of.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Entry } from '../../raft/types.ts';
import { LAST_KEY } from '../../../storage/store/keys.ts';
import { SnapshotEncoder } from '../../../storage/store/snapshot-format.ts';
import type { HeldState, Position } from '../../../storage/store/store.ts';

const HEADER_BYTES = 21;
const PAGE_BYTES = 2 * 1024 * 1024;
const PAGE_ENTRIES_MAX = 10_000;

export type EntryId = Pick<Position, 'index' | 'term'>;

export interface LogPage {
  readonly entries: Uint8Array;
  readonly last: Position;
  /** Whether `last` is the last applied entry. */
  readonly isLast: boolean;
}

/**
 * Returns the applied entries that follow `after`, or none if it is null. Call this behind a read barrier. Returns a `COMPACTED`
 * error if the log does not contain `after`.
 */
export function exportLog(
  node: Pick<CoreNode, 'termAt' | 'entriesWithin' | 'firstIndex'>,
  applied: Position,
  after: EntryId | null,
): LogPage | KvraftError {
  const { index, term } = after ?? applied;
  if (index + 1 < node.firstIndex)
    return new KvraftError('COMPACTED', `the log after entry ${index} has been compacted`);
  if (index > applied.index || node.termAt(index) !== term)
    return new KvraftError('COMPACTED', `the log does not contain entry ${index} of term ${term}`);
  const count = Math.min(applied.index - index, PAGE_ENTRIES_MAX);
  const entries = node.entriesWithin(index + 1, count, PAGE_BYTES);
  if (count > 0 && entries.length === 0)
    return new KvraftError('OVERLOADED', `log entry ${index + 1} cannot be read from the disk`, {
      retryable: true,
    });
  const last = entries.at(-1) ?? applied;
  return { entries: encodePage(entries), last, isLast: last.index === applied.index };
}

function encodePage(entries: readonly Entry[]): Buffer {
  const page = Buffer.allocUnsafe(entries.reduce((sum, { data }) => sum + HEADER_BYTES + data.length, 0));
  let at = 0;
  for (const { term, stampMs, type, data } of entries) {
    page.writeDoubleLE(term, at);
    page.writeDoubleLE(stampMs, at + 8);
    page[at + 16] = type === 'normal' ? 0 : 1;
    page.writeUInt32LE(data.length, at + 17);
    page.set(data, at + HEADER_BYTES);
    at += HEADER_BYTES + data.length;
  }
  return page;
}

/** Yields the entries of a page that follows the index `after`. Their data shares its memory. Throws `LOG_DAMAGED`. */
export function* decodePage(bytes: Uint8Array, after: number): Generator<Entry, undefined> {
  const page = bufferOf(bytes);
  for (let at = 0, index = after + 1; at < page.length; index++) {
    const start = at + HEADER_BYTES;
    const end = start > page.length ? Infinity : start + page.readUInt32LE(at + 17);
    if (end > page.length) throw new KvraftError('LOG_DAMAGED', `log entry ${index} is truncated`);
    const [term, stampMs] = [page.readDoubleLE(at), page.readDoubleLE(at + 8)];
    const type = page[at + 16] === 0 ? 'normal' : 'conf-change';
    yield { index, term, type, stampMs, data: page.subarray(start, end) };
    at = end;
  }
  return undefined;
}

/** Reads a whole held state as the snapshot that `Store.beginInstall` accepts. */
export class StateExport {
  readonly #held: HeldState;
  readonly #encoder: SnapshotEncoder;

  constructor(held: HeldState) {
    this.#held = held;
    const entries = held.read((state) => state.range({ start: '', end: LAST_KEY }));
    this.#encoder = new SnapshotEncoder(held.position, entries, limits.snapshotChunkBytes);
  }

  /** Returns the next chunk, or null after the last. Throws `SNAPSHOT_EXPIRED`. */
  next(): Uint8Array | null {
    return this.#held.read(() => this.#encoder.next());
  }

  close(): void {
    this.#held.close();
  }
}
