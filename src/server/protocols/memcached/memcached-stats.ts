import { memoryUsage } from '../../../base/memory-usage.ts';
import type { MemcachedRequest } from './wire/memcached-requests.ts';
import type { WriteResult } from '../../service/kv-service.ts';

export type Stat = readonly [name: string, value: number | string];

/** The server's data for `stats`. */
export interface MemcachedFacts {
  /** The general statistics, in output order. */
  general(): readonly Stat[];
  settings(): readonly Stat[];
  /** The number of keys. */
  items(): number;
  evictions(): number;
}

/** The counters since startup or the last `stats reset`, under memcached's names. */
const counterNames = [
  'cmd_get',
  'cmd_set',
  'cmd_flush',
  'cmd_touch',
  'cmd_meta',
  'get_hits',
  'get_misses',
  'delete_misses',
  'delete_hits',
  'incr_misses',
  'incr_hits',
  'decr_misses',
  'decr_hits',
  'cas_misses',
  'cas_hits',
  'cas_badval',
  'touch_hits',
  'touch_misses',
  'store_too_large',
  'store_no_memory',
] as const;

export type Counter = (typeof counterNames)[number];

/** The statistics of one memcached listener. */
export class MemcachedStats {
  readonly #facts: MemcachedFacts;
  readonly #counts = new Map<Counter, number>();

  constructor(facts: MemcachedFacts) {
    this.#facts = facts;
    this.reset();
  }

  count(counter: Counter): void {
    this.#counts.set(counter, (this.#counts.get(counter) ?? 0) + 1);
  }

  /** Counts a request whose operation has completed. */
  countResult({ kind }: Pick<MemcachedRequest, 'kind'>, { status }: WriteResult): void {
    const done = status === 'ok' || status === 'deleted' || status === 'won';
    const missed = status === 'not-found';
    switch (kind) {
      case 'flush_all':
        return this.count('cmd_flush');
      case 'touch':
      case 'gat':
        this.count('cmd_touch');
        return this.count(missed ? 'touch_misses' : 'touch_hits');
      case 'delete':
      case 'md':
        return this.count(done ? 'delete_hits' : 'delete_misses');
      case 'incr':
      case 'ma':
        return this.#countEither(done, missed, 'incr_hits', 'incr_misses');
      case 'decr':
        return this.#countEither(done, missed, 'decr_hits', 'decr_misses');
      case 'cas':
        this.count('cmd_set');
        if (status === 'version-mismatch') return this.count('cas_badval');
        return this.#countEither(done, missed, 'cas_hits', 'cas_misses');
      case 'mg':
        return undefined;
      default:
        if (status === 'too-large') this.count('store_too_large');
        return this.count('cmd_set');
    }
  }

  #countEither(done: boolean, missed: boolean, hit: Counter, miss: Counter): void {
    if (done) this.count(hit);
    else if (missed) this.count(miss);
  }

  reset(): void {
    for (const name of counterNames) this.#counts.set(name, 0);
  }

  /** Returns the statistics of a `stats` group ('' for the general ones), or null if the group does not exist. */
  of(group: string): readonly Stat[] | null {
    const items = this.#facts.items();
    switch (group) {
      case '':
        return [
          ...this.#facts.general(),
          ...this.#counts,
          ['curr_items', items],
          ['evictions', this.#facts.evictions()],
        ];
      case 'reset':
        this.reset();
        return [];
      case 'settings':
        return this.#facts.settings();
      case 'items':
        return this.#hasItems(['items:1:number', items]);
      case 'slabs':
        return [
          ...this.#hasItems(['1:used_chunks', items]),
          ['active_slabs', items > 0 ? 1 : 0],
          ['total_malloced', memoryUsage().rss],
        ];
      case 'sizes':
        return [['sizes_status', 'disabled']];
      case 'conns':
      case 'detail dump':
        return [];
      default:
        return null;
    }
  }

  /** All keys are reported in one slab class, which is omitted while it is empty. */
  #hasItems(stat: Stat): Stat[] {
    return this.#facts.items() > 0 ? [stat] : [];
  }
}
