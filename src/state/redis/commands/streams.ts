/** Commands that add, read and remove the entries of streams. */
import { limits } from '../../../common/limits.ts';
import { arityError, atLeast, choice, fail, integer, option, syntaxError, type Args } from '../arguments.ts';
import { blocking, read, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { noKeys, oneKey, type KeySpec } from '../key-spec.ts';
import { map, NULL_ARRAY, OK, type Reply } from '../../../api/redis/reply.ts';
import {
  boundId,
  formatId,
  haveSameTime,
  ID_MAX,
  ID_MIN,
  idAtTime,
  nextId,
  strictId,
  type StreamId,
} from '../stream-id.ts';
import { entryReply, Stream, type Entry, type Group } from '../stream.ts';
import { flatten } from './scanning.ts';

/** Redis trims with `~` by whole nodes, which have these limits, and by at most a hundred full nodes at once. */
const NODE_ENTRIES_MAX = 100;
const NODE_BYTES_MAX = 4 * 1024;
const TRIMMED_MAX = 100 * NODE_ENTRIES_MAX;

/** The first half of the arguments after STREAMS, which is at index `from` or later. */
export const streamKeys = (from: number): KeySpec => ({
  ...noKeys('RO access'),
  searches: [{ use: 'RO access', by: 'keyword', keyword: 'STREAMS', from, keys: 'half' }],
  find(args) {
    let at = 1;
    while (at < args.length && option(args[at]) !== 'streams')
      at += OPTION_LENGTHS.get(option(args[at])) ?? 1;
    return args.slice(at + 1, at + 1 + Math.floor((args.length - at - 1) / 2));
  },
});

const OPTION_LENGTHS = new Map(Object.entries({ block: 2, count: 2, group: 3 }));

export const streamCommands: readonly Command[] = [
  write('xadd', -5, 'fast random', 'enforced', oneKey('RW update'), xadd),
  write('xtrim', -4, 'slow random', 'waived', oneKey('RW delete'), xtrim),
  write('xdel', -3, 'fast', 'waived', oneKey('RW delete'), xdel),
  write('xsetid', -3, 'fast', 'enforced', oneKey('RW update'), xsetid),
  read('xlen', 2, 'fast', oneKey('RO'), (db, [, key]) => streamAt(db, key).length),
  read('xrange', -4, 'slow', oneKey('RO access'), (db, args) => xrange(db, args, false)),
  read('xrevrange', -4, 'slow', oneKey('RO access'), (db, args) => xrange(db, args, true)),
  blocking('stream', read('xread', -4, 'slow', streamKeys(1), xread)),
  write('xdelex', -5, 'fast', 'waived', oneKey('RW delete'), xdelex),
];

export function streamAt(db: Database, key: string): Stream {
  const collection = db.collection(key, 'stream');
  return (collection.view ??= new Stream(collection)) as Stream;
}

export function existingStream(db: Database, key: string): Stream {
  return db.typeOf(key) === null ? fail('no such key') : streamAt(db, key);
}

/** Unlike with `atLeast`, the message is only for a negative number. */
function nonNegative(text: string | undefined, message: string): number {
  const value = integer(text);
  return value < 0 ? fail(message) : value;
}

/** What a deletion does about consumer groups: nothing, remove the entry from their pending ones, or spare it if one still needs it. */
const POLICIES = ['keepref', 'delref', 'acked'] as const;
type Policy = (typeof POLICIES)[number];

const isPolicy = (name: string): name is Policy => (POLICIES as readonly string[]).includes(name);

interface Trimming {
  policy: Policy | null;
  lengthMax: number | null;
  idMin: StreamId | null;
  isApproximate: boolean;
  limit: number | null;
  creates: boolean;
  /** The index of the first argument that is not an option. */
  end: number;
}

function trimmingOf(args: Args, isAdd: boolean): Trimming {
  const options: Trimming = {
    policy: null,
    lengthMax: null,
    idMin: null,
    isApproximate: false,
    limit: null,
    creates: true,
    end: 2,
  };
  let at = 2;
  for (; at < args.length; at++) {
    const name = option(args[at]);
    const left = args.length - 1 - at;
    if ((name === 'maxlen' || name === 'minid') && left > 0) {
      if ((options.lengthMax ?? options.idMin) !== null)
        fail('syntax error, MAXLEN and MINID options at the same time are not compatible');
      if (left > 1 && (args[at + 1] === '~' || args[at + 1] === '='))
        options.isApproximate = args[++at] === '~';
      if (name === 'minid') options.idMin = strictId(args[++at]);
      else options.lengthMax = nonNegative(args[++at], 'The MAXLEN argument must be >= 0.');
    } else if (name === 'limit' && left > 0)
      options.limit = nonNegative(args[++at], 'The LIMIT argument must be >= 0.');
    else if (isPolicy(name) && options.policy === null) options.policy = name;
    else if (!isAdd) syntaxError();
    else if (name === 'nomkstream') options.creates = false;
    else break;
  }
  if (isAdd && at < args.length && args[at] !== '*') givenId(args[at] as string);
  const hasStrategy = (options.lengthMax ?? options.idMin) !== null;
  if ((options.limit ?? 0) > 0 && !hasStrategy)
    fail('syntax error, LIMIT cannot be used without specifying a trimming strategy');
  if (!isAdd && !hasStrategy) fail('syntax error, XTRIM must be called with a trimming strategy');
  if (options.limit !== null && !options.isApproximate)
    fail('syntax error, LIMIT cannot be used without the special ~ option');
  options.end = at;
  return options;
}

/** The number of entries that have been removed from the first node, if all nodes were full and only the oldest entries were removed. */
const removedFromFirstNode = (stream: Stream): number =>
  (stream.entriesAdded - stream.length) % NODE_ENTRIES_MAX;

/** Estimates how many nodes Redis would use for the stream. */
export function nodeCount(stream: Stream): number {
  if (stream.length === 0) return 0;
  const byCount = (removedFromFirstNode(stream) + stream.length) / NODE_ENTRIES_MAX;
  return Math.min(stream.length, Math.ceil(Math.max(byCount, stream.entryBytes / NODE_BYTES_MAX)));
}

/**
 * The part of `count` that `~` leaves, because it does not fill a node. If the size of the entries limits Redis's nodes, their boundaries depend on its
 * encoding. Programs may rely on those boundaries being close to the threshold, so the excess is then also kept below a tenth.
 */
function untrimmed(stream: Stream, count: number, kept: number): number {
  const fitting = (NODE_BYTES_MAX * stream.length) / stream.entryBytes;
  if (fitting >= NODE_ENTRIES_MAX)
    return Math.min(count, (removedFromFirstNode(stream) + count) % NODE_ENTRIES_MAX);
  return count % Math.max(1, Math.floor(Math.min(fitting, kept / 10)));
}

function trim(
  db: Database,
  key: string,
  stream: Stream,
  { policy, lengthMax, idMin, isApproximate, limit }: Trimming,
): number {
  let count =
    idMin === null ? Math.max(0, stream.length - (lengthMax ?? Infinity)) : stream.countBelow(idMin);
  const below = idMin === null ? stream.length : count;
  if (isApproximate) {
    const kept = stream.length - count;
    count = Math.min(count, (limit ?? TRIMMED_MAX) || Infinity);
    if (count < stream.length && policy !== 'acked') count -= untrimmed(stream, count, kept);
  }
  if (policy === 'delref') stream.acknowledgeOldest(count);
  if (policy !== 'acked') stream.removeOldest(count);
  else if (count > 0) count = stream.removeAcknowledged(count, below);
  if (count > 0) db.changed(key, 'xtrim');
  return count;
}

/** An id whose sequence number is `*` has 0 in its place. */
const givenId = (text: string): StreamId => strictId(text.endsWith('-*') ? `${text.slice(0, -1)}0` : text);

function xadd(db: Database, args: Args): Reply {
  const options = trimmingOf(args, true);
  const text = args[options.end] ?? '*';
  const fields = args.slice(options.end + 1);
  if (fields.length < 2 || fields.length % 2 === 1) throw arityError('xadd');
  // An entry is one page, which a restore sends in one log entry.
  if (fields.reduce((bytes, { length }) => bytes + length, 0) > limits.valueBytesCeiling)
    fail('Elements are too large to be stored');
  let id = text === '*' ? idAtTime(db.nowMs) : givenId(text);
  if (id === ID_MIN && !text.endsWith('*')) fail('The ID specified in XADD must be greater than 0-0');
  const stream = streamAt(db, args[1]);
  if (!options.creates && db.typeOf(args[1]) === null) return null;
  const { lastId } = stream;
  if (lastId === ID_MAX) fail('The stream has exhausted the last possible ID, unable to add more items');
  if (id <= lastId) {
    const next = nextId(lastId);
    if (text === '*' || (text.endsWith('-*') && haveSameTime(id, next))) id = next;
  }
  if (id <= lastId) fail('The ID specified in XADD is equal or smaller than the target stream top item');
  stream.add(id, fields);
  db.changed(args[1], 'xadd');
  trim(db, args[1], stream, options);
  return formatId(id);
}

function xtrim(db: Database, args: Args): Reply {
  const options = trimmingOf(args, false);
  return trim(db, args[1], streamAt(db, args[1]), options);
}

function xdel(db: Database, [, key, ...ids]: Args): Reply {
  if (db.typeOf(key) === null) return 0;
  const stream = streamAt(db, key);
  const deleted = ids.map(strictId).filter((id) => stream.delete(id)).length;
  if (deleted > 0) db.changed(key, 'xdel');
  return deleted;
}

/** Parses the policy and the list of ids of XDELEX or XACKDEL, which start at index `from`. */
export function deletionOf(args: Args, from: number): { policy: Policy; ids: readonly string[] } {
  let policy: Policy | null = null;
  let ids: readonly string[] = [];
  for (let at = from; at < args.length; at++) {
    const name = option(args[at]);
    if (isPolicy(name) && policy === null) policy = name;
    else if (name !== 'ids') syntaxError();
    else {
      const count = atLeast(1, args[++at], 'Number of IDs must be a positive integer');
      if (at + count >= args.length) fail('The `numids` parameter must match the number of arguments');
      ids = args.slice(at + 1, (at += count) + 1);
    }
  }
  return ids.length === 0 ? fail('IDS option is required') : { policy: policy ?? 'keepref', ids };
}

/** The reply of XDELEX and XACKDEL for each id. */
export const OUTCOME = { missing: -1, deleted: 1, spared: 2 } as const;

/** Deletes an entry as the policy says, given the stream's `groups`, and returns an `OUTCOME`. */
export function deleteEntry(
  db: Database,
  key: string,
  groups: readonly Group[],
  policy: Policy,
  id: StreamId,
): number {
  const stream = streamAt(db, key);
  const needs = (group: Group): boolean => group.lastId < id || stream.delivery(group, id) !== undefined;
  if (policy === 'acked' && db.work.limited(() => groups.some(needs))) return OUTCOME.spared;
  if (policy === 'delref')
    db.work.limited(() => {
      for (const group of groups) if (stream.acknowledge(group, id)) db.touch(key);
    });
  return stream.delete(id) ? OUTCOME.deleted : OUTCOME.missing;
}

/** The groups that a policy concerns. */
export const groupsFor = (stream: Stream, policy: Policy): Group[] =>
  policy === 'keepref' ? [] : stream.groups();

function xdelex(db: Database, args: Args): Reply {
  const [, key] = args;
  const stream = streamAt(db, key);
  const { policy, ids } = deletionOf(args, 2);
  if (db.typeOf(key) === null) return ids.map(() => OUTCOME.missing);
  const groups = groupsFor(stream, policy);
  const outcomes = ids.map(strictId).map((id) => deleteEntry(db, key, groups, policy, id));
  if (outcomes.includes(OUTCOME.deleted)) db.changed(key, 'xdel');
  return outcomes;
}

function xsetid(db: Database, args: Args): Reply {
  const id = strictId(args[2]);
  let entriesAdded: number | null = null;
  let maxDeletedId = ID_MIN;
  for (let at = 3; at < args.length; at += 2) {
    const value = args[at + 1] ?? syntaxError();
    if (choice(args[at], 'entriesadded', 'maxdeletedid') === 0)
      entriesAdded = nonNegative(value, 'entries_added must be positive');
    else maxDeletedId = strictId(value);
    if (id < maxDeletedId)
      fail('The ID specified in XSETID is smaller than the provided max_deleted_entry_id');
  }
  const stream = existingStream(db, args[1]);
  if (id < stream.maxDeletedId)
    fail('The ID specified in XSETID is smaller than current max_deleted_entry_id');
  if (id < stream.idAt(stream.length - 1))
    fail('The ID specified in XSETID is smaller than the target stream top item');
  if ((entriesAdded ?? Infinity) < stream.length)
    fail('The entries_added specified in XSETID is smaller than the target stream length');
  stream.lastId = id;
  stream.entriesAdded = entriesAdded ?? stream.entriesAdded;
  if (maxDeletedId !== ID_MIN) stream.maxDeletedId = maxDeletedId;
  stream.save();
  db.changed(args[1], 'xsetid');
  return OK;
}

function xrange(db: Database, args: Args, isReverse: boolean): Reply {
  const first = boundId(args[isReverse ? 3 : 2], 'start');
  const last = boundId(args[isReverse ? 2 : 3], 'end');
  let count = Infinity;
  for (let at = 4; at < args.length; at += 2) {
    choice(args[at], 'count');
    count = integer(args[at + 1]);
  }
  const stream = streamAt(db, args[1]);
  if (count <= 0) return db.typeOf(args[1]) === null ? [] : NULL_ARRAY;
  return stream.range(first, last, count, isReverse).map(entryReply);
}

export interface ReadOptions {
  /** Null if the command does not block. */
  blockMs: number | null;
  count: number;
  group: readonly [group: string, consumer: string] | null;
  isAcknowledged: boolean;
  /** With CLAIM, the idle time from which pending entries are delivered again. */
  claimMs: number | null;
  keys: readonly string[];
  ids: readonly string[];
}

/** The arguments of XREAD or XREADGROUP. */
export function readOptionsOf(args: Args, hasGroup: boolean): ReadOptions {
  const options: ReadOptions = {
    blockMs: null,
    count: Infinity,
    group: null,
    isAcknowledged: false,
    claimMs: null,
    keys: [],
    ids: [],
  };
  for (let at = 1; options.keys.length === 0; at++) {
    const name = option(args[at]);
    const left = args.length - 1 - at;
    const isClaim = name === 'claim' && left > 0;
    if (name === 'block' && left > 0) {
      options.blockMs = integer(args[++at], 'timeout is not an integer or out of range');
      if (options.blockMs < 0) fail('timeout is negative');
      if (options.blockMs > 9.22e18) fail('timeout is out of range');
    } else if (name === 'count' && left > 0) options.count = Math.max(0, integer(args[++at])) || Infinity;
    else if (name === 'streams' && left > 0) {
      if (left % 2 === 1)
        fail(
          `Unbalanced '${option(args[0])}' list of streams: for each stream key an ID or '${hasGroup ? '>' : '$'}' must be specified.`,
        );
      options.keys = args.slice(at + 1, at + 1 + left / 2);
      options.ids = args.slice(at + 1 + left / 2);
    } else if (name !== 'noack' && (name !== 'group' || left < 2) && !isClaim) syntaxError();
    else if (!hasGroup)
      fail(`The ${name.toUpperCase()} option is only supported by XREADGROUP. You called XREAD instead.`);
    else if (name === 'noack') options.isAcknowledged = true;
    else if (isClaim) {
      options.claimMs = integer(args[++at], 'min-idle-time is not an integer or out of range');
      if (options.claimMs < 0) fail('min-idle-time must be a positive integer');
    } else options.group = [args[++at] as string, args[++at] as string];
  }
  return options;
}

export function readReply(
  db: Database,
  found: readonly (readonly [key: string, entries: readonly Entry[]])[],
): Reply {
  if (found.length === 0) return NULL_ARRAY;
  const items = found.map(([key, entries]): [Reply, Reply] => [key, entries.map(entryReply)]);
  return db.resp === 3 ? map(flatten(db, items)) : items;
}

function xread(db: Database, args: Args): Reply {
  const { blockMs, count, keys, ids } = readOptionsOf(args, false);
  const sources = keys.map((key, at) => {
    const stream = streamAt(db, key);
    if (ids[at] === '>')
      fail(
        'The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.',
      );
    const after = ids[at] === '$' || ids[at] === '+' ? stream.lastId : strictId(ids[at]);
    const first = ids[at] === '+' && stream.length > 0 ? stream.idAt(stream.length - 1) : nextId(after);
    return { key, stream, after, first };
  });
  const found = sources
    .map(({ key, stream, first }) => [key, stream.range(first, ID_MAX, count)] as const)
    .filter(([, entries]) => entries.length > 0);
  if (found.length > 0 || blockMs === null) return readReply(db, found);
  // `$` and `+` must keep the meanings that they have now.
  return db.block(keys, blockMs, [
    ...args.slice(0, -ids.length),
    ...sources.map(({ after }) => formatId(after)),
  ]);
}
