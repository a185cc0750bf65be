/** Encodes stored values as an RDB file, for the dumps of a server and for `kvraft export`. */
import type { RedisKey } from '../../api/collections/commands.ts';
import { RdbWriter } from '../../api/redis/rdb/file-writer.ts';
import { isValkey, VERSION } from '../../api/redis/rdb/format.ts';
import { dependsOnForm, type ListpackForm } from '../../api/redis/rdb/packed.ts';
import { beginValue, writeGroups } from '../../api/redis/rdb/value-writer.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { invalid, type KvraftError } from '../../common/errors.ts';
import type { Collection } from './collection.ts';
import type { FieldClock } from './expiring-hash.ts';
import { Stream } from './stream.ts';
import { groupsOf, measuredEnd, outlineOf, rowsOf } from './value-rows.ts';

/** Encoding this many bytes of small keys takes a few milliseconds. */
const CHUNK_BYTES = 64 * 1024;

export interface SavedValue extends RedisKey {
  /** Wall-clock time. */
  readonly expiresAtMs: number | null;
  readonly value: Uint8Array | Collection;
  readonly clock: FieldClock;
}

export interface RdbFormat {
  /** By default, the oldest version that loses nothing. */
  readonly rdbVersion?: string | undefined;
  /** The newest version that the Redis which is to take the data back can read. The file has it, even if that loses something. */
  readonly originVersion?: string | undefined;
  /** The version of the server that is expected to read the file. It applies only as far as that loses nothing. */
  readonly readerVersion?: number | undefined;
  /** Without it, a stream for which the form matters is refused. */
  readonly rdbListpacks?: ListpackForm | undefined;
}

/** The `readerVersion` that the setting `redisRdbVersion` stands for. */
export const readerOf = (setting: number): number | undefined =>
  setting < VERSION.streams ? undefined : setting;

/** The form that a reader needs, if it is known. That of Valkey is the one of 9.1. */
export function listpackFormOf(readerVersion: number | undefined): ListpackForm | undefined {
  if (readerVersion === undefined) return undefined;
  if (readerVersion >= VERSION.compactListpacks) return 'compact';
  return readerVersion <= VERSION.activeTimes ? 'padded' : undefined;
}

/** The form for a client that cannot choose one. If it is unknown, it is that of the version of Redis that the server reports. */
export const listpackFormFor = (readerVersion: number | undefined): ListpackForm =>
  listpackFormOf(readerVersion) ?? 'padded';

/** Converts an expiry time from log time to the wall clock, given both clocks at one moment. */
export const wallTimeAt = (atMs: number, logTimeMs: number, wallTimeMs: number): number =>
  Math.min(Math.round(atMs - logTimeMs + wallTimeMs), Number.MAX_SAFE_INTEGER);

/** The oldest RDB version that loses nothing of a value. See `outlineOf` for the effect of a reader. */
export const versionNeededBy = (
  { value, clock }: Pick<SavedValue, 'value' | 'clock'>,
  readerVersion?: number,
): number => (value instanceof Uint8Array ? VERSION.streams : outlineOf(value, clock, readerVersion).version);

/**
 * The version of a file, given the highest that its values need. Redis and Valkey cannot read each other's expiry times of hash fields,
 * and only a chosen version drops those.
 */
export function versionToWrite(
  needed: number,
  { rdbVersion, originVersion, readerVersion }: RdbFormat,
): number {
  if (rdbVersion !== undefined) return Number(rdbVersion);
  if (needed >= VERSION.fieldTtls) {
    const reader = Number(originVersion ?? readerVersion ?? VERSION.valkeyMin);
    return reader < VERSION.fieldTtls || isValkey(reader) ? VERSION.valkeyMin : VERSION.fieldTtls;
  }
  const origin = Number(originVersion ?? VERSION.activeTimes);
  return origin >= VERSION.activeTimes ? needed : origin;
}

/** Describes what a file lacks because its version is older than the needed one, or which servers cannot load it. Null if neither applies. */
export function warningForVersion(
  version: number,
  needed: number,
  format: RdbFormat,
  libraryCount = 0,
): string | null {
  if (
    needed >= VERSION.fieldTtls &&
    format.rdbVersion === undefined &&
    isValkey(version) &&
    format.readerVersion !== version
  )
    return 'hash fields have expiry times, so only Valkey 9 and later can load the file; for Redis 7.4 and later, choose RDB version 12';
  const { rdbVersion, readerVersion = version } = format;
  if (rdbVersion === undefined && version > readerVersion)
    return `the data needs RDB version ${version}, but redisRdbVersion is ${readerVersion}; for that server, choose RDB version ${readerVersion}, which omits what it cannot load`;
  if (version >= needed) return null;
  const libraries = libraryCount > 0 && version < VERSION.functions ? 'the function libraries, ' : '';
  const lost = version < VERSION.streamCounters ? 'the counters of streams and groups, and ' : '';
  const older = `${libraries}${lost}the time at which each consumer was last active`;
  if (needed < VERSION.fieldTtls) return `RDB version ${version} lacks ${older}`;
  const others = version < VERSION.activeTimes ? `, as well as ${older}` : '';
  return `RDB version ${version} lacks the expiry times of hash fields, which become permanent${others}`;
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
      // Release the pages that this chunk has used.
      value.work.workingSet.end();
      yield writer.take();
    }
  }

  /** Yields a chunk for each library, unless the version has no functions. Call this before the first value. */
  *addLibraries(libraries: readonly { readonly code: string }[]): Generator<Buffer, void> {
    for (const { code } of this.#version < VERSION.functions ? [] : libraries) {
      this.#writer.addLibrary(code);
      yield this.#writer.take();
    }
  }

  /** Returns the last chunk. */
  end(): Buffer {
    return this.#writer.end();
  }

  /** Pauses after each element. */
  *#write(saved: SavedValue, collection: Collection): Generator<unknown, void> {
    const { output } = this.#writer;
    const own = outlineOf(collection, saved.clock);
    const followsFile = own.version > this.#version || own.firstExpiryMs !== undefined;
    const outline = followsFile ? { ...own, version: this.#version } : own;
    const isStream = outline.type === 'stream';
    this.#writer.beginKey(saved, saved.expiresAtMs, outline);
    const value = beginValue(output, outline);
    for (const row of rowsOf(collection, saved.clock, measuredEnd)) {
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
