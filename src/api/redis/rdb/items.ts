/**
 * The contents of RDB data, independent of their encoding. A string has one row with its value, and other types have the rows of
 * `api/collections/read.ts`. Only a stream differs, because it has exact times and needs no placeholders. Its rows are, in order:
 *
 *     "entry", id, fields and values                              for each entry
 *     "stream", last id, entries added, highest deleted id
 *     "group", name, last delivered id, entries read or -1        for each group, followed by its consumers
 *     "consumer", group, name, time seen, time active or -1       followed by its pending entries
 *     "delivered", group, consumer, id, time, deliveries
 */
import type { CollectionType, RedisKey } from '../../collections/commands.ts';
import type { Part, Row } from '../../collections/read.ts';
import { RdbError } from './format.ts';

export type ValueType = CollectionType | 'string';

/** A row of a stream, typed so that its columns can be destructured. */
export type StreamRow = readonly [kind: string, string, string, string, string, string];

/** A key with some of its rows. The parts of one key are consecutive. */
export interface KeyPart extends RedisKey, Part {
  readonly kind: 'key';
  readonly type: ValueType;
  /** Wall-clock time. */
  readonly expiresAtMs: number | null;
  readonly isFirst: boolean;
}

/** What a writer must know about a value before its first row. */
export interface Outline {
  readonly type: ValueType;
  /** The number of elements or entries, and their approximate size. */
  readonly length: number;
  readonly bytes: number;
  /** The oldest RDB version that loses nothing of the value. */
  readonly version: number;
  /** For a hash with expiring fields: the time of the first. */
  readonly firstExpiryMs?: number;
}

/** Metadata of a file, such as `redis-ver`. */
export interface AuxField {
  readonly kind: 'aux';
  readonly name: string;
  readonly value: string;
}

/** What kvraft cannot represent, as messages call it. */
export const LOSSES = {
  moduleValue: 'values of modules',
  array: 'sparse arrays',
  database: 'keys in databases',
  longKey: 'keys with names above 8 KiB',
  largeValue: 'keys with a string, element or entry above 16 MiB',
  unreadable: 'keys with an unreadable value',
  command: 'keys written by an unsupported command',
  producers: 'idempotent producers of streams',
  releasedEntries: 'pending entries without a consumer',
  keyMetadata: 'metadata that modules attach to keys',
  functions: 'function libraries',
  moduleData: 'global data of modules',
  slotImport: 'unfinished slot migrations',
} as const;

export type LossKind = keyof typeof LOSSES;

/** Why a key is lost if there are only `count` databases. */
export const missingDatabase = (count: number) =>
  ({ what: 'database', detail: `above ${count - 1}` }) as const;

export interface Loss {
  readonly kind: 'loss';
  readonly what: LossKind;
  /** The name of a key or, without a database, of a library, module or migration. */
  readonly name: string;
  readonly database: number | null;
  /** Continues the text in `LOSSES`, for example with the name of a module's type. */
  readonly detail?: string;
  /** True if the whole key is left out. Its earlier parts, if any, must be discarded. */
  readonly isSkipped: boolean;
}

export interface LibraryItem {
  readonly kind: 'library';
  readonly name: string;
  readonly code: string;
}

/** The name is only for messages. */
export const libraryItem = (code: string): LibraryItem => ({
  kind: 'library',
  name: /name=(\S{1,255})/.exec(code)?.[1] ?? '',
  code,
});

/** `reason` is why kvraft does not have the library. */
export const lostLibrary = (name: string, reason: string): Loss => ({
  ...{ kind: 'loss', what: 'functions', name, database: null, isSkipped: false },
  detail: `(${reason.slice(0, 200).replaceAll(/[^ -~]/g, '?')})`,
});

export type RdbItem = KeyPart | AuxField | LibraryItem | Loss;

/** Receives one value from a reader. */
export interface ValueSink {
  /** Hash fields that have expired by this time are left out. */
  readonly nowMs: number;
  /** If true, a damaged value is skipped where its end is known, and the counters of a stream follow from its entries. */
  readonly isTolerant?: boolean;
  /** The field names of each hash template in the file. */
  readonly templates?: ReadonlyMap<number, Row>;
  /** Called for each decoded item that does not become a row at once, so that its work and memory can be limited. */
  readonly step?: () => void;
  add(row: Row): void;
  /** Reports something that the rows lack. */
  lose(what: LossKind): void;
  /** Reports that the whole value cannot be represented. */
  skip(what: LossKind, detail?: string): void;
}

/** Runs `decode` on a container that has been read completely, so that damage in it need not end the reading. */
export function decodeContainer(sink: ValueSink, decode: () => void): void {
  try {
    decode();
  } catch (error) {
    if (!(error instanceof RdbError && sink.isTolerant === true)) throw error;
    sink.skip('unreadable', `(${error.detail})`);
  }
}

/** The size that the limit for values applies to: that of the largest column, or of all fields and values of an entry. */
export const limitedBytes = (type: ValueType, row: Row): number =>
  type === 'stream' && row[0] === 'entry'
    ? row.reduce((sum, { length }, at) => (at < 2 ? 0 : sum + length), 0)
    : row.reduce((most, { length }) => Math.max(most, length), 0);
