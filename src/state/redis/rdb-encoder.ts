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
  /** The newest version that the server of origin can read, if it is known to be a Redis. */
  readonly originVersion?: string | undefined;
  /** If true, function libraries take precedence over an origin that has none. It is for a client that would see no warning. */
  readonly keepsLibraries?: boolean;
  /** Without it, a stream for which the form matters is refused. */
  readonly rdbListpacks?: ListpackForm | undefined;
}

/** The `originVersion` that the setting `redisRdbVersion` stands for. */
export const originOf = (setting: number): string | undefined =>
  setting < VERSION.streams || isValkey(setting) ? undefined : String(setting);

/** The form for a client that cannot choose one. Without an origin, it is that of the version of Redis that the server reports. */
export const listpackFormFor = (originVersion: string | undefined): ListpackForm =>
  Number(originVersion) >= VERSION.compactListpacks ? 'compact' : 'padded';

/** Converts an expiry time from log time to the wall clock, given both clocks at one moment. */
export const wallTimeAt = (atMs: number, logTimeMs: number, wallTimeMs: number): number =>
  Math.min(Math.round(atMs - logTimeMs + wallTimeMs), Number.MAX_SAFE_INTEGER);

/** The oldest RDB version that loses nothing of a value. */
export const versionNeededBy = ({ value, clock }: Pick<SavedValue, 'value' | 'clock'>): number =>
  value instanceof Uint8Array ? VERSION.streams : outlineOf(value, clock).version;

/**
 * The version of a file, given the highest that its values need. Redis and Valkey cannot read each other's expiry times of hash fields,
 * and only a chosen version drops those.
 */
export function versionToWrite(
  needed: number,
  { rdbVersion, originVersion, keepsLibraries }: RdbFormat,
  libraryCount = 0,
): number {
  if (rdbVersion !== undefined) return Number(rdbVersion);
  const origin = Number(originVersion ?? VERSION.activeTimes);
  if (needed >= VERSION.fieldTtls) return origin >= VERSION.fieldTtls ? VERSION.fieldTtls : VERSION.valkeyMin;
  if (origin >= VERSION.activeTimes) return needed;
  return libraryCount > 0 && keepsLibraries === true ? VERSION.functions : origin;
}

/** Describes what a file lacks because its version is older than the needed one, or which servers cannot load it. Null if neither applies. */
export function warningForVersion(
  version: number,
  needed: number,
  format: RdbFormat,
  libraryCount = 0,
): string | null {
  if (needed >= VERSION.fieldTtls && format.rdbVersion === undefined && isValkey(version))
    return 'hash fields have expiry times, so only Valkey 9 and later can load the file; for Redis 7.4 and later, choose RDB version 12';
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
      value.dropUnchanged();
      value.reopen();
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
