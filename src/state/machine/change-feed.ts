/**
 * Reports every change of the keys with one prefix, whatever its cause, so that a copy in another store can follow. Watches cannot do
 * that: they omit new expiry times, and do not say which pages of a collection have changed.
 *
 * A feed makes the state machine store its pages after each batch, which is slow. It is meant for a replay outside the cluster.
 */
import { intersectionOf, type KeyRange } from '../../api/transaction.ts';
import type { StateKey } from '../../storage/store/store.ts';
import { parseSortableNumber } from '../format/binary.ts';
import { keyOfRecord, type TimeOffsets } from '../format/records.ts';
import { leaseMemberKey } from '../leases/leases.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import type { FieldClock } from '../redis/expiring-hash.ts';
import type { Parts } from './parts.ts';

/** Its methods run in the middle of an entry, and can still read the old contents. The new contents are null for a removal. */
export interface ChangeListener {
  beforeRecordWrite(key: string, record: Uint8Array | null): void;
  /** A page does not name its key, so this includes the pages of keys outside the prefix. */
  beforePageWrite(key: StateKey, page: Uint8Array | null): void;
}

/** The changes that affect keys without a write to their records. */
export interface IndirectChanges {
  /** The ranges that were flushed or deleted as a whole. Their records are hidden, and are removed later. */
  readonly deletedRanges: readonly KeyRange[];
  /** The keys whose lease has changed. Iterate once, before the next entry. */
  readonly leasedKeys: Iterable<string>;
  /** If true, relative TTLs and leases now end at another wall-clock time. */
  readonly hasClockMoved: boolean;
}

export class ChangeFeed {
  readonly #parts: Parts;
  readonly #prefix: string;
  /** The store's version and clock at the last `takeIndirectChanges`, and the leases that have changed since. */
  #version: number;
  #offsets: TimeOffsets;
  #leases = new Set<number>();

  constructor(parts: Parts, prefix: string, listener: ChangeListener) {
    this.#parts = parts;
    this.#prefix = prefix;
    this.#version = parts.keys.version;
    this.#offsets = parts.clock.offsets;
    parts.redis.pages.writeThrough();
    parts.storage.beforeWrite = (key, value) => {
      const namespace = key[0];
      if (namespace === namespaces.page) listener.beforePageWrite(key, value);
      else if (namespace === namespaces.lease) this.#leases.add(parseSortableNumber(key, 1));
      else if (namespace === namespaces.record && key.startsWith(prefix, 1))
        listener.beforeRecordWrite(keyOfRecord(key), value);
    };
  }

  /** Converts the times of hash fields, and hides none of them. */
  get fieldClock(): FieldClock {
    const { epochMs, offsets } = this.#parts.clock;
    return { epochMs: epochMs ?? this.#parts.redis.epochMs, offsets, hiddenThroughMs: -Infinity };
  }

  /** True while a listener is called for the removal of expired fields, which no client has caused. */
  get isRemovingFields(): boolean {
    return this.#parts.fieldRemoval.isRunning;
  }

  /** Returns the current contents of a page. Copy them to keep them beyond the next write. */
  page(key: StateKey): Uint8Array | undefined {
    return this.#parts.storage.get(key);
  }

  /** Returns the indirect changes since the last call. Call this between entries. */
  takeIndirectChanges(): IndirectChanges {
    const { keys, clock } = this.#parts;
    const followed = prefixRange(this.#prefix);
    const deleted = keys.tombstones.list
      .filter(({ version }) => version > this.#version)
      .flatMap((tombstone) => intersectionOf(tombstone, followed) ?? []);
    const changes = {
      deletedRanges: keys.state.flushedThrough > this.#version ? [followed] : deleted,
      leasedKeys: this.#keysOf(this.#leases),
      hasClockMoved: clock.offsets.some((offset, at) => offset !== this.#offsets[at]),
    };
    this.#version = keys.version;
    this.#offsets = clock.offsets;
    this.#leases = new Set();
    return changes;
  }

  *#keysOf(leases: Iterable<number>): Generator<string, void> {
    for (const lease of leases) {
      const { length } = leaseMemberKey(lease, '');
      for (const [member] of this.#parts.storage.range(prefixRange(leaseMemberKey(lease, this.#prefix))))
        yield member.slice(length);
    }
  }
}
