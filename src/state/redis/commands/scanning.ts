/** What several types have in common: cursors and random samples. */
import { fail, integer, option, signedCount, syntaxError, type Args } from '../arguments.ts';
import type { Database } from '../database.ts';
import type { Dictionary } from '../dictionary.ts';
import { matchesGlob } from '../../../base/glob.ts';
import { double, type Reply } from '../../../api/redis/reply.ts';
import { MEMORY } from '../request-memory.ts';
import { decodeScore } from '../scores.ts';
import { COST } from '../work.ts';

export interface ScanOptions {
  pattern: string;
  count: number;
  /** The TYPE option, which only SCAN has. */
  type: string | null;
  /** False with NOVALUES or NOSCORES. */
  hasValues: boolean;
}

/** `own` is the option that only this command has, if any. */
export function scanOptions(
  args: Args,
  from: number,
  own: 'type' | 'novalues' | 'noscores' | null,
): ScanOptions {
  const options: ScanOptions = { pattern: '*', count: 10, type: null, hasValues: true };
  for (let at = from; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'count') options.count = integer(args[++at]);
    else if (name === 'match') options.pattern = args[++at] ?? syntaxError();
    else if (name !== own) syntaxError();
    else if (name === 'type') options.type = option(args[++at] ?? syntaxError());
    else options.hasValues = false;
    if (options.count < 1) syntaxError();
  }
  return options;
}

export function matches(db: Database, pattern: string, text: string): boolean {
  if (pattern === '*') return true;
  db.work.charge(pattern.length);
  // As in Redis, only a lone `*` matches empty text.
  return text === '' ? pattern === '' : matchesGlob(pattern, text, (steps) => db.work.charge(steps));
}

/** A dictionary, or a view of one that hides expired fields. */
type Elements = Pick<Dictionary, 'collection' | 'size' | 'page' | 'collect' | 'collectAt'>;

/** HSCAN, SSCAN and ZSCAN. `items` returns the reply's items for the entries of a page. */
export function scanDictionary<D extends Elements>(
  db: Database,
  args: Args,
  open: (db: Database, key: string) => D,
  items: (entries: [string, string][], dictionary: D) => string[],
): Reply {
  const isValid = /^[+-]?\d+$|^$/.test(args[2]) && Math.abs(Number(args[2])) <= 2 ** 64;
  if (!isValid) fail('invalid cursor');
  const dictionary = open(db, args[1]);
  if (dictionary.size === 0) return ['0', []];
  const { type } = dictionary.collection;
  const own = type === 'set' ? null : type === 'hash' ? 'novalues' : 'noscores';
  const { pattern, count, hasValues } = scanOptions(args, 3, own);
  const { entries, cursor } = dictionary.page(Math.abs(Number(args[2])), count);
  const matching = entries.filter(([key]) => matches(db, pattern, key));
  const found = items(matching, dictionary);
  return [String(cursor), hasValues ? found : found.filter((_, at) => at % 2 === 0)];
}

/** Returns random entries: up to `count` distinct ones or, for a negative count, exactly that many with repetition. */
export function sample(
  db: Database,
  dictionary: Elements,
  count: number,
  withValues = false,
): [string, string][] {
  const parts = withValues ? 'both' : 'keys';
  const { size } = dictionary;
  if (size === 0 || count >= size) return dictionary.collect(parts);
  const wanted = Math.abs(count);
  db.work.charge(COST.element * wanted);
  db.work.memory.use(MEMORY.item * wanted);
  // A partial Fisher–Yates shuffle of the indexes, in which only the moved ones are stored.
  const moved = new Map<number, number>();
  return dictionary.collectAt(parts, wanted, (taken) => {
    const drawn = count < 0 ? db.random.below(size) : taken + db.random.below(size - taken);
    const index = moved.get(drawn) ?? drawn;
    if (count > 0) moved.set(drawn, moved.get(taken) ?? taken);
    return index;
  });
}

/** HRANDFIELD and ZRANDMEMBER. */
export function randomEntries(
  db: Database,
  args: Args,
  type: 'hash' | 'zset',
  open: (db: Database, key: string) => Elements,
): Reply {
  const keyword = type === 'hash' ? 'withvalues' : 'withscores';
  if (args.length === 2) return sample(db, open(db, args[1]), 1)[0]?.[0] ?? null;
  const count = signedCount(args[2]);
  const withValues = args.length > 3;
  if (args.length > 4 || (withValues && option(args[3]) !== keyword)) syntaxError();
  if (withValues && Math.abs(count) >= 2 ** 62) fail('value is out of range');
  const entries = sample(db, open(db, args[1]), count, withValues);
  if (!withValues) return entries.map(([key]) => key);
  return pairs(
    db,
    entries.map(([key, value]) => [key, type === 'hash' ? value : double(decodeScore(value))]),
  );
}

/** RESP3 nests pairs, and RESP2 flattens them. */
export const pairs = (db: Database, entries: readonly (readonly [Reply, Reply])[]): Reply =>
  db.resp === 3 ? entries : flatten(db, entries);

export function flatten<T>(db: Database, entries: readonly (readonly [T, T])[]): T[] {
  const items: T[] = [];
  entries.forEach(db.work.pulsing((entry) => items.push(entry[0], entry[1])));
  return items;
}
