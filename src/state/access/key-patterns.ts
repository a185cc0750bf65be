/** The key patterns of Redis's ACL rules, which apply to the names in every Redis database. */
import type { KeyRange } from '../../api/access-change.ts';
import { databaseOf, databasePrefix, databasePrefixes, REDIS_PREFIX } from '../../api/redis/request.ts';
import { includesRange, intersectionOf, oneKey, prefixEnd, rangeOf } from '../../api/transaction.ts';
import { literalPrefix, matchesGlob } from '../../base/glob.ts';
import { hasKey, hasRange, joined, partsWithin } from './key-ranges.ts';

/** What one pattern must allow. Redis lets a command that neither returns nor changes a value, such as EXISTS, have `any` pattern. */
export type KeyNeed = 'any' | 'read' | 'write' | 'both';

export type PatternRight = Exclude<KeyNeed, 'any'>;

const SIGNS: Readonly<Record<PatternRight, string>> = { read: '%R~', write: '%W~', both: '~' };

export const keyRuleOf = (pattern: string, right: PatternRight): string => SIGNS[right] + pattern;

/** The patterns of the key rules among these, in order. As in Redis, `%R~` and `%W~` with the same pattern add up. */
export function keyPatternsIn(rules: readonly string[]): Map<string, PatternRight> {
  const patterns = new Map<string, PatternRight>();
  for (const rule of rules)
    for (const right of ['read', 'write', 'both'] as const) {
      if (!rule.startsWith(SIGNS[right])) continue;
      const pattern = rule.slice(SIGNS[right].length);
      patterns.set(pattern, (patterns.get(pattern) ?? right) === right ? right : 'both');
    }
  return patterns;
}

/** Returns the names that a pattern matches if they are one range, as those of a name or a prefix are. */
function rangeOfPattern(pattern: string): KeyRange | null {
  const [, escaped, stars] = /^((?:[^*?[\\]|\\.)*)(\**)$/s.exec(pattern) ?? [];
  const text = escaped?.replace(/\\(.)/gs, '$1');
  return text === undefined ? null : stars === '' ? oneKey(text) : rangeOf(text);
}

/** The names that any of some patterns matches. Only patterns other than names and prefixes are tried one by one. */
export class PatternSet {
  /** All of these names match. */
  readonly ranges: readonly KeyRange[];
  /** No other names match. */
  readonly bounds: readonly KeyRange[];
  readonly #globs: readonly string[];
  readonly #hasEmptyName: boolean;

  /** In Redis, no wildcard matches the empty name, unless the rule means all keys or all channels. */
  constructor(patterns: readonly string[], isAll: boolean) {
    this.ranges = joined(patterns.flatMap((pattern) => rangeOfPattern(pattern) ?? []));
    this.#globs = patterns.filter((pattern) => rangeOfPattern(pattern) === null);
    this.bounds = joined([...this.ranges, ...this.#globs.map((glob) => rangeOf(literalPrefix(glob)))]);
    this.#hasEmptyName = isAll || patterns.includes('');
  }

  has(name: string): boolean {
    if (name === '') return this.#hasEmptyName;
    if (hasKey(this.ranges, name)) return true;
    for (const glob of this.#globs) if (matchesGlob(glob, name)) return true;
    return false;
  }
}

const REDIS_KEYS = rangeOf(REDIS_PREFIX);

/** Beyond this number of ranges in many databases, one range stands for all of them. */
const PARTS_MAX = 10_000;

export class KeyPatterns {
  /** True if some pattern allows only reading or only writing. */
  readonly isOneWay: boolean;
  readonly #sets: Readonly<Record<KeyNeed, PatternSet>>;
  readonly #databases: () => number;
  readonly #only: ReadonlySet<number> | null;

  /** With `only`, the patterns apply in no other databases than these. */
  constructor(
    patterns: ReadonlyMap<string, PatternRight>,
    databases: () => number,
    only: ReadonlySet<number> | null = null,
  ) {
    const setOf = (need: KeyNeed): PatternSet =>
      new PatternSet(
        [...patterns].flatMap(([pattern, right]) =>
          need === 'any' || right === need || right === 'both' ? pattern : [],
        ),
        patterns.get('*') === 'both',
      );
    this.isOneWay = [...patterns.values()].some((right) => right !== 'both');
    this.#sets = { any: setOf('any'), read: setOf('read'), write: setOf('write'), both: setOf('both') };
    this.#databases = databases;
    this.#only = only;
  }

  hasAny(need: KeyNeed): boolean {
    return this.#sets[need].bounds.length > 0;
  }

  /** `key` is a key of the store. */
  has(need: KeyNeed, key: string): boolean {
    const database = this.#databaseOf(key);
    return database !== null && this.#sets[need].has(key.slice(databasePrefix(database).length));
  }

  /** False for a range of several keys that only a glob covers. */
  hasRange(need: KeyNeed, start: string, end: string | null): boolean {
    if (end === `${start}\0`) return this.has(need, start);
    const prefix = this.#prefixAround({ start, end });
    if (prefix === null) return false;
    const last = end?.startsWith(prefix) === true ? end.slice(prefix.length) : null;
    return hasRange(this.#sets[need].ranges, start.slice(prefix.length), last);
  }

  /** The sorted, disjoint parts of a range in which keys can match. */
  partsOf(need: KeyNeed, range: KeyRange): KeyRange[] {
    const { bounds } = this.#sets[need];
    if (bounds.length === 0 || intersectionOf(range, REDIS_KEYS) === null) return [];
    const only = this.#prefixAround(range);
    const prefixes =
      only === null
        ? databasePrefixes(this.#databases())
            .filter(
              (prefix, database) =>
                this.#only?.has(database) !== false && intersectionOf(rangeOf(prefix), range) !== null,
            )
            .sort()
        : [only];
    const parts =
      prefixes.length * bounds.length > PARTS_MAX
        ? [{ start: prefixes[0] as string, end: prefixEnd(prefixes.at(-1) as string) }]
        : prefixes.flatMap((prefix) =>
            bounds.map(({ start, end }) => ({
              start: prefix + start,
              end: end === null ? prefixEnd(prefix) : prefix + end,
            })),
          );
    return partsWithin(parts, range);
  }

  /** Null for a key outside the databases in which the patterns apply. */
  #databaseOf(key: string): number | null {
    const database = databaseOf(key, this.#databases());
    return database === null || this.#only?.has(database) === false ? null : database;
  }

  /** The prefix of the database that contains the whole range, or null. */
  #prefixAround(range: KeyRange): string | null {
    const database = this.#databaseOf(range.start);
    const prefix = database === null ? null : databasePrefix(database);
    return prefix !== null && includesRange(rangeOf(prefix), range) ? prefix : null;
  }
}
