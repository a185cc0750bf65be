/** SORT, which orders a list, set or sorted set by its elements or by other keys. */
import { limits } from '../../../common/limits.ts';
import { supports } from '../../../common/releases.ts';
import { fail, integer, option, syntaxError, type Args } from '../arguments.ts';
import { appendAll } from '../collection.ts';
import { read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { keysAt, oneKey, type KeySearch, type KeySpec } from '../key-spec.ts';
import { parseDouble } from '../../../api/redis/numbers.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { partialSort } from '../partial-sort.ts';
import { compareItems, Sorter, type Item } from '../sorter.ts';
import { COST, costOfBytes } from '../work.ts';
import { hashAt } from './hashes.ts';
import { listAt } from './lists.ts';
import { isReplay, membersInRedisOrder, membersOf, setAt } from './sets.ts';
import { sortedSetAt } from './sorted-sets.ts';
import { collected, stringOrNull } from './strings.ts';

/** The elements of a list, set or sorted set. */
interface Elements {
  readonly size: number;
  /** Visits those from index `from` up to `to`. A large set has no order to reverse. */
  readonly scan: (from: number, to: number, isReverse: boolean, visit: (element: string) => void) => void;
}

/** What a SORT command has to do. */
interface SortPlan extends Elements {
  /** Returns what an element is sorted by. Null if the elements keep their order. */
  readonly weigh: ((element: string) => Omit<Item, 'value'>) | null;
  /** Whether different elements can have equal weights. Equal numbers are ordered by their elements instead. */
  readonly canTie: boolean;
  readonly isDescending: boolean;
  /** The positions in the sorted elements that the result covers. `to` can be infinite. */
  readonly from: number;
  readonly to: number;
  readonly get: readonly string[];
  readonly store: string | null;
}

/** The keys that the patterns of BY and GET name. */
const LOOKED_UP: KeySearch = { use: 'RO access', by: 'unknown' };
const SORT_RO_KEYS: KeySpec = { ...oneKey('RO access'), searches: [LOOKED_UP] };
const SORT_KEYS: KeySpec = {
  ...keysAt(1, 1, 'RO access', 'OW update'),
  find: destinationOf,
  searches: [LOOKED_UP, { use: 'OW update', by: 'unknown' }],
};

export const sortCommands: readonly Command[] = [
  write('sort', -2, 'slow @dangerous @list @set @sortedset', 'enforced', SORT_KEYS, (db, args) =>
    sort(db, args, true),
  ),
  read('sort_ro', -2, 'slow @dangerous @list @set @sortedset', SORT_RO_KEYS, (db, args) =>
    sort(db, args, false),
  ),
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

/** As in Redis, a user with key patterns can look up other keys only with the permission to read all of them. */
function checkLookup({ context: { permissions }, prefix }: Database, name: 'BY' | 'GET'): void {
  if (permissions?.hasKeyPatterns === true && !permissions.mayUseAll(prefix))
    fail(`${name} option of SORT denied due to insufficient ACL permissions.`);
}

function optionsOf(db: Database, args: Args, mayStore: boolean) {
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
    if (name === 'get') checkLookup(db, 'GET');
    else if (name === 'by' && patterns.by?.includes('*') === true) checkLookup(db, 'BY');
    options.isUnsorted ||= patterns.by?.includes('*') === false;
  }
  return { ...options, ...patterns };
}

/** Replaces the first `*` of a pattern with the element, and reads that string or, after `->`, that field of a hash. */
function lookUp(db: Database, pattern: string, element: string): string | null {
  const keyBytesMax = limits.keyBytesCeiling;
  db.work.charge(costOfBytes(pattern.length + Math.min(element.length, keyBytesMax)));
  const star = pattern.indexOf('*');
  if (star < 0) return pattern === '#' ? element : null;
  const arrow = pattern.indexOf('->', star);
  const field = arrow < 0 ? '' : pattern.slice(arrow + 2);
  const key = pattern.slice(0, star) + element + pattern.slice(star + 1, field === '' ? undefined : arrow);
  // An element can be longer than any key.
  if (db.prefix.length + key.length > keyBytesMax) return null;
  if (field === '') return stringOrNull(db, key);
  return db.typeOf(key) === 'hash' ? (hashAt(db, key).get(field) ?? null) : null;
}

function elementsOf(db: Database, key: string): Elements {
  const type = db.typeOf(key);
  if (type === 'zset') {
    const sorted = sortedSetAt(db, key);
    return { size: sorted.size, scan: (...range) => sorted.scan(...range) };
  }
  if (type !== 'set') {
    const list = listAt(db, key);
    return {
      size: list.count,
      scan: (from, to, isReverse, visit) => list.scan(from, to, isReverse, (_key, value) => visit(value)),
    };
  }
  const members = setAt(db, key);
  const replayed = isReplay(db) ? membersInRedisOrder(members) : null;
  return {
    size: members.size,
    scan(from, to, isReverse, visit) {
      if (members.isHashed && replayed === null) return members.scan(from, to, visit);
      const part = (replayed ?? membersOf(members, members.entries())).slice(from, to);
      for (const member of isReverse ? part.reverse() : part) visit(member);
    },
  };
}

const weighing =
  (db: Database, by: string | null, isAlpha: boolean): SortPlan['weigh'] =>
  (element) => {
    const text = by === null ? element : lookUp(db, by, element);
    if (isAlpha) return { score: text === null ? 0 : 1, text: text ?? '' };
    db.work.charge(costOfBytes(text?.length ?? 0));
    const score = text === null || text === '' ? 0 : parseDouble(text.replace(/^[ \t-\r]+/, ''));
    return { score: score ?? fail("One or more scores can't be converted into double"), text: element };
  };

function planOf(db: Database, args: Args, mayStore: boolean): SortPlan {
  const { isDescending, isAlpha, isUnsorted, offset, limit, by, store, get } = optionsOf(db, args, mayStore);
  const isSet = db.typeOf(args[1]) === 'set';
  // A set has no order of its own, so Redis sorts it for a result that is stored or that a script sees.
  const needsOrder = isSet && (store !== null || db.isInScript);
  const weigh = isUnsorted ? (needsOrder ? weighing(db, null, true) : null) : weighing(db, by, isAlpha);
  const { size, scan } = elementsOf(db, args[1]);
  const from = Math.max(offset, 0);
  return {
    size,
    scan,
    weigh,
    canTie: isAlpha && by !== null && !isUnsorted,
    isDescending: isDescending && (weigh !== null || !isSet),
    from,
    to: limit < 0 ? Infinity : from + limit,
    get,
    store,
  };
}

/** For each element, the number of distinct weights that come before its own. The weights themselves need not fit into memory. */
function ranksOf(
  db: Database,
  { size, scan, isDescending }: SortPlan,
  weigh: NonNullable<SortPlan['weigh']>,
): Uint32Array {
  // The ranks, and the order that `partialSort` computes from them.
  db.work.memory.use(2 * Uint32Array.BYTES_PER_ELEMENT * size);
  const sorter = new Sorter(db.newCollection('list'), isDescending);
  let index = 0;
  scan(0, size, false, (element) => sorter.add({ ...weigh(element), value: String(index++) }));
  const ranks = new Uint32Array(size);
  let rank = 0;
  let previous: Item | undefined;
  sorter.drain((item) => {
    if (previous !== undefined && compareItems(previous, item) !== 0) rank++;
    ranks[Number(item.value)] = rank;
    previous = item;
  });
  return ranks;
}

/** Visits the elements that the result covers, in order. */
function visitSorted(db: Database, plan: SortPlan, visit: (element: string) => void): void {
  const { size, scan, weigh, isDescending } = plan;
  const [from, to] = [Math.min(plan.from, size), Math.min(plan.to, size)];
  if (weigh === null)
    return isDescending ? scan(size - to, size - from, true, visit) : scan(from, to, false, visit);
  if (plan.canTie && to - from < size && isReplay(db)) {
    for (const index of partialSort(ranksOf(db, plan, weigh), from, to, db.work))
      scan(index, index + 1, false, visit);
    return;
  }
  const sorter = new Sorter(db.newCollection('list'), isDescending, to);
  // The sorter reverses equal items too, which Redis does not.
  scan(0, size, isDescending && supports(db.context.release, 'faithfulReplay'), (element) => {
    const { score, text } = weigh(element);
    // Most elements are sorted by their own text, which need not be kept twice.
    sorter.add({ score, text, value: text === element ? '' : `=${element}` });
  });
  let position = 0;
  sorter.drain(({ text, value }) => {
    if (position++ >= from) visit(value === '' ? text : value.slice(1));
  });
}

function sort(db: Database, args: Args, mayStore: boolean): Reply {
  const plan = planOf(db, args, mayStore);
  const { get, store } = plan;
  const visitValues = (visit: (value: string | null) => void): void =>
    visitSorted(db, plan, (element) => {
      db.work.charge(COST.element * get.length);
      if (get.length === 0) visit(element);
      for (const pattern of get) visit(lookUp(db, pattern, element));
    });
  if (store === null) {
    const values: (string | null)[] = [];
    visitValues((value) => void values.push(collected(db, value)));
    return values;
  }
  const collection = db.newCollection('list');
  appendAll(collection.trees[0], (add) =>
    visitValues((value) => {
      db.checkSize(value?.length ?? 0);
      add('', value ?? '');
    }),
  );
  return db.store(store, collection, 'sortstore');
}
