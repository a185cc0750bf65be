import {
  collectionType,
  recordExpiresAtMs,
  recordFlags,
  recordLease,
  recordTimeBase,
  timeBase,
  type CollectionType,
  type TimeOffsets,
} from '../format/records.ts';
import type { Collection } from './collection.ts';
import type { PagedString } from './paged-string.ts';

export type KeyType = CollectionType | 'string';

export type Value = string | PagedString | Collection;

/** A key with the changes of the request so far. */
export interface Slot {
  /** The key in the store. */
  readonly key: string;
  /** The `Database` of the last request that has used the key. */
  usedBy: object | null;
  /** The record before the request. A large value is read only when it is decoded (`StandIn`). */
  record: Uint8Array | undefined;
  /** Null if the key does not exist. */
  type: KeyType | null;
  /** Undefined until the record is decoded. */
  value: Value | undefined;
  /** The collection as an earlier request has decoded it, until this request uses it. */
  cached: Collection | undefined;
  /** In log time; 0 for never. */
  expiresAtMs: number;
  /** True if the expiry was given as a wall-clock time, and so follows the wall clock when that is set. */
  isAbsolute: boolean;
  /** Set through other protocols, and kept until the key is overwritten. */
  flags: number;
  lease: number;
  isChanged: boolean;
}

/** What other protocols have attached to a key. */
export type Attachments = Readonly<Pick<Slot, 'flags' | 'lease'>>;

export const slotOf = (key: string, record: Uint8Array | undefined, offsets: TimeOffsets): Slot => ({
  key,
  usedBy: null,
  record,
  type: record === undefined ? null : (collectionType(record) ?? 'string'),
  value: undefined,
  cached: undefined,
  expiresAtMs: record === undefined ? 0 : recordExpiresAtMs(record, offsets),
  isAbsolute: record !== undefined && recordTimeBase(record) >= timeBase.wall,
  flags: record === undefined ? 0 : recordFlags(record),
  lease: record === undefined ? 0 : recordLease(record),
  isChanged: false,
});
