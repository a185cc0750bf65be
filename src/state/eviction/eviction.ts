/**
 * Deletes keys under the quotas that evict. See docs/adr/0074-eviction.md.
 *
 * The leader chooses the keys from what it knows about their use, and names them in an expire command. Every server checks each of
 * them against the replicated state before it deletes it.
 */
import type { Usage } from '../../api/access-change.ts';
import { intersectionOf, rangeOf } from '../../api/transaction.ts';
import type { Victim } from '../commands.ts';
import type { KvOptions } from '../options.ts';
import { isEvictable, type EvictingQuota, type Quotas } from '../keys/quotas.ts';
import { recordVersion } from '../format/records.ts';
import { isUsedUp, PATIENCE, Sweep, type SweepParts } from './sweep.ts';

/** Eviction frees this share of a limit more than it has to, so that most writes need no command. */
const SLACK = 1 / 128;
/** What one command can take, which is a few milliseconds of work. */
const BUDGET = { examined: 4_096, victims: 1_024, keyBytes: 256 * 1024 } as const;

interface EvictionParts extends SweepParts {
  readonly options: KvOptions;
  readonly quotas: Quotas;
}

export class Eviction {
  readonly #parts: EvictionParts;
  /** By the prefix of their quota. They differ between servers. */
  readonly #sweeps = new Map<string, Sweep>();
  /** The last eviction that only the disk limit required, for diagnosis. A restart forgets it. */
  lastForDisk: { readonly prefix: string; readonly limitBytes: number; readonly stampMs: number } | null =
    null;

  constructor(parts: EvictionParts) {
    this.#parts = parts;
  }

  get isDue(): boolean {
    return this.#parts.quotas.evicting.some(this.#isDue);
  }

  /** Chooses the keys for the next command. The quota that is closest to holding up writes goes first. */
  choose(nowMs: number): Victim[] {
    const { quotas, options } = this.#parts;
    for (const prefix of this.#sweeps.keys())
      if (!quotas.evicting.some((quota) => quota.prefix === prefix)) this.#sweeps.delete(prefix);
    const due = quotas.evicting
      .filter(this.#isDue)
      .map((quota) => ({ quota, urgency: quotas.backlogOf(quota, options.evictionHeadroom) }))
      .sort((a, b) => b.urgency - a.urgency);
    const budget = { ...BUDGET, recordBytes: options.expiredBytesMax };
    const victims = new Map<string, number>();
    for (const { quota, urgency } of due) {
      if (isUsedUp(budget)) break;
      this.#sweepOf(quota).choose(quota, this.#excessOf(quota, SLACK), { urgency, nowMs }, budget, victims);
    }
    return [...victims];
  }

  /** Skips a key that has been written since it was chosen, or that no quota needs to evict any more. */
  run(victims: readonly Victim[], stampMs: number): void {
    const { keys, quotas } = this.#parts;
    for (const [key, version] of victims) {
      const record = keys.stored(key);
      if (record === undefined || recordVersion(record) !== version || !keys.isVisible(record, key)) continue;
      const quota = quotas.evicting.find(
        (each) =>
          key.startsWith(each.prefix) &&
          isEvictable(each, record) &&
          isPositive(this.#excessOf(each, SLACK)) &&
          quotas.canEvict(each),
      );
      if (quota === undefined) continue;
      if (!isPositive(excessOf(quota, SLACK)))
        this.lastForDisk = { prefix: quota.prefix, limitBytes: quotas.diskLimitOf(quota), stampMs };
      keys.evict(key, record);
      quotas.evicted(quota);
    }
  }

  readonly #isDue = (quota: EvictingQuota): boolean => {
    const { quotas, keys, options } = this.#parts;
    if (!isPositive(this.#excessOf(quota, 0)) || quota.eviction.evictable.keys === 0) return false;
    // The keys of a large deletion count until they are removed, which may free enough.
    const isRemoving = keys.tombstones.list.some(
      (each) => intersectionOf(each, rangeOf(quota.prefix)) !== null,
    );
    return (
      quotas.canEvict(quota) && (!isRemoving || quotas.backlogOf(quota, options.evictionHeadroom) >= PATIENCE)
    );
  };

  /** Like `excessOf`, and also applies the disk limit. */
  #excessOf(quota: EvictingQuota, slack: number): Usage {
    const { keys, bytes } = excessOf(quota, slack);
    const diskBytes = Math.ceil((1 - slack) * this.#parts.quotas.diskLimitOf(quota));
    return { keys, bytes: Math.max(bytes, quota.eviction.evictable.bytes - diskBytes) };
  }

  #sweepOf({ prefix, limits: { evict } }: EvictingQuota): Sweep {
    const known = this.#sweeps.get(prefix);
    const sweep = known?.policy === evict ? known : new Sweep(this.#parts, evict);
    this.#sweeps.set(prefix, sweep);
    return sweep;
  }
}

/** How far the usage is above the limits, after lowering them by the share `slack`. */
const excessOf = ({ keys, bytes, limits }: EvictingQuota, slack: number): Usage => ({
  keys: keys - Math.ceil((1 - slack) * (limits.keys ?? Infinity)),
  bytes: bytes - Math.ceil((1 - slack) * (limits.bytes ?? Infinity)),
});

const isPositive = ({ keys, bytes }: Usage): boolean => keys > 0 || bytes > 0;
