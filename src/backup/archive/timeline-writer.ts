import type { RpcLogPage, RpcSnapshot } from '../../api/rpc/rpc-replies.ts';
import { releaseDraftOf } from '../../common/releases.ts';
import { decodeEntry } from '../../replication/replica/log/envelope.ts';
import { decodePage } from '../../replication/replica/log/log-export.ts';
import { compress } from '../../state/backup/format.ts';
import { decodeCommand, type Command } from '../../state/commands.ts';
import type { Encrypt } from '../encryption.ts';
import type { Chunks, Storage } from '../storage/storage.ts';
import { encodeObject, type ObjectHead } from './object-format.ts';
import { objectName, type Mark, type TimelineId } from './timelines.ts';

/** A segment ends once it has this many bytes before compression. */
const SEGMENT_BYTES = 32 * 1024 * 1024;
/** A segment per second would make listings and restores slow, so small ones are merged: this many, or this many stored bytes. */
const MERGED_COUNT = 300;
const MERGED_BYTES = 8 * 1024 * 1024;

/** The commands that an idle cluster appends too. Losing them loses no data. */
const HOUSEKEEPING: ReadonlySet<Command['command'] | undefined> = new Set([
  'note-archive',
  'note-backup',
  'note-backups',
  'note-token-use',
  'register',
  'keep-alive',
  'end-session',
  'expire',
  'clock',
  'resume',
] as const);

interface Destination {
  readonly storage: Storage;
  readonly encrypt: Encrypt | null;
}

/** Consecutive pages of the log. */
interface Pages {
  readonly after: number;
  readonly compressed: Buffer[];
  end: Mark;
  stateHash: string | undefined;
}

const pagesAfter = (end: Mark): Pages => ({ after: end.index, compressed: [], end, stateHash: undefined });
const bytesOf = ({ compressed }: Pages): number => compressed.reduce((sum, { length }) => sum + length, 0);

/** Stores the snapshots and log segments of one timeline. Each method can be called again after it has failed. */
export class TimelineWriter {
  readonly id: TimelineId;
  readonly #destination: Destination;
  #buffer: Pages;
  #bufferedBytes = 0;
  #snapshotIndex = 0;
  /** The segments that were stored since the last merge. */
  #unmerged: Pages[] = [];
  /** The end of the stored log. */
  stored: Mark;
  /** The total size of the segments that `flush` has stored. */
  storedBytes = 0;
  /** Whether the buffer contains a write of a client. */
  hasWrites = false;
  /** The time up to which every write is stored. */
  completeMs: number;

  constructor(destination: Destination, id: TimelineId, stored: Mark) {
    this.#destination = destination;
    this.id = id;
    this.stored = stored;
    this.completeMs = stored.timeMs;
    this.#buffer = pagesAfter(stored);
  }

  /** The end of the buffered log. */
  get end(): Mark {
    return this.#buffer.end;
  }

  get isFull(): boolean {
    return this.#bufferedBytes >= SEGMENT_BYTES;
  }

  /** Whether the buffer must be stored before the next upload is due. A period continues past a snapshot only once the stored log has reached it. */
  get isDue(): boolean {
    return this.isFull || this.stored.index < this.#snapshotIndex;
  }

  /** Buffers the page that follows `end`. */
  async add({ entries, index, term, timeMs, state }: RpcLogPage): Promise<void> {
    if (entries.length > 0) this.#buffer.compressed.push(await compress(entries));
    const version = state?.version ?? this.end.version;
    this.hasWrites ||= version !== this.end.version || containsWrite(entries);
    this.#bufferedBytes += entries.length;
    this.#buffer.end = { index, term, timeMs, version };
    this.#buffer.stateHash = state?.hash;
    if (!this.hasWrites) this.completeMs = timeMs;
  }

  /** Stores the buffer as a segment. */
  async flush(): Promise<void> {
    const pages = this.#buffer;
    if (pages.compressed.length === 0) return;
    await this.#writeSegment(pages);
    this.#unmerged.push(pages);
    this.stored = pages.end;
    this.storedBytes += bytesOf(pages);
    this.#buffer = pagesAfter(pages.end);
    this.#bufferedBytes = 0;
    this.hasWrites = false;
    this.completeMs = pages.end.timeMs;
  }

  /** Returns the work that stores the latest segments again as one, if that is due. The collector then removes them. */
  takeMerge(): (() => Promise<void>) | null {
    const parts = this.#unmerged;
    const bytes = parts.reduce((sum, part) => sum + bytesOf(part), 0);
    if (parts.length < MERGED_COUNT && bytes < MERGED_BYTES) return null;
    this.#unmerged = [];
    const [first, last] = [parts[0], parts.at(-1)];
    if (first === undefined || last === undefined || first === last) return null;
    return async () => {
      await this.#writeSegment({
        ...last,
        after: first.after,
        compressed: parts.flatMap((part) => part.compressed),
      });
    };
  }

  /** Returns the name of the object. */
  writeSnapshot(snapshot: RpcSnapshot, chunks: Chunks): Promise<string> {
    async function* blocks(): Chunks {
      for await (const chunk of chunks) yield await compress(chunk);
    }
    const { index, stampMs } = snapshot;
    this.#snapshotIndex = index;
    return this.#write(snapshot, null, { snapshot: { stampMs, ...releaseDraftOf(snapshot) } }, blocks());
  }

  #writeSegment({ after, end, stateHash, compressed }: Pages): Promise<string> {
    return this.#write(end, after, { stateHash }, compressed);
  }

  async #write(
    mark: Mark,
    after: number | null,
    head: Omit<ObjectHead, 'name'>,
    blocks: Chunks | Buffer[],
  ): Promise<string> {
    const { storage, encrypt } = this.#destination;
    const name = objectName(this.id, mark, after, encrypt !== null);
    const chunks = encodeObject({ name, ...head }, blocks);
    await storage.write(name, encrypt?.(chunks) ?? chunks);
    return name;
  }
}

/** Not every write takes a version: a new TTL, user or setting does not. */
function containsWrite(page: Uint8Array): boolean {
  for (const { type, data } of decodePage(page, 0)) {
    const content = type === 'normal' ? decodeEntry(data) : null;
    if (content?.kind === 'slice') return true;
    for (const { command } of content?.kind === 'proposals' ? content.proposals : [])
      if (!HOUSEKEEPING.has(decodeCommand(command)?.command)) return true;
  }
  return false;
}
