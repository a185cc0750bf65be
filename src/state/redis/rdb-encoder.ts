/** Encodes stored values as an RDB file, for the dumps of a server and for `kvraft export`. */
import type { RedisKey } from '../../api/collections/commands.ts';
import { RdbWriter } from '../../api/redis/rdb/file-writer.ts';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { dependsOnForm, type ListpackForm } from '../../api/redis/rdb/packed.ts';
import { beginValue, writeGroups } from '../../api/redis/rdb/value-writer.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { invalid, type KvraftError } from '../../common/errors.ts';
import type { Collection } from './collection.ts';
import { Stream } from './stream.ts';
import { groupsOf, outlineOf, rowsOf } from './value-rows.ts';

/** Encoding this many bytes of small keys takes a few milliseconds. */
const CHUNK_BYTES = 64 * 1024;

export interface SavedValue extends RedisKey {
  /** Wall-clock time. */
  readonly expiresAtMs: number | null;
  readonly value: Uint8Array | Collection;
}

export interface RdbFormat {
  /** By default, the oldest version that loses nothing. */
  readonly rdbVersion?: string | undefined;
  /** Without it, a stream for which the form matters is refused. */
  readonly rdbListpacks?: ListpackForm | undefined;
}

/** Converts an expiry time from log time to the wall clock, given both clocks at one moment. */
export const wallTimeAt = (atMs: number, logTimeMs: number, wallTimeMs: number): number =>
  Math.min(Math.round(atMs - logTimeMs + wallTimeMs), Number.MAX_SAFE_INTEGER);

/** The oldest RDB version that loses nothing of a value. */
export const versionNeededBy = (value: SavedValue['value']): number =>
  value instanceof Uint8Array ? VERSION.streams : outlineOf(value).version;

/** Describes what a file lacks because its version is older than the needed one, or returns null. */
export function lossOfVersion(version: number, needed: number): string | null {
  if (version >= needed) return null;
  const lost = version < VERSION.streamCounters ? 'the counters of streams and groups, and ' : '';
  return `RDB version ${version} lacks ${lost}the time at which each consumer was last active`;
}

export class RdbEncoder {
  readonly #writer: RdbWriter;
  readonly #version: number;
  readonly #hasForm: boolean;

  constructor(version: number, createdAtMs: number, listpackForm: ListpackForm | undefined) {
    this.#writer = new RdbWriter(version, createdAtMs, listpackForm);
    this.#version = version;
    this.#hasForm = listpackForm !== undefined;
  }

  /** Yields the chunks that the value completes. Its memory does not grow with the length of a collection. */
  *add(saved: SavedValue): Generator<Buffer, void> {
    const { value, expiresAtMs } = saved;
    const writer = this.#writer;
    if (value instanceof Uint8Array) {
      const { length } = value;
      writer.beginKey(saved, expiresAtMs, {
        type: 'string',
        length: 1,
        bytes: length,
        version: VERSION.streams,
      });
      writer.output.length(length);
      for (let at = 0; at === 0 || at < length; at += CHUNK_BYTES) {
        writer.output.bytes(length <= CHUNK_BYTES ? value : value.subarray(at, at + CHUNK_BYTES));
        if (writer.output.size >= CHUNK_BYTES) yield writer.take();
      }
      return;
    }
    for (const _ of this.#write(saved, value)) {
      if (writer.output.size < CHUNK_BYTES) continue;
      value.dropUnchanged();
      value.reopen();
      yield writer.take();
    }
  }

  /** Returns the last chunk. */
  end(): Buffer {
    return this.#writer.end();
  }

  /** Pauses after each element. */
  *#write(saved: SavedValue, collection: Collection): Generator<unknown, void> {
    const { output } = this.#writer;
    const own = outlineOf(collection);
    const outline = own.version > this.#version ? { ...own, version: this.#version } : own;
    const isStream = outline.type === 'stream';
    this.#writer.beginKey(saved, saved.expiresAtMs, outline);
    const value = beginValue(output, outline);
    for (const row of rowsOf(collection)) {
      if (isStream && !this.#hasForm && row.some(dependsOnForm)) throw notPortable(saved.name);
      value.add(row);
      yield;
      // As rows, all pending entries would have to wait in memory for their counts.
      if (isStream && row[0] === 'stream')
        return yield* writeGroups(output, outline.version, groupsOf(new Stream(collection)));
    }
  }
}

/** A server that does not validate the file would load the wrong form, and fail only when it reads the entry. */
const notPortable = (name: string): KvraftError =>
  invalid(
    `versions of Redis encode an entry of the stream ${JSON.stringify(decodeUtf8(name))} differently: ` +
      'add --rdb-listpacks padded for Redis up to 7.2, or --rdb-listpacks compact for Redis 8.8, Valkey 9.1 and later; ' +
      'for another version, use the one that its redis-check-rdb accepts',
  );
