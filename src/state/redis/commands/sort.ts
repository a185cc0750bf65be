/** SORT, which orders a list, set or sorted set by its elements or by other keys. */
import { limits } from '../../../base/limits.ts';
import { fail, integer, option, syntaxError, type Args } from '../arguments.ts';
import { KEY, read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { parseDouble } from '../../../api/redis/numbers.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { COST, costOfBytes, costOfSorting } from '../work.ts';
import { hashAt } from './hashes.ts';
import { listAt, valuesOf } from './lists.ts';
import { membersOf, setAt } from './sets.ts';
import { sortedSetAt } from './sorted-sets.ts';
import { stringOrNull } from './strings.ts';

export const sortCommands: readonly Command[] = [
  write('sort', -2, { ...KEY, find: destinationOf, destination: 1 }, (db, args) => sort(db, args, true)),
  read('sort_ro', -2, KEY, (db, args) => sort(db, args, false)),
];

function destinationOf(args: readonly string[]): string[] {
  let found: string[] = [];
  for (let at = 2; at + 1 < args.length; at++) {
    const name = option(args[at]);
    if (name === 'store') found = [args[at + 1] as string];
    at += name === 'limit' ? 2 : Number(name === 'store' || name === 'by' || name === 'get');
  }
  return found;
}

function optionsOf(args: Args, mayStore: boolean) {
  const options = { isDescending: false, isAlpha: false, offset: 0, limit: -1, isUnsorted: false };
  const patterns = { by: null as string | null, store: null as string | null, get: [] as string[] };
  for (let at = 2; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'asc' || name === 'desc') options.isDescending = name === 'desc';
    else if (name === 'alpha') options.isAlpha = true;
    else if (name === 'limit' && at + 2 < args.length)
      [options.offset, options.limit] = [integer(args[++at]), integer(args[++at])];
    else if (name === 'get') patterns.get.push(args[++at] ?? syntaxError());
    else if (name === 'by' || (name === 'store' && mayStore)) patterns[name] = args[++at] ?? syntaxError();
    else syntaxError();
    options.isUnsorted ||= patterns.by?.includes('*') === false;
  }
  return { ...options, ...patterns };
}

/** Replaces the first `*` of a pattern with the element, and reads that string or, after `->`, that field of a hash. */
function lookUp(db: Database, pattern: string, element: string): string | null {
  db.work.charge(costOfBytes(pattern.length + Math.min(element.length, limits.keyBytesCeiling)));
  const star = pattern.indexOf('*');
  if (star < 0) return pattern === '#' ? element : null;
  const arrow = pattern.indexOf('->', star);
  const field = arrow < 0 ? '' : pattern.slice(arrow + 2);
  const key = pattern.slice(0, star) + element + pattern.slice(star + 1, field === '' ? undefined : arrow);
  // An element can be longer than any key.
  if (db.prefix.length + key.length > limits.keyBytesCeiling) return null;
  if (field === '') return stringOrNull(db, key);
  return db.typeOf(key) === 'hash' ? (hashAt(db, key).get(field) ?? null) : null;
}

function elementsOf(db: Database, key: string): string[] {
  const type = db.typeOf(key);
  if (type === 'set') return membersOf(setAt(db, key));
  if (type !== 'zset') return valuesOf(listAt(db, key), 0, listAt(db, key).count);
  const sorted = sortedSetAt(db, key);
  return sorted.range(0, sorted.size).map(([member]) => member);
}

const compare = <T extends number | string>(a: T, b: T): number => (a < b ? -1 : Number(a > b));

function ordered(db: Database, elements: string[], by: string | null, isAlpha: boolean): string[] {
  const weighted = elements.map((element) => {
    const text = by === null ? element : lookUp(db, by, element);
    if (isAlpha) return { element, score: text === null ? 0 : 1, text: text ?? '' };
    db.work.charge(costOfBytes(text?.length ?? 0));
    const score = text === null || text === '' ? 0 : parseDouble(text.replace(/^[ \t-\r]+/, ''));
    return {
      element,
      score: score ?? fail("One or more scores can't be converted into double"),
      text: element,
    };
  });
  const bytes = weighted.reduce((sum, { text }) => sum + text.length, 0);
  db.work.charge(costOfSorting(weighted.length, bytes));
  weighted.sort((a, b) => compare(a.score, b.score) || compare(a.text, b.text));
  return weighted.map(({ element }) => element);
}

function sort(db: Database, args: Args, mayStore: boolean): Reply {
  const { isDescending, isAlpha, isUnsorted, offset, limit, by, store, get } = optionsOf(args, mayStore);
  const isSet = db.typeOf(args[1]) === 'set';
  // A set has no order of its own, so Redis sorts it for a result that is stored or that a script sees.
  const needsOrder = store !== null || db.isInScript;
  let elements = elementsOf(db, args[1]);
  if (!isUnsorted) elements = ordered(db, elements, by, isAlpha);
  else if (isSet && needsOrder) elements = ordered(db, elements, null, true);
  if (isDescending && (!isUnsorted || !isSet || needsOrder)) elements.reverse();
  const from = Math.max(offset, 0);
  const page = elements.slice(from, limit < 0 ? undefined : from + limit);
  db.work.charge(COST.element * page.length * get.length);
  const values =
    get.length === 0 ? page : page.flatMap((element) => get.map((pattern) => lookUp(db, pattern, element)));
  if (store === null) return values;
  const collection = db.newCollection('list');
  for (const value of values) {
    db.checkSize(value?.length ?? 0);
    collection.trees[0].insertAt(collection.length, '', value ?? '');
  }
  return db.store(store, collection, 'sortstore');
}
