/**
 * Measures keys and their history by prefix, in small steps between which the store can change (docs/adr/0062-du-and-compact.md).
 *
 * The growth since a version is the size of the records written after it, less the size of the older records that have been replaced or
 * removed since. The history has each of those exactly once, so the scan needs no memory per key. It reads the history to its end before
 * each page of keys, and ignores later entries of the keys that it has passed.
 */
import type { LargeKey, UsageCounts } from '../../api/http/usage.ts';
import type { KeyRange } from '../../api/transaction.ts';
import { KvraftError } from '../../common/errors.ts';
import { hasKey } from '../access/key-ranges.ts';
import { entryType, takesVersion } from '../format/entry-log.ts';
import type { HistoryLog } from '../history/history-log.ts';
import type { History } from '../history/history.ts';
import type { MutableMoment } from '../history/moment.ts';
import type { HistoryEntry } from '../history/segment.ts';
import { scopeOf } from '../format/history-shares.ts';
import { HEADER_BYTES } from '../format/keyed-entry.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { sizeOf } from '../keys/quotas.ts';
import {
  COLLECTION,
  collectionField,
  collectionId,
  collectionType,
  recordVersion,
} from '../format/records.ts';
import { namespaces } from '../format/namespaces.ts';
import { pageKey } from '../pages/pages.ts';
import { PrefixTable } from './prefix-table.ts';

/** The work of one step, in bytes read. Each record or entry costs `ITEM_COST` more. */
const STEP_COST = 256 * 1024;
const ITEM_COST = 512;
/** A key of this size is tracked by itself, because it may be the one that grows. */
const TRACKED_KEY_BYTES_MIN = 4 * 1024;
/** The number of collections whose pages in the history can be attributed at a time. */
const OWNERS_MAX = 4_096;
/** The part of a page's key that names its collection. */
const OWNER_CHARS = 9;
const RECENT_MS = 60_000;
const RECENT_SHARE_MAX = 1 / 4;

export interface UsageQuery {
  readonly prefix: string;
  /** The parts of the prefix's range to count, in order. */
  readonly ranges: readonly KeyRange[];
  /** Selects the keys within the ranges. Default: all. */
  readonly includes?: ((key: string) => boolean) | undefined;
  readonly depth: number;
  /** The number of largest keys to find. */
  readonly limit: number;
  /** The period of the growth. */
  readonly sinceMs: number;
}

/** The start of a period. */
interface Baseline {
  readonly version: number;
  readonly agoMs: number;
}

export interface SizedKey extends Pick<LargeKey, 'bytes' | 'type' | 'elements'> {
  readonly key: string;
}

const onlyHistory = (historyBytes: number): UsageCounts => ({
  keys: 0,
  bytes: 0,
  historyBytes,
  growthKeys: 0,
  growthBytes: 0,
  recentGrowthBytes: 0,
});

export class UsageScan {
  readonly table: PrefixTable;
  /** Largest first. */
  readonly largest: SizedKey[] = [];
  readonly growth: Baseline;
  readonly recent: Baseline;
  /** True if a part of the history was compacted before the scan had read it. */
  hasMissedHistory = false;
  readonly #keys: KeySpace;
  readonly #history: History;
  readonly #epoch: number;
  readonly #limit: number;
  /** What is left to count. The start of the first range advances. */
  readonly #ranges: KeyRange[];
  readonly #includes: UsageQuery['includes'];
  readonly #logs: readonly HistoryLog[];
  readonly #moments = new Map<HistoryLog, MutableMoment>();
  /** For each collection or paged string: its key, or the size of its pages in the history while the key is unknown. */
  readonly #owners = new Map<string, string | number>();

  /** `nowMs` is the log time. */
  constructor({ keys, history }: { keys: KeySpace; history: History }, query: UsageQuery, nowMs: number) {
    const scope = scopeOf(query.ranges);
    this.#keys = keys;
    this.#history = history;
    this.#epoch = history.epoch;
    this.#limit = query.limit;
    this.#ranges = [...query.ranges];
    this.#includes = query.includes;
    this.#logs = history.needsRedisLog(scope) ? [history.main, history.redis] : [history.main];
    this.table = new PrefixTable(query.prefix, query.depth, history.reservedDatabases());
    const baseline = (agoMs: number): Baseline => {
      const oldest = history.oldestVersion(scope);
      const version = history.versionAt(nowMs - agoMs);
      if (version !== null && version >= oldest) return { version, agoMs };
      const keptMs = Math.max(0, nowMs - (history.madeAtMs(oldest) ?? nowMs));
      return { version: oldest - 1, agoMs: Math.min(agoMs, keptMs) };
    };
    this.growth = baseline(query.sinceMs);
    this.recent = baseline(Math.floor(Math.min(RECENT_MS, RECENT_SHARE_MAX * this.growth.agoMs)));
    for (const log of this.#logs.filter(({ isOn }) => isOn)) {
      const before = log.oldestVersion - 1;
      this.#moments.set(log, { ...(before < log.firstChange ? log.first : log.after(before)) });
    }
  }

  /** Does a bounded amount of work, and returns true once the scan is complete. Throws `SNAPSHOT_EXPIRED` and `STORE_DAMAGED`. */
  step(): boolean {
    if (this.#history.epoch !== this.#epoch)
      throw new KvraftError('SNAPSHOT_EXPIRED', 'the server has loaded another state: try again', {
        retryable: true,
      });
    if (this.#ranges.length === 0) return true;
    if (this.#logs.every((log) => this.#readHistory(log))) this.#readKeys();
    this.table.trim(this.#ranges[0]?.start ?? '');
    return this.#ranges.length === 0;
  }

  /** Returns true at the end of the log. */
  #readHistory(log: HistoryLog): boolean {
    if (!log.isOn) return true;
    const moment = this.#moments.get(log) ?? { ...log.first };
    this.#moments.set(log, moment);
    if (moment.position < log.start) {
      this.hasMissedHistory = true;
      Object.assign(moment, log.first);
    }
    let cost = 0;
    let { position } = moment;
    for (const entry of log.scan(moment)) {
      const bytes = moment.position - position;
      ({ position } = moment);
      if (entry.type === entryType.page) this.#countPage(entry.key, bytes + (entry.retainedBytes ?? 0));
      else if (entry.key.startsWith(namespaces.record)) this.#countEntry(entry, moment.version);
      if ((cost += ITEM_COST + bytes) >= STEP_COST) return false;
    }
    return true;
  }

  /** `version` is that of the entry, or of the last change before it. */
  #countEntry(entry: HistoryEntry, version: number): void {
    const key = entry.key.slice(1);
    if (!this.#isAhead(key)) return;
    const { value: before, type } = entry;
    const historyBytes = HEADER_BYTES + entry.key.length + before.length;
    if (before.length === 0) return this.table.add(key, onlyHistory(historyBytes), historyBytes, false);
    const madeAfter = takesVersion(type) ? version - 1 : version;
    const wasThere = (at: Baseline): boolean =>
      recordVersion(before) <= at.version && madeAfter >= at.version;
    this.#countLoss(key, before, historyBytes, wasThere(this.growth), wasThere(this.recent));
    this.#noteOwner(key, before);
  }

  /** Counts a record that is gone. The flags say whether it existed at each baseline. */
  #countLoss(key: string, record: Uint8Array, historyBytes: number, isOld: boolean, isRecent: boolean): void {
    const size = isOld || isRecent ? sizeOf(key, record) : 0;
    const counts = {
      keys: 0,
      bytes: 0,
      historyBytes,
      growthKeys: isOld ? -1 : 0,
      growthBytes: isOld ? -size : 0,
      recentGrowthBytes: isRecent ? -size : 0,
    };
    this.table.add(key, counts, Math.max(size, historyBytes), true);
  }

  #countPage(storageKey: string, bytes: number): void {
    const name = storageKey.slice(0, OWNER_CHARS);
    const owner = this.#owners.get(name) ?? 0;
    if (typeof owner === 'number') this.#setOwner(name, owner + bytes);
    else if (this.#isAhead(owner)) this.table.add(owner, onlyHistory(bytes), bytes, true);
  }

  #noteOwner(key: string, record: Uint8Array): void {
    const id = collectionId(record);
    if (id === 0) return;
    const name = pageKey(id, 0).slice(0, OWNER_CHARS);
    const waiting = this.#owners.get(name);
    this.#setOwner(name, key);
    if (typeof waiting === 'number') this.#countPage(name, waiting);
  }

  #setOwner(name: string, owner: string | number): void {
    this.#owners.delete(name);
    this.#owners.set(name, owner);
    if (this.#owners.size > OWNERS_MAX) this.#owners.delete(this.#owners.keys().next().value as string);
  }

  /** True if the key is one of those that remain to be counted. */
  #isAhead(key: string): boolean {
    return hasKey(this.#ranges, key) && this.#includes?.(key) !== false;
  }

  #readKeys(): void {
    const range = this.#ranges[0] as KeyRange;
    let cost = 0;
    for (const [key, record] of this.#keys.storedIn(range)) {
      if (cost >= STEP_COST) {
        this.#ranges[0] = { start: key, end: range.end };
        return;
      }
      cost += ITEM_COST + key.length + record.byteLength;
      if (this.#includes?.(key) === false) continue;
      const version = recordVersion(record);
      const [isOld, isRecent] = [version <= this.growth.version, version <= this.recent.version];
      if (this.#keys.isVisible(record, key)) this.#countKey(key, record, !isOld, !isRecent);
      // The history gets a deleted or expired record only when it is removed.
      else this.#countLoss(key, record, 0, isOld, isRecent);
    }
    this.#ranges.shift();
  }

  /** The flags say whether the record was written after each baseline. */
  #countKey(key: string, record: Uint8Array, isNew: boolean, isRecent: boolean): void {
    const bytes = sizeOf(key, record);
    const counts = {
      keys: 1,
      bytes,
      historyBytes: 0,
      growthKeys: isNew ? 1 : 0,
      growthBytes: isNew ? bytes : 0,
      recentGrowthBytes: isRecent ? bytes : 0,
    };
    this.table.add(key, counts, bytes, bytes >= TRACKED_KEY_BYTES_MIN);
    const { largest } = this;
    if (largest.length === this.#limit && bytes <= (largest.at(-1)?.bytes ?? Infinity)) return;
    const type = collectionType(record);
    const elements = type === undefined ? null : collectionField(record, COLLECTION.length);
    const at = largest.findLastIndex((each) => each.bytes >= bytes) + 1;
    largest.splice(at, 0, { key, bytes, type: type ?? 'string', elements });
    largest.length = Math.min(largest.length, this.#limit);
  }
}
