/** Reads one file of Redis: a snapshot, commands, or a snapshot that commands follow. */
import { readSync, type Stats } from 'node:fs';
import { open, type FileHandle } from 'node:fs/promises';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isRdb } from '../../api/export/load-formats.ts';
import { RdbReader } from '../../api/redis/rdb/file-reader.ts';
import { damaged, MAGIC_BYTES } from '../../api/redis/rdb/format.ts';
import { textOf } from '../../base/byte-strings.ts';
import { KvraftError } from '../../common/errors.ts';
import type { SourceFile } from '../../common/source-file.ts';
import { CommandReader } from '../aof/command-reader.ts';
import { sizesOf } from '../aof/guard.ts';
import type { Chunk } from '../aof/replay.ts';
import { startsCommands } from './recognize.ts';

const CHUNK_BYTES = 64 * 1024;
/** A larger MULTI block is read twice instead of being held in memory: first to find out whether it has an end. */
const HELD_BLOCK_BYTES_MAX = 256 * 1024;

/** `redis-cli --rdb -` keeps the random mark with which a diskless transfer ends. */
const TRAILER = /^(?:[\da-f]{40})?\s*$/;

export interface ReadOptions {
  /** Hash fields that have expired by this time are left out. */
  readonly nowMs: number;
  readonly signal: AbortSignal;
  /** Receives the size of each chunk. */
  readonly onRead?: ((bytes: number) => void) | undefined;
}

/** All passes see the same bytes, even if a running Redis replaces, deletes or extends the file. */
export class DataFile implements AsyncDisposable {
  readonly name: string;
  readonly size: number;
  readonly modifiedMs: number;
  /** This and the next two fields are known after a complete pass. */
  hasCommands = false;
  /** The size of an incomplete command or block at the end. */
  tornBytes = 0;
  /** The time in the last annotation. */
  timestampMs: number | null = null;
  readonly #handle: FileHandle;

  private constructor(name: string, handle: FileHandle, { mtimeMs }: Stats) {
    this.name = name;
    this.#handle = handle;
    this.size = sizesOf(handle.fd).ownSize;
    this.modifiedMs = mtimeMs;
  }

  static async open({ path, name }: SourceFile): Promise<DataFile> {
    const handle = await open(path);
    return new DataFile(name, handle, await handle.stat());
  }

  /** The metadata at the start of a snapshot, such as `ctime`. It is empty for other files, and for a damaged start. */
  async metadata(): Promise<Map<string, string>> {
    try {
      const items = new RdbReader().push(await this.#bytesAt(0));
      return new Map(items.flatMap((item) => (item.kind === 'aux' ? [[item.name, item.value]] : [])));
    } catch (error) {
      if (error instanceof KvraftError) return new Map();
      throw error;
    }
  }

  /** The time at which Redis began to write the snapshot, rounded down to a second, or null. */
  async savedMs(): Promise<number | null> {
    const seconds = (await this.metadata()).get('ctime') ?? '';
    return /^\d{1,12}$/.test(seconds) ? 1_000 * Number(seconds) : null;
  }

  /** False if the file seems to have commands, which end with a line break. Only `read` can be sure. */
  async looksLikeSnapshot(): Promise<boolean> {
    return (await this.#startsWithSnapshot()) && textOf(await this.#bytesAt(this.size - 2)) !== '\r\n';
  }

  async *read(options: ReadOptions): AsyncGenerator<Chunk, void> {
    const start = (await this.#startsWithSnapshot()) ? yield* this.#readSnapshot(options) : 0;
    const reader = new CommandReader(start);
    let checkedOffset = -1;
    for await (const bytes of this.#chunksFrom(start, options)) {
      yield { items: [], commands: reader.push(bytes) };
      if (reader.blockBytes <= HELD_BLOCK_BYTES_MAX) continue;
      const blockOffset = reader.completeOffset;
      if (blockOffset !== checkedOffset && !(await this.#isCompleteBlock(blockOffset, options))) break;
      checkedOffset = blockOffset;
      yield { items: [], commands: reader.takeHeld() };
    }
    this.hasCommands = start < this.size;
    this.tornBytes = this.size - reader.completeOffset;
    this.timestampMs = reader.timestampMs;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#handle.close();
  }

  async #startsWithSnapshot(): Promise<boolean> {
    return isRdb((await this.#bytesAt(0)).subarray(0, MAGIC_BYTES));
  }

  async #isCompleteBlock(offset: number, options: ReadOptions): Promise<boolean> {
    const reader = new CommandReader(offset);
    for await (const bytes of this.#chunksFrom(offset, { ...options, onRead: undefined })) {
      reader.push(bytes);
      if (reader.completeOffset > offset) return true;
      reader.takeHeld();
    }
    return false;
  }

  /** Returns the offset at which the commands start. */
  async *#readSnapshot(options: ReadOptions): AsyncGenerator<Chunk, number> {
    const reader = new RdbReader(options.nowMs);
    let position = 0;
    for await (const bytes of this.#chunksFrom(0, options)) {
      position += bytes.length;
      yield { items: reader.push(bytes), commands: [] };
      if (reader.isDone) break;
    }
    reader.end();
    const end = position - reader.rest.length;
    const rest = textOf(await this.#bytesAt(end));
    if (TRAILER.test(rest)) return this.size;
    options.onRead?.(end - position);
    return startsCommands(rest) ? end : damaged('other data follows its end');
  }

  async *#chunksFrom(start: number, { signal, onRead }: ReadOptions): AsyncGenerator<Buffer, void> {
    for (let position = start; position < this.size;) {
      if (signal.aborted) throw new KvraftError('ABORTED', 'interrupted');
      const bytes = await this.#bytesAt(position);
      if (bytes.length === 0) throw new KvraftError('ABORTED', 'the file has become shorter');
      position += bytes.length;
      onRead?.(bytes.length);
      yield bytes;
    }
  }

  /** The kernel reads ahead, so a trip through the thread pool would take longer than the read. */
  async #bytesAt(position: number): Promise<Buffer> {
    await nextTurn();
    const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, this.size - position));
    return buffer.subarray(0, readSync(this.#handle.fd, buffer, { position }));
  }
}
