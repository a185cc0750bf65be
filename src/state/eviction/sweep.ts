/**
 * Chooses the keys to evict under one quota. Only the leader does this, and it writes its choice to the log.
 *
 * A sweep circles through the stored keys and takes those whose score is among the highest. Neighboring keys tend to be alike, so
 * it compares each score with a sample of the whole last round, and not with those nearby. A new sweep over many keys takes its first
 * sample from the storage, because a round would take long.
 */
import type { Usage } from '../../api/access-change.ts';
import type { EvictionPolicy } from '../../api/eviction-policies.ts';
import { hashText } from '../../api/redis/encoding.ts';
import type { RangeOptions, StateKey } from '../../storage/store/store.ts';
import { parseExpiryKey } from '../format/expiry.ts';
import { EXPIRY_NAMESPACES } from '../keys/key-expiry.ts';
import type { KeySpace } from '../keys/key-space.ts';
import { isEvictable, sizeOf, type EvictingQuota } from '../keys/quotas.ts';
import { keyOfRecord, recordExpiresAtMs, recordKey, recordVersion } from '../format/records.ts';
import { namespaces, prefixRange } from '../format/namespaces.ts';
import { removedBytes } from '../pages/pages.ts';
import type { ValueStorage } from '../values/value-storage.ts';
import { prefixEnd } from '../../api/transaction.ts';

/** The share of the keys that a round takes, unless it is in a hurry. */
const SHARE_MIN = 1 / 6;
const SAMPLES_MAX = 512;
/** The size of the sample that a new sweep wants from the storage, and the least that it accepts. */
const FIRST_SAMPLES = { wanted: 128, min: 32 } as const;
/** With fewer keys, the first round is short, and gives a better sample. */
const SAMPLED_FROM_KEYS = 8_192;
/** How often a round computes its threshold again. */
const RESORTS = 16;
/** Up to this urgency, eviction can wait for a better choice. A sweep without a sample then takes no keys during its first round. */
export const PATIENCE = 1 / 2;
/** Below this share of keys with a TTL, the expiry indexes may be a shorter way to them. */
const SPARSE_SHARE = 1 / 8;

const EXPIRY_RANGES = /* @__PURE__ */ EXPIRY_NAMESPACES.toSorted().map(prefixRange);

/** What one command can still do. All sweeps share it. */
export interface SweepBudget {
  examined: number;
  victims: number;
  /** The size of the victims' names, and of their records. */
  keyBytes: number;
  recordBytes: number;
}

export const isUsedUp = (budget: SweepBudget): boolean =>
  Math.min(budget.examined, budget.victims, budget.keyBytes, budget.recordBytes) <= 0;

export interface SweepParts {
  readonly storage: ValueStorage;
  readonly keys: KeySpace;
}

export class Sweep {
  readonly policy: EvictionPolicy;
  readonly #parts: SweepParts;
  /** The storage key at which the round continues. */
  #cursor: StateKey = '';
  /** The scores of keys at even distances, oldest first. */
  readonly #samples: number[] = [];
  #untilSample = 0;
  /** The entries of the expiry indexes in this round, and in the longest. They also list the keys of other prefixes. */
  #roundLength = 0;
  #indexLength = 0;

  constructor(parts: SweepParts, policy: EvictionPolicy) {
    this.#parts = parts;
    this.policy = policy;
  }

  /** Adds victims until they make up the `excess` or the budget is used up. With an `urgency` of 1, it takes every key that it meets. */
  choose(
    quota: EvictingQuota,
    { keys, bytes }: Usage,
    { urgency, nowMs }: { readonly urgency: number; readonly nowMs: number },
    budget: SweepBudget,
    victims: Map<string, number>,
  ): void {
    const { evictable } = quota.eviction;
    const isSparse = this.#isSparse(quota);
    // The first scan would otherwise sort all keys that were written since the last checkpoint, in one pause.
    if (!isSparse && !this.#parts.storage.sortSome(namespaces.record)) return void (budget.examined = 0);
    if (this.#samples.length === 0 && quota.keys >= SAMPLED_FROM_KEYS)
      this.#takeFirstSample(quota, isSparse, nowMs);
    const share = Math.min(1, Math.max(SHARE_MIN, urgency, keys / evictable.keys, bytes / evictable.bytes));
    const samplesMax = Math.min(SAMPLES_MAX, evictable.keys);
    const left = { keys, bytes };
    let threshold: number | null = null;
    let unsorted = 0;
    for (const [key, record] of this.#evictable(quota, isSparse, budget)) {
      if (victims.has(key)) continue;
      const score = this.#scoreOf(key, record, nowMs);
      if (--this.#untilSample <= 0) {
        this.#samples.splice(0, this.#samples.push(score) - samplesMax);
        this.#untilSample += evictable.keys / samplesMax;
        if (++unsorted >= samplesMax / RESORTS) threshold = null;
      }
      if (this.#samples.length < samplesMax && urgency < PATIENCE) continue;
      if (threshold === null) [threshold, unsorted] = [this.#threshold(share), 0];
      if (score < threshold) continue;
      victims.set(key, recordVersion(record));
      budget.victims--;
      budget.keyBytes -= key.length;
      budget.recordBytes -= removedBytes(record);
      left.keys--;
      left.bytes -= sizeOf(key, record);
      if (left.keys <= 0 && left.bytes <= 0) return;
    }
  }

  /** Whether the sweep goes through the expiry indexes instead of the records. */
  #isSparse({ eviction, keys }: EvictingQuota): boolean {
    return (
      this.policy.startsWith('volatile') &&
      eviction.evictable.keys < SPARSE_SHARE * keys &&
      this.#indexLength <= keys
    );
  }

  /** The scores are repeated to fill the sample, so that the first round replaces each where it was taken. */
  #takeFirstSample(quota: EvictingQuota, isSparse: boolean, nowMs: number): void {
    const { storage, keys } = this.#parts;
    const share = isSparse ? 1 : quota.eviction.evictable.keys / quota.keys;
    const count = Math.min(SAMPLES_MAX, Math.ceil(FIRST_SAMPLES.wanted / share));
    const scores = rangesOf(quota, isSparse)
      .flatMap((range) => storage.sampleKeys(range, count))
      .flatMap((storageKey) => {
        const key = keyOf(storageKey, isSparse);
        const record = key.startsWith(quota.prefix) ? keys.stored(key) : undefined;
        return this.#canTake(quota, key, record) ? this.#scoreOf(key, record, nowMs) : [];
      });
    if (scores.length < FIRST_SAMPLES.min) return;
    for (let at = 0; at < SAMPLES_MAX; at++)
      this.#samples.push(scores[Math.floor((at * scores.length) / SAMPLES_MAX)] as number);
  }

  #canTake(quota: EvictingQuota, key: string, record: Uint8Array | undefined): record is Uint8Array {
    return record !== undefined && isEvictable(quota, record) && this.#parts.keys.isVisible(record, key);
  }

  /** The lowest score within the highest `share` of the samples. */
  #threshold(share: number): number {
    if (share === 1) return -Infinity;
    const sorted = Float64Array.from(this.#samples).sort();
    return sorted[Math.floor((1 - share) * sorted.length)] as number;
  }

  /** A key with a higher score is evicted first. */
  #scoreOf(key: string, record: Uint8Array, nowMs: number): number {
    const { policy } = this;
    const { uses, clock, version } = this.#parts.keys;
    if (policy === 'volatile-ttl') return nowMs - recordExpiresAtMs(record, clock.offsets);
    if (policy.endsWith('random')) return hashText(version + key);
    const { age, count } = uses.of(key, recordVersion(record));
    // Dividing the age lets a key that was once popular go in the end.
    return policy.endsWith('lfu') ? (age + 1) / (count * count) : age;
  }

  /** Continues the round, and then runs up to two more: one to renew the samples, and one to use them. */
  *#evictable(
    quota: EvictingQuota,
    isSparse: boolean,
    budget: SweepBudget,
  ): Generator<[string, Uint8Array], undefined> {
    const { storage, keys } = this.#parts;
    for (let round = 0; round < 3; round++) {
      for (const { start, end } of rangesOf(quota, isSparse)) {
        const range = { start: this.#cursor > start ? this.#cursor : start, end };
        for (const [storageKey, value] of range.start < end ? storage.lazyRange(range) : []) {
          if (isUsedUp(budget)) return undefined;
          budget.examined--;
          if (isSparse) this.#indexLength = Math.max(this.#indexLength, ++this.#roundLength);
          this.#cursor = `${storageKey}\0`;
          const key = keyOf(storageKey, isSparse);
          const record = !isSparse ? value : key.startsWith(quota.prefix) ? keys.stored(key) : undefined;
          if (this.#canTake(quota, key, record)) yield [key, record];
        }
      }
      [this.#cursor, this.#roundLength] = ['', 0];
    }
    return undefined;
  }
}

const rangesOf = ({ prefix }: EvictingQuota, isSparse: boolean): readonly RangeOptions[] =>
  isSparse ? EXPIRY_RANGES : [recordRange(prefix)];

const keyOf = (storageKey: StateKey, isSparse: boolean): string =>
  isSparse ? parseExpiryKey(storageKey).key : keyOfRecord(storageKey);

function recordRange(prefix: string): RangeOptions {
  const end = prefixEnd(prefix);
  return {
    start: recordKey(prefix),
    end: end === null ? prefixRange(namespaces.record).end : recordKey(end),
  };
}
