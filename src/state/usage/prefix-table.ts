/** Sums sizes by prefix in bounded memory, however many prefixes there are. */
import { databaseOf, nameOffset } from '../../api/redis/request.ts';
import type { UsageCounts } from '../../api/http/usage.ts';

/** When the table exceeds either limit, its lighter half is evicted. */
const ROWS_MAX = 16_384;
const CHARS_MAX = 4 * 1024 * 1024;

const SLASH = 0x2f;
const COLON = 0x3a;

/** A prefix or a single key. Its counts include those of its children. */
export class UsageRow implements UsageCounts {
  readonly key: string;
  readonly kind: 'prefix' | 'database' | 'key';
  /** The length of the key that the name was cut from, which a slice keeps in memory. */
  readonly heldChars: number;
  keys = 0;
  bytes = 0;
  historyBytes = 0;
  growthKeys = 0;
  growthBytes = 0;
  recentGrowthBytes = 0;
  /** Decides which rows are evicted. It is at least the magnitude of each size above, and never less than that of a child. */
  weight = 0;
  /** By the part of the name that follows this row's. */
  prefixes: Map<string, UsageRow> | null = null;
  leaves: Map<string, UsageRow> | null = null;

  constructor(key: string, kind: UsageRow['kind'], heldChars = key.length) {
    this.heldChars = heldChars;
    this.key = key;
    this.kind = kind;
  }

  get children(): UsageRow[] {
    return [...(this.prefixes?.values() ?? []), ...(this.leaves?.values() ?? [])];
  }

  add(counts: UsageCounts, weight: number): void {
    this.keys += counts.keys;
    this.bytes += counts.bytes;
    this.historyBytes += counts.historyBytes;
    this.growthKeys += counts.growthKeys;
    this.growthBytes += counts.growthBytes;
    this.recentGrowthBytes += counts.recentGrowthBytes;
    this.weight += weight;
  }
}

/**
 * A tree of the prefixes below `root`. A level ends at `/` or `:`, and a Redis database is a level that does not count towards the depth.
 *
 * A row that is evicted and returns has lost its earlier counts. Keys are counted in order, and the rows of the current key are never
 * evicted, so this cannot affect `keys` and `bytes`. It can affect the counts that come from the history, by up to `errorBytes`.
 */
export class PrefixTable {
  readonly root: UsageRow;
  /** The sum, over all evictions, of the weight of the heaviest evicted row that had history. */
  errorBytes = 0;
  /** True if such a row was a prefix. */
  hasLostHistory = false;
  /** The number of Redis databases whose prefixes are reserved. */
  readonly databases: number;
  readonly #depth: number;
  #rows = 0;
  #chars = 0;

  constructor(prefix: string, depth: number, databases: number) {
    this.databases = databases;
    this.root = new UsageRow(prefix, 'prefix');
    this.#depth = depth;
  }

  /** Adds to all prefixes of a key, which must start with the root. The key gets a row of its own if it `deservesRow`, or has one. */
  add(key: string, counts: UsageCounts, weight: number, deservesRow: boolean): void {
    let row = this.root;
    row.add(counts, weight);
    const nameAt = nameOffset(databaseOf(key, this.databases));
    if (nameAt > row.key.length) (row = this.#child(row, key, nameAt, 'database')).add(counts, weight);
    for (let level = 0; level < this.#depth; level++) {
      const end = levelEnd(key, row.key.length);
      if (end === -1) break;
      (row = this.#child(row, key, end, 'prefix')).add(counts, weight);
    }
    const leaf = deservesRow ? this.#child(row, key, key.length, 'key') : row.leaves?.get(key);
    leaf?.add(counts, weight);
  }

  /** Evicts rows if there are too many. The prefixes of `current`, the last key that was counted, stay. */
  trim(current: string): void {
    if (this.#rows <= ROWS_MAX && this.#chars <= CHARS_MAX) return;
    const weights = new Float64Array(this.#rows + 1);
    let count = 0;
    const collect = (row: UsageRow): void => {
      weights[count++] = row.weight;
      row.prefixes?.forEach(collect);
      row.leaves?.forEach(collect);
    };
    collect(this.root);
    const median = weights.sort()[count >>> 1] as number;
    this.#rows = this.#chars = 0;
    this.errorBytes += this.#evict(this.root, median, current);
  }

  /** Returns the weight of the heaviest evicted row that had history. */
  #evict(row: UsageRow, weightMax: number, current: string): number {
    let lost = 0;
    // Copying the survivors is much faster than deleting the others.
    const survivors = (children: Map<string, UsageRow>): Map<string, UsageRow> => {
      const kept = new Map<string, UsageRow>();
      children.forEach((child, name) => {
        if (child.weight > weightMax || (child.kind !== 'key' && current.startsWith(child.key))) {
          kept.set(name, child);
          this.#rows++;
          this.#chars += child.heldChars;
          lost = Math.max(lost, this.#evict(child, weightMax, current));
        } else if (child.historyBytes > 0) {
          lost = Math.max(lost, child.weight);
          this.hasLostHistory ||= child.kind !== 'key';
        }
      });
      return kept;
    };
    row.prefixes &&= survivors(row.prefixes);
    row.leaves &&= survivors(row.leaves);
    return lost;
  }

  #child(parent: UsageRow, key: string, end: number, kind: UsageRow['kind']): UsageRow {
    const children = kind === 'key' ? (parent.leaves ??= new Map()) : (parent.prefixes ??= new Map());
    const name = kind === 'key' ? key : key.slice(parent.key.length, end);
    let child: UsageRow | undefined = children.get(name);
    if (child === undefined) {
      child = new UsageRow(key.slice(0, end), kind, key.length);
      children.set(name, child);
      this.#rows++;
      this.#chars += child.heldChars;
    }
    return child;
  }
}

/** The offset after the separator that ends the level starting at `from`, or -1. A level is not empty, so `/registry/` is one level. */
function levelEnd(key: string, from: number): number {
  let hasName = false;
  for (let at = from; at < key.length; at++) {
    const code = key.charCodeAt(at);
    if (code !== SLASH && code !== COLON) hasName = true;
    else if (hasName) return at + 1;
  }
  return -1;
}
