/** The key specifications of COMMAND INFO: where the keys of a command are, and what it does with them. */
import { map, set, status, type Reply } from '../../../../api/redis/reply.ts';
import { useAt, type KeySearch, type KeySpec } from '../../../../state/redis/key-spec.ts';

const flagSet = (flags: string): Reply => set(flags.split(' ').map(status));

/** The flags of the key at this position among the keys of a command. */
export const keyFlags = (keys: KeySpec, args: readonly string[], position: number): Reply =>
  flagSet(keys.useWith?.(args) ?? useAt(keys, position));

const step = (type: string, fields: Readonly<Record<string, Reply>> = {}): Reply =>
  map(['type', type, 'spec', map(Object.entries(fields).flat())]);
const at = (index: number): Reply => step('index', { index });
const after = (keyword: string, startfrom: number): Reply => step('keyword', { keyword, startfrom });
const range = (lastkey: number, keystep = 1, limit = 0): Reply => step('range', { lastkey, keystep, limit });
const UNKNOWN = step('unknown');
const counted = (keystep: number): Reply => step('keynum', { keynumidx: 0, firstkey: 1, keystep });

const spec = (flags: string, begin: Reply, find: Reply): Reply =>
  map(['flags', flagSet(flags), 'begin_search', begin, 'find_keys', find]);

export function keySpecs({
  first,
  last,
  step,
  firstUse,
  othersUse,
  useWith,
  searches = [],
}: KeySpec): Reply[] {
  const from = (index: number, flags: string): Reply =>
    spec(
      useWith === undefined ? flags : `${flags} variable_flags`,
      at(index),
      range(last < 0 ? last : last - index, step),
    );
  const movable = searches.map(searchSpec);
  if (first === 0) return movable;
  if (first === last || firstUse === othersUse) return [from(first, firstUse), ...movable];
  return [spec(firstUse, at(first), range(0)), from(first + 1, othersUse), ...movable];
}

function searchSpec(search: KeySearch): Reply {
  if (search.by === 'count') return spec(search.use, at(search.at), counted(search.step));
  if (search.by === 'unknown') return spec(search.use, UNKNOWN, UNKNOWN);
  return spec(
    search.use,
    after(search.keyword, search.from),
    search.keys === 'one' ? range(0) : range(-1, 1, 2),
  );
}
