/**
 * What loads, exports and undos need of a cluster. The command line provides it through the typed client (`client/key-store.ts`), and
 * the console through the HTTP API. Keys and prefixes have one byte per character. Methods reject with a `KvraftError`.
 */
import type { Clock } from '../../base/clock.ts';
import { lineOfBinary, lineOfText } from '../../base/escape-line.ts';
import { toJson, type CollectionType, type JsonBytes, type Send } from '../collections/commands.ts';
import type { Hash } from '../collections/digest.ts';
import type { Quota } from '../http/access.ts';
import type { KeyRange } from '../transaction.ts';

export interface StoredKey {
  readonly key: string;
  /** With `collection`, it only describes the collection. */
  readonly value: JsonBytes;
  readonly collection: CollectionType | undefined;
  readonly flags: number;
  readonly version: number;
  /** The time to live at `readAtMs`, or null for no expiry. For an earlier value, it is 1 if its time has passed. */
  readonly ttlMs: number | null;
  /** By the monotonic clock of the store. */
  readonly readAtMs: number;
}

/** Its fields are final once it has been read. */
export interface StoredRange extends AsyncIterable<StoredKey> {
  /** True if the user's permissions have left out a part of the range. */
  readonly isPartial: boolean;
  /** False if the keys come from more than one version. */
  readonly isSnapshot: boolean;
}

export type KeyWrite =
  | {
      readonly op: 'put';
      readonly key: string;
      readonly value: JsonBytes;
      /** In milliseconds. */
      readonly ttl?: number;
      readonly flags?: number;
      /** Null requires that the key does not exist. */
      readonly ifVersion?: number | null;
    }
  | { readonly op: 'append'; readonly key: string; readonly value: JsonBytes }
  | { readonly op: 'delete'; readonly key: string; readonly ifVersion?: number };

/** Writes accept keys and values of any size that some protocol can store. */
export interface KeyStore {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs' | 'setTimer'>;
  readonly createHash: () => Hash;
  /** Reads a key as it is now, or at a version. */
  get(key: string, at?: number): Promise<StoredKey | null>;
  /** The current version of each key, or null for a missing one. */
  versionsOf(keys: readonly string[]): Promise<readonly (number | null)[]>;
  /** Reads keys that are in their order and close together, as in a batch of a scan. A missing one is null. */
  getBatch(keys: readonly string[]): Promise<readonly (StoredKey | null)[]>;
  /** `keysMax` is the number of keys after which the caller stops reading. */
  range(bounds: KeyRange, at?: number, keysMax?: number): StoredRange;
  /** The number of keys with a prefix, or `max` if there are more. */
  count(prefix: string, max: number): Promise<number>;
  /** The current version of the store. The user must be allowed to read some keys with the prefix. */
  version(prefix: string): Promise<number>;
  /** Resolves with the key's new version. */
  write(write: KeyWrite): Promise<number>;
  /** Applies all writes or none, and resolves with the version of each key. An error has the `index` of its write. */
  batch(writes: readonly KeyWrite[]): Promise<readonly number[]>;
  /** Sends read-only Redis commands, to the current state or to a version. */
  redisReader(at?: number): Send;
  /** Sends Redis commands that write. With `unchanged`, they fail with `FENCED` unless that key has that version. */
  redisWriter(unchanged?: Pick<StoredKey, 'key' | 'version'>): Send;
  /** The quotas that the user can see, in the order of their prefixes. */
  quotas(): Promise<readonly Quota[]>;
}

/** A key in a message. Control characters and invalid UTF-8 are escaped. */
export function keyText(key: string): string {
  const text = toJson(key);
  return typeof text === 'string' ? lineOfText(text) : lineOfBinary(key);
}

export const quotedKey = (key: string): string => `"${keyText(key).replaceAll('"', '\\"')}"`;
