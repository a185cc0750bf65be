/**
 * A sequential specification of the Redis commands that simulated clients send, written from the Redis documentation. It shares no
 * code with the state machine. Each key always has the same type, and replies are those of RESP2.
 */
import type { Args, Reply } from './resp-client.ts';

/** A list has empty values, and so has a set. A stream's first entry holds the position of its consumer group. */
type Entry = readonly [name: string, value: string];
type Entries = readonly Entry[];

/** A command that changes a key replaces its entries. A missing key is not listed. */
export type Keys = Record<string, Entries>;

type Run = (keys: Keys, key: string, ...args: string[]) => Reply;

const NONE: Entries = [];
const NO_GROUP = '';

const get = (keys: Keys, key: string): Entries => keys[key] ?? NONE;

function put(keys: Keys, key: string, entries: Entries): number {
  if (entries.length === 0) delete keys[key];
  else keys[key] = entries;
  return entries.length;
}

const names = (entries: Entries): string[] => entries.map(([name]) => name);
const named = (list: Args): Entries => list.map((name) => [name, '']);
const pairs = (args: Args): Entries => args.flatMap((arg, at) => (at % 2 ? [] : [[arg, args[at + 1] ?? '']]));
const byName = ([a]: Entry, [b]: Entry): number => (a < b ? -1 : 1);
const byScore = (a: Entry, b: Entry): number => Number(a[1]) - Number(b[1]) || byName(a, b);

const length: Run = (keys, key) => get(keys, key).length;
const valueOf = (keys: Keys, key: string, field: string): string | null =>
  get(keys, key).find(([name]) => name === field)?.[1] ?? null;

/** The entries between two inclusive indexes, which count from the end if they are negative. */
function range(entries: Entries, start: string, stop: string): Entries {
  const index = (text: string): number => Number(text) + (Number(text) < 0 ? entries.length : 0);
  return entries.slice(Math.max(0, index(start)), Math.max(0, index(stop) + 1));
}

/** Adds or replaces entries, and returns the number of new names. */
function merge(keys: Keys, key: string, added: Entries, order = byName, alwaysWrites = false): number {
  const old = get(keys, key);
  const merged = new Map(old);
  let writes = alwaysWrites;
  for (const [name, value] of added) {
    writes ||= merged.get(name) !== value;
    merged.set(name, value);
  }
  if (writes) put(keys, key, [...merged].sort(order));
  return merged.size - old.length;
}

function remove(keys: Keys, key: string, ...removed: string[]): number {
  const old = get(keys, key);
  const kept = old.filter(([name]) => !removed.includes(name));
  return kept.length === old.length ? 0 : old.length - put(keys, key, kept);
}

/** Removes and returns entries from one end, outermost first. */
function take(keys: Keys, key: string, count: number, isLeft: boolean): Entries {
  const old = get(keys, key);
  put(keys, key, isLeft ? old.slice(count) : old.slice(0, -count));
  return isLeft ? old.slice(0, count) : old.slice(-count).reverse();
}

function pop(keys: Keys, key: string, count: string | undefined, isLeft: boolean): Reply {
  const taken = names(take(keys, key, Number(count ?? 1), isLeft));
  return count === undefined || taken.length === 0 ? (taken[0] ?? null) : taken;
}

const push = (keys: Keys, key: string, elements: Args, isLeft: boolean): number =>
  put(
    keys,
    key,
    isLeft ? [...named(elements.toReversed()), ...get(keys, key)] : [...get(keys, key), ...named(elements)],
  );

const move: Run = (keys, key, target, from, to) => {
  const taken = names(take(keys, key, 1, from === 'left'));
  if (taken.length > 0) push(keys, target, taken, to === 'left');
  return taken[0] ?? null;
};

/** A blocking command that times out has found its keys empty at some moment. Its last argument is the timeout. */
const popFirst =
  (isLeft: boolean, hasScore: boolean): Run =>
  (keys, ...args) => {
    const key = args.slice(0, -1).find((each) => each in keys);
    if (key === undefined) return null;
    const [[name, score]] = take(keys, key, 1, isLeft) as [Entry];
    return hasScore ? [key, name, score] : [key, name];
  };

const streamEntries = (entries: Entries): Reply[] => entries.map(([id, value]) => [id, ['field', value]]);

const COMMANDS: Readonly<Record<string, Run>> = {
  exists: (keys, ...all) => all.filter((key) => key in keys).length,
  del: (keys, key) => Number(key in keys) + put(keys, key, NONE),
  rename(keys, key, target) {
    if (!(key in keys)) return { error: 'ERR no such key' };
    put(keys, target, [...get(keys, key)]);
    put(keys, key, NONE);
    return '+OK';
  },

  get: (keys, key) => valueOf(keys, key, ''),
  incrby(keys, key, by) {
    const sum = Number(valueOf(keys, key, '')) + Number(by);
    put(keys, key, [['', String(sum)]]);
    return sum;
  },

  lpush: (keys, key, ...elements) => push(keys, key, elements, true),
  rpush: (keys, key, ...elements) => push(keys, key, elements, false),
  lpop: (keys, key, count) => pop(keys, key, count, true),
  rpop: (keys, key, count) => pop(keys, key, count, false),
  blpop: popFirst(true, false),
  brpop: popFirst(false, false),
  lmove: move,
  blmove: move,
  llen: length,
  lrange: (keys, key, start, stop) => names(range(get(keys, key), start, stop)),
  ltrim: (keys, key, start, stop) => (put(keys, key, range(get(keys, key), start, stop)), '+OK'),

  hset: (keys, key, ...args) => merge(keys, key, pairs(args), byName, true),
  hget: valueOf,
  hdel: remove,
  hlen: length,
  hgetall: (keys, key) => get(keys, key).flat(),

  sadd: (keys, key, ...members) => merge(keys, key, named(members)),
  srem: remove,
  smove: (keys, key, target, member) =>
    remove(keys, key, member) === 0 ? 0 : (merge(keys, target, named([member])), 1),
  sismember: (keys, key, member) => Number(valueOf(keys, key, member) !== null),
  scard: length,
  smembers: (keys, key) => names(get(keys, key)),

  zadd: (keys, key, ...args) =>
    merge(
      keys,
      key,
      pairs(args).map(([score, member]) => [member, score]),
      byScore,
    ),
  zrem: remove,
  zpopmin: (keys, key, count) => take(keys, key, Number(count), true).flat(),
  bzpopmin: popFirst(true, true),
  bzpopmax: popFirst(false, true),
  zscore: valueOf,
  zrank: (keys, key, member) =>
    valueOf(keys, key, member) === null ? null : names(get(keys, key)).indexOf(member),
  zcard: length,
  zrange: (keys, key, start, stop) => range(get(keys, key), start, stop).flat(),

  // XADD <key> 1-* field <value>
  xadd(keys, key, _id, _field, value) {
    const stream = keys[key] ?? [['group', NO_GROUP]];
    const id = `1-${stream.length - 1}`;
    put(keys, key, [...stream, [id, value]]);
    return id;
  },
  xlen: (keys, key) => Math.max(0, get(keys, key).length - 1),
  xrange: (keys, key) => streamEntries(get(keys, key).slice(1)),
  // XGROUP CREATE <key> group 0 MKSTREAM
  xgroup(keys, _create, key) {
    if ((valueOf(keys, key, 'group') ?? NO_GROUP) !== NO_GROUP) return { error: 'BUSYGROUP' };
    put(keys, key, [['group', '1'], ...get(keys, key).slice(1)]);
    return '+OK';
  },
  // XREADGROUP GROUP group <consumer> COUNT <count> [BLOCK <ms>] STREAMS <key> >
  xreadgroup(keys, _group, _name, _consumer, _count, count, ...rest) {
    const key = rest.at(-2) as string;
    const next = valueOf(keys, key, 'group') ?? NO_GROUP;
    if (next === NO_GROUP) return { error: 'NOGROUP' };
    const read = get(keys, key).slice(Number(next), Number(next) + Number(count));
    if (read.length === 0) return null;
    put(keys, key, [['group', String(Number(next) + read.length)], ...get(keys, key).slice(1)]);
    return [[key, streamEntries(read)]];
  },
};

/** Matches the part of an error that the model predicts. */
export const MODELLED_ERROR = /^(ERR no such key|BUSYGROUP|NOGROUP)/;

/** Changes `keys` and returns the reply. */
export const runCommand = (keys: Keys, [name = '', key = '', ...args]: Args): Reply =>
  (COMMANDS[name] as Run)(keys, key, ...args);

/** In a script, this argument stands for the previous reply. The script stops if that is not a string. */
export const PREVIOUS = '$previous';

/** Runs the commands in its arguments, each preceded by its length, and returns their replies. */
export const SCRIPT = `local replies, at = {}, 1
while at <= #ARGV do
  local args = {unpack(ARGV, at + 1, at + ARGV[at])}
  at = at + #args + 1
  for i, arg in ipairs(args) do
    if arg == '${PREVIOUS}' then
      if type(replies[#replies]) ~= 'string' then return replies end
      args[i] = replies[#replies]
    end
  end
  replies[#replies + 1] = redis.pcall(unpack(args))
end
return replies`;

/** Runs a MULTI block, or what `SCRIPT` does. */
export function runBlock(keys: Keys, commands: readonly Args[]): Reply {
  const replies: Reply[] = [];
  for (const args of commands) {
    const previous = replies.at(-1);
    if (args.includes(PREVIOUS) && typeof previous !== 'string') break;
    replies.push(
      runCommand(
        keys,
        args.map((arg) => (arg === PREVIOUS ? (previous as string) : arg)),
      ),
    );
  }
  return replies;
}

/** Sorts a reply whose order Redis does not specify, as the model does. */
export function inModelOrder([name]: Args, reply: Reply): Reply {
  if (!Array.isArray(reply)) return reply;
  if (name === 'smembers') return (reply as Args).toSorted();
  return name === 'hgetall'
    ? pairs(reply as Args)
        .toSorted(byName)
        .flat()
    : (reply as Reply);
}
