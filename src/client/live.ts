import type { EventEmitter } from 'node:events';
import type { Entry } from './entry.ts';
import type { Bytes } from './options.ts';

/** A change in a live map: a key was written or removed. */
export type LiveChange =
  | {
      readonly type: 'put';
      readonly key: string;
      readonly entry: Entry;
      /** The previous entry, or `null` for a new key. */
      readonly former: Entry | null;
    }
  | { readonly type: 'delete'; readonly key: string; readonly entry: null; readonly former: Entry };

export interface LiveEvents {
  /** Emitted after the map has been updated. Rapid changes to a key may be coalesced into the last one. */
  change: [change: LiveChange];
  /**
   * The map has stopped updating. If unhandled, this event terminates the process, so that stale data is
   * never used unnoticed.
   */
  error: [error: Error];
}

/**
 * An in-memory copy of all entries with a prefix, which lags slightly behind the cluster. The map catches up
 * automatically after an outage. Use `Client.get` when a read must be up to date.
 */
export interface LiveMap extends EventEmitter<LiveEvents>, ReadonlyMap<string, Entry>, AsyncDisposable {
  /** The version of the last change applied to the map. */
  readonly version: number;
  /** Returns the local copy of an entry, which may be slightly stale. */
  get(key: Bytes): Entry | undefined;
  has(key: Bytes): boolean;
}
