/**
 * Chooses a key for RANDOMKEY. The store cannot find a key by its position, so the choice in a large database descends through the
 * prefixes of the keys. It can reach any key, but favors those with a rare prefix.
 */
import { rangeOf } from '../../api/transaction.ts';
import { supports } from '../../common/releases.ts';
import type { Database } from './database.ts';
import { UNITS_PER_MS } from './work.ts';

/** In a database with fewer keys, all are equally likely. */
const LISTED_KEYS_MAX = 1_000;
/** This many keys of each branch are read. A branch with fewer keys is less likely to be chosen. */
const SAMPLE_KEYS = 8;
/** After this much work, the choice is made among the keys seen so far. Scans are expensive in a block that has created many keys. */
const DESCENT_WORK_MAX = 20 * UNITS_PER_MS;

export function randomKey(db: Database): string | null {
  const pick = (keys: readonly string[]): string => keys[db.random.below(keys.length)] as string;
  const descent = new Descent(db);
  const isLarge = supports(db.context.release, 'sampledRandomKeys') && db.size >= LISTED_KEYS_MAX;
  const countMax = isLarge ? SAMPLE_KEYS : LISTED_KEYS_MAX;
  const listed = descent.keysFrom('', '', countMax);
  if (listed.length === 0) return null;
  let key = pick(listed);
  if (listed.length < countMax) return key;
  for (let prefix = '', branch = listed; branch.length >= SAMPLE_KEYS;) {
    const shared = descent.sharedPrefix(prefix, branch[0] as string);
    const samples = descent.sampleBranches(shared);
    if (samples.length === 0) break;
    key = pick(samples);
    prefix = key.slice(0, shared.length + 1);
    branch = inBranchOf(key, shared, samples);
  }
  return key;
}

/** The keys with a shared prefix form one branch for each byte that follows it. */
const inBranchOf = (key: string, { length }: string, keys: readonly string[]): string[] =>
  keys.filter((other) => other[length] === key[length]);

class Descent {
  readonly #db: Database;
  readonly #workMax: number;

  constructor(db: Database) {
    this.#db = db;
    this.#workMax = db.work.used + DESCENT_WORK_MAX;
  }

  /** The first keys with a prefix that are not below `from`. Returns none if that is null, or the work is used up. */
  keysFrom(prefix: string, from: string | null, countMax: number): string[] {
    const keys: string[] = [];
    // The audit log and the rate quotas must see one scan of the database, and not each prefix.
    if (from !== null && this.#db.work.used < this.#workMax)
      this.#db.scan('', from, (key) => key.startsWith(prefix) && keys.push(key) < countMax);
    return keys;
  }

  /** Extends a prefix as far as all its keys agree with the `first` of them. */
  sharedPrefix(prefix: string, first: string): string {
    for (let shared = first; ;) {
      const [other] = this.keysFrom(prefix, rangeOf(shared).end, 1);
      if (other === undefined) return shared;
      let length = prefix.length;
      while (other[length] === shared[length]) length++;
      shared = shared.slice(0, length);
    }
  }

  /** The first keys of each branch. */
  sampleBranches(shared: string): string[] {
    const samples: string[] = [];
    for (let from: string | null = shared; ;) {
      const keys = this.keysFrom(shared, from, SAMPLE_KEYS);
      const [first] = keys;
      if (first === undefined) return samples;
      samples.push(...inBranchOf(first, shared, keys));
      from = first === shared ? `${shared}\0` : rangeOf(first.slice(0, shared.length + 1)).end;
    }
  }
}
