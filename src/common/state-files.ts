/**
 * An append-only file that is part of the replicated state. The bytes that a checkpoint refers to are durable
 * with it, but appended bytes need not stay in memory until then.
 */
export interface StateFile {
  readonly bytes: number;
  /** The size up to which appends need no free disk space, if the file was a spare. */
  readonly allocatedBytes?: number;
  /** True if appended bytes have not fit on the disk. Checkpoints fail until they do, or until the file is dropped. */
  readonly isStuck?: boolean;
  /** Appends bytes. The caller must not modify them until `written` is called. */
  append(bytes: Uint8Array, written?: () => void): void;
  /**
   * Reads `length` bytes at `offset`, or fewer at the end of the file. The caller may keep the result, but must not modify it. The
   * result can be a view of `scratch`, which must have space for `length` bytes.
   */
  read(offset: number, length: number, scratch?: Buffer): Uint8Array;
  /** In a trial of a `Prefetcher`, has the effect of `read` without reading anything. */
  expect?(offset: number, length: number): void;
}

/** The CRC-32 of each block of a file. The last block can be shorter. */
export interface FileSums {
  /** A multiple of `FILE_CHUNK_BYTES`, or Infinity for a file with one checksum. */
  readonly blockBytes: number;
  readonly sums: readonly number[];
}

export interface StateFiles {
  names(): string[];
  /**
   * Opens a file truncated to `bytes`; 0 creates an empty file. Returns null if the file is missing or shorter.
   * `sums` returns a copy of the checksums that the file should have now, which scrubs and snapshots verify.
   */
  open(name: string, bytes: number, sums?: () => FileSums): StateFile | null;
  /** Reports damage that a read has found. Throwing is not enough, because a protocol may only pass the error to its client. */
  reportDamage?(error: Error): void;
  /** Notes that the state no longer refers to a file, so that later checkpoints do not wait for its unwritten bytes. */
  drop?(name: string): void;
  remove(name: string): void;
  /** The free disk space once pending appends and removals are done. Absent if the space is unknown. */
  freeBytes?(): number;
  /** True if the disk had next to no free space at the last call of `freeBytes`, or if an append has not fit. Appends then fit only into spare files. */
  readonly isFull?: boolean;
  /** The sizes of the spare files. */
  readonly spareSizes?: readonly number[];
  /** Like `open` for a new file, in the largest spare file. Returns null if that fails. */
  openSpare?(name: string, sums?: () => FileSums): StateFile | null;
}

/** The storage methods that `EntryFiles` uses. */
interface Entries {
  get(key: string): Uint8Array | undefined;
  put(key: string, value: Uint8Array): void;
  delete(key: string): void;
  range(options: {
    readonly start: string;
    readonly end: string;
    readonly reverse?: boolean;
    readonly limit?: number;
  }): Iterable<[string, Uint8Array]>;
}

/** Files are stored and sent to other servers in chunks of this size, one per entry. The last chunk may be shorter. */
export const FILE_CHUNK_BYTES = 64 * 1024;

/** The key prefix of all file chunks. */
export const FILES = 'h';

const DIGITS = 8;

/** The key of a file chunk. File names consist of letters, digits and hyphens. */
export const chunkKey = (name: string, index: number): string =>
  `${FILES}${name}/${index.toString(16).padStart(DIGITS, '0')}`;

export const nameOfChunk = (key: string): string => key.slice(1, -1 - DIGITS);

/** Stores files as ordinary entries, for a storage without native file support. */
export class EntryFiles implements StateFiles {
  readonly #entries: Entries;
  readonly freeBytes: () => number;

  constructor(entries: Entries, freeBytes = (): number => Infinity) {
    this.#entries = entries;
    this.freeBytes = freeBytes;
  }

  names(): string[] {
    const names: string[] = [];
    const end = `${FILES}\xff`;
    for (let start = FILES; ;) {
      const [chunk] = this.#entries.range({ start, end, limit: 1 });
      if (chunk === undefined) return names;
      const name = nameOfChunk(chunk[0]);
      names.push(name);
      start = `${FILES}${name}/\xff`;
    }
  }

  open(name: string, bytes: number): StateFile | null {
    const whole = Math.floor(bytes / FILE_CHUNK_BYTES);
    const last = this.#entries.get(chunkKey(name, whole))?.length ?? 0;
    if (last < bytes % FILE_CHUNK_BYTES) return null;
    if (whole > 0 && this.#entries.get(chunkKey(name, whole - 1))?.length !== FILE_CHUNK_BYTES) return null;
    this.#removeFrom(name, Math.ceil(bytes / FILE_CHUNK_BYTES));
    return new EntryFile(this.#entries, name, bytes);
  }

  remove(name: string): void {
    this.#removeFrom(name, 0);
  }

  #removeFrom(name: string, index: number): void {
    const chunks = [...this.#entries.range({ start: chunkKey(name, index), end: `${FILES}${name}/\xff` })];
    for (const [key] of chunks) this.#entries.delete(key);
  }
}

class EntryFile implements StateFile {
  readonly #entries: Entries;
  readonly #name: string;
  bytes: number;

  constructor(entries: Entries, name: string, bytes: number) {
    this.#entries = entries;
    this.#name = name;
    this.bytes = bytes;
  }

  append(bytes: Uint8Array, written?: () => void): void {
    for (let done = 0; done < bytes.length;) {
      const used = this.bytes % FILE_CHUNK_BYTES;
      const key = chunkKey(this.#name, Math.floor(this.bytes / FILE_CHUNK_BYTES));
      const before = used === 0 ? NOTHING : (this.#entries.get(key) ?? NOTHING).subarray(0, used);
      const more = bytes.subarray(done, done + FILE_CHUNK_BYTES - used);
      this.#entries.put(key, Buffer.concat([before, more]));
      this.bytes += more.length;
      done += more.length;
    }
    written?.();
  }

  read(offset: number, length: number): Uint8Array {
    return readChunks(this.#entries, this.#name, offset, Math.min(length, this.bytes - offset));
  }
}

/** Reads from a file that is stored as entries. The result is shorter if they end early. */
export function readChunks(
  entries: Pick<Entries, 'get'>,
  name: string,
  offset: number,
  length: number,
): Uint8Array {
  const end = offset + length;
  const parts: Uint8Array[] = [];
  for (let at = offset; at < end;) {
    const start = at % FILE_CHUNK_BYTES;
    const chunk = entries.get(chunkKey(name, Math.floor(at / FILE_CHUNK_BYTES))) ?? NOTHING;
    const part = chunk.subarray(start, start + end - at);
    parts.push(part);
    at += part.length;
    if (part.length === 0) break;
  }
  return parts.length === 1 ? (parts[0] as Uint8Array) : Buffer.concat(parts);
}

const NOTHING = new Uint8Array(0);
