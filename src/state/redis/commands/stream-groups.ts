/** Commands that change the consumer groups of streams. */
import { CAPPED_ENTRIES_READ } from '../../../api/redis/import.ts';
import { supports } from '../../../common/releases.ts';
import { atLeast, choice, fail, integer, option, type Args } from '../arguments.ts';
import { blocking, write, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey, subcommandKey } from '../key-spec.ts';
import { OK, RedisError, type Reply } from '../../../api/redis/reply.ts';
import {
  boundId,
  formatId,
  ID_MAX,
  ID_MIN,
  looseId,
  nextId,
  parseId,
  strictId,
  type StreamId,
} from '../stream-id.ts';
import { entryReply, type Consumer, type Entry, type Group, type Stream } from '../stream.ts';
import {
  deleteEntry,
  deletionOf,
  groupsFor,
  OUTCOME,
  readOptionsOf,
  readReply,
  streamAt,
  streamKeys,
  type ReadOptions,
} from './streams.ts';

export const streamGroupCommands: readonly Command[] = [
  write('xgroup|create', -5, 'slow', 'enforced', subcommandKey('RW insert'), createGroup),
  write('xgroup|setid', -5, 'slow', 'waived', subcommandKey('RW update'), setGroupId),
  write('xgroup|destroy', 4, 'slow', 'waived', subcommandKey('RW delete'), destroyGroup),
  write('xgroup|createconsumer', 5, 'slow', 'enforced', subcommandKey('RW insert'), createConsumer),
  write('xgroup|delconsumer', 5, 'slow', 'waived', subcommandKey('RW delete'), deleteConsumer),
  blocking('stream', write('xreadgroup', -7, 'slow', 'waived', streamKeys(4), xreadgroup), groupNameOf),
  write('xack', -4, 'fast', 'waived', oneKey('RW update'), xack),
  write('xclaim', -6, 'fast random', 'waived', oneKey('RW update'), xclaim),
  write('xautoclaim', -6, 'fast random', 'waived', oneKey('RW delete'), xautoclaim),
  write('xackdel', -6, 'fast', 'waived', oneKey('RW update delete'), xackdel),
];

export function groupAt(db: Database, key: string, name: string, context = ''): [Stream, Group] {
  const stream = streamAt(db, key);
  const group = stream.group(name);
  if (group === undefined)
    throw new RedisError(`NOGROUP No such key '${key}' or consumer group '${name}'${context}`);
  return [stream, group];
}

export function namedGroup(stream: Stream, [, , key, name]: Args): Group {
  const group = stream.group(name);
  if (group === undefined)
    throw new RedisError(`NOGROUP No such consumer group '${name}' for key name '${key}'`);
  return group;
}

export const subcommandSyntaxError = ([container, name]: Args): never =>
  fail(`unknown subcommand or wrong number of arguments for '${name}'. Try ${container.toUpperCase()} HELP.`);

function streamOfGroups(db: Database, key: string): Stream {
  if (db.typeOf(key) !== null) return streamAt(db, key);
  return fail(
    'The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically.',
  );
}

interface GroupOptions {
  readonly creates: boolean;
  readonly entriesReadIn: (stream: Stream) => number;
}

function groupOptions(db: Database, args: Args, mayCreate: boolean): GroupOptions {
  const mayCap = db.isImport && supports(db.context.release, 'faithfulReplay');
  let [creates, entriesRead, isCapped] = [false, -1, false];
  for (let at = 5; at < args.length; at++) {
    const name = option(args[at]);
    if (name === 'mkstream' && mayCreate) {
      creates = true;
      continue;
    }
    isCapped = mayCap && name === CAPPED_ENTRIES_READ;
    if ((name !== 'entriesread' && !isCapped) || at + 1 === args.length) subcommandSyntaxError(args);
    entriesRead = integer(args[++at]);
    if (entriesRead < -1) fail('value for ENTRIESREAD must be positive or -1');
  }
  return {
    creates,
    entriesReadIn: ({ entriesAdded }) => (isCapped ? Math.min(entriesRead, entriesAdded) : entriesRead),
  };
}

function createGroup(db: Database, args: Args): Reply {
  const [, , key, name, id] = args;
  const { creates, entriesReadIn } = groupOptions(db, args, true);
  const stream = creates ? streamAt(db, key) : streamOfGroups(db, key);
  if (args.length > 8) subcommandSyntaxError(args);
  const lastId = id === '$' ? stream.lastId : strictId(id);
  if (stream.group(name) !== undefined) throw new RedisError('BUSYGROUP Consumer Group name already exists');
  stream.saveGroup({ name, number: stream.nextNumber(), lastId, entriesRead: entriesReadIn(stream) });
  db.changed(key, 'xgroup-create');
  return OK;
}

function setGroupId(db: Database, args: Args): Reply {
  const { entriesReadIn } = groupOptions(db, args, false);
  const stream = streamOfGroups(db, args[2]);
  const group = namedGroup(stream, args);
  if (args.length > 7) subcommandSyntaxError(args);
  stream.saveGroup({
    ...group,
    lastId: args[4] === '$' ? stream.lastId : looseId(args[4]),
    entriesRead: entriesReadIn(stream),
  });
  db.changed(args[2], 'xgroup-setid');
  return OK;
}

function destroyGroup(db: Database, [, , key, name]: Args): Reply {
  const stream = streamOfGroups(db, key);
  const group = stream.group(name);
  if (group === undefined) return 0;
  stream.deleteGroup(group);
  db.changed(key, 'xgroup-destroy');
  return 1;
}

/** Returns the consumer, which is created if needed. */
function consumerOf(db: Database, key: string, stream: Stream, group: Group, name: string): Consumer {
  const existing = stream.consumer(group, name);
  if (existing !== undefined) return existing;
  const consumer = { name, number: stream.nextNumber(), seenMs: db.nowMs, activeMs: -1 };
  stream.saveConsumer(group, consumer);
  db.changed(key, 'xgroup-createconsumer');
  return consumer;
}

/** Saves the group, and records that the consumer was seen and whether it got entries. */
function finish(
  db: Database,
  key: string,
  stream: Stream,
  group: Group,
  consumer: Consumer,
  isActive: boolean,
): void {
  stream.saveGroup(group);
  stream.saveConsumer(group, {
    ...consumer,
    seenMs: db.nowMs,
    activeMs: isActive ? db.nowMs : consumer.activeMs,
  });
  db.touch(key);
}

function createConsumer(db: Database, args: Args): Reply {
  const stream = streamOfGroups(db, args[2]);
  const group = namedGroup(stream, args);
  const isNew = stream.consumer(group, args[4]) === undefined;
  consumerOf(db, args[2], stream, group, args[4]);
  return Number(isNew);
}

function deleteConsumer(db: Database, args: Args): Reply {
  const stream = streamOfGroups(db, args[2]);
  const group = namedGroup(stream, args);
  const consumer = stream.consumer(group, args[4]);
  if (consumer === undefined) return 0;
  const pending = stream.pendingCount(group, consumer);
  stream.deleteConsumer(group, consumer);
  db.changed(args[2], 'xgroup-delconsumer');
  return pending;
}

/** The group of a valid XREADGROUP. Its options can come in any order, and the last one counts. */
function groupNameOf(args: readonly string[]): string {
  let group = '';
  for (
    let at = 1, word = '';
    at < args.length && word !== 'streams';
    at += word === 'group' ? 3 : word === 'noack' ? 1 : 2
  ) {
    word = option(args[at]);
    if (word === 'group') group = args[at + 1] ?? '';
  }
  return group;
}

function xreadgroup(db: Database, args: Args): Reply {
  const options = readOptionsOf(args, true);
  const { keys, ids, blockMs, count, claimMs } = options;
  const [groupName, consumerName] = options.group ?? fail('Missing GROUP option for XREADGROUP');
  const starts = keys.map((key, at) => {
    groupAt(db, key, groupName, ' in XREADGROUP with GROUP option');
    return ids[at] === '>' ? null : ids[at] === '$' ? fail(NO_LAST_ID) : strictId(ids[at]);
  });
  const found: [string, Entry[]][] = [];
  const idle: string[] = [];
  let claims = claimMs !== null;
  for (const [at, key] of keys.entries()) {
    const [stream, group] = groupAt(db, key, groupName);
    const consumer = consumerOf(db, key, stream, group, consumerName);
    const after = starts[at] ?? null;
    const isNew = after === null || after === ID_MAX;
    // As in Redis, reading the history of one stream cancels CLAIM for the later ones.
    claims &&= isNew;
    const entries = isNew
      ? (claims ? claimAndDeliver : deliverNew)(db, stream, group, consumer, options)
      : stream.pending(group, consumer, nextId(after), ID_MAX, count).map((delivery) => {
          const entry = stream.entry(delivery.id);
          if (entry.fields !== null) stream.deliver(group, consumer, entry.id, db.nowMs, delivery.count + 1);
          return entry;
        });
    if (isNew && entries.length === 0) idle.push(key);
    else {
      found.push([key, entries]);
      const hasClaimed = claims && stream.delivery(group, entries[0]?.id ?? ID_MIN) !== undefined;
      finish(db, key, stream, group, consumer, hasClaimed || (isNew && !options.isAcknowledged));
    }
  }
  const waits = found.length === 0 && blockMs !== null;
  for (const key of idle) {
    const [stream, group] = groupAt(db, key, groupName);
    const consumer = consumerOf(db, key, stream, group, consumerName);
    if (!waits || consumer.seenMs < db.nowMs - (db.nowMs % SEEN_PERIOD_MS))
      finish(db, key, stream, group, consumer, false);
  }
  if (!waits) return readReply(db, found);
  return db.block(
    keys,
    blockMs,
    undefined,
    claimMs === null ? undefined : claimDelayMs(db, keys, groupName, claimMs),
  );
}

/** Each attempt of a waiting consumer goes through the log, so the attempts of CLAIM are between these delays. */
const CLAIM_DELAY_MS = { min: 100, max: 60_000 } as const;

/** The time until an entry has been idle for `claimMs`, even if it has yet to be delivered. */
function claimDelayMs(db: Database, keys: readonly string[], groupName: string, claimMs: number): number {
  let sinceMs = db.nowMs;
  for (const key of keys) {
    const [stream, group] = groupAt(db, key, groupName);
    sinceMs = Math.min(sinceMs, db.work.limited(() => stream.idlest(group, 1))[0]?.atMs ?? Infinity);
  }
  return Math.max(CLAIM_DELAY_MS.min, Math.min(sinceMs + claimMs - db.nowMs, CLAIM_DELAY_MS.max));
}

/**
 * A consumer that has to wait is recorded as seen only once per period, because each change of the key wakes all waiting consumers.
 * They all have the same periods, so one wake-up updates them all.
 */
const SEEN_PERIOD_MS = 5_000;

const NO_LAST_ID =
  'The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages. The $ ID would just return an empty result set.';

function deliverNew(
  db: Database,
  stream: Stream,
  group: Group,
  consumer: Consumer,
  options: ReadOptions,
): Entry[] {
  const entries = stream.range(nextId(group.lastId), ID_MAX, options.count);
  for (const { id } of entries) {
    advance(stream, group, id);
    if (!options.isAcknowledged) stream.deliver(group, consumer, id, db.nowMs, 1);
  }
  return entries;
}

/** XREADGROUP CLAIM delivers the idle entries before new ones. NOACK applies only to the new ones. */
function claimAndDeliver(
  db: Database,
  stream: Stream,
  group: Group,
  consumer: Consumer,
  options: ReadOptions,
): Entry[] {
  const idle = db.work.limited(() => stream.idlest(group, options.count, db.nowMs - (options.claimMs ?? 0)));
  const claimed = idle.map(({ id, atMs, count }): Entry => {
    stream.deliver(group, consumer, id, db.nowMs, count + 1);
    return { id, fields: stream.entry(id).fields, history: [db.nowMs - atMs, count] };
  });
  const added = deliverNew(db, stream, group, consumer, { ...options, count: options.count - idle.length });
  return claimed.concat(added.map(({ id, fields }) => ({ id, fields, history: [0, 0] })));
}

/** Moves a group to its next entry. */
function advance(stream: Stream, group: Group, id: StreamId): void {
  // Entries before the first one may have been trimmed without being read.
  const isCounted =
    group.entriesRead >= 0 && group.lastId >= stream.idAt(0) && !stream.hasGapsFrom(group.lastId);
  group.entriesRead = isCounted ? group.entriesRead + 1 : stream.addedThrough(id);
  group.lastId = id;
}

function xack(db: Database, [, key, name, ...ids]: Args): Reply {
  const stream = streamAt(db, key);
  const group = stream.group(name);
  if (group === undefined) return 0;
  const acknowledged = ids.map(strictId).filter((id) => stream.acknowledge(group, id)).length;
  if (acknowledged > 0) db.touch(key);
  return acknowledged;
}

function xackdel(db: Database, args: Args): Reply {
  const [, key, name] = args;
  const stream = streamAt(db, key);
  const { policy, ids } = deletionOf(args, 3);
  const group = stream.group(name);
  if (group === undefined) return ids.map(() => OUTCOME.missing);
  const [groups, { length }] = [groupsFor(stream, policy), stream];
  const outcomes = ids.map(strictId).map((id) => {
    if (!stream.acknowledge(group, id)) return OUTCOME.missing;
    db.touch(key);
    return deleteEntry(db, key, groups, policy, id) === OUTCOME.spared ? OUTCOME.spared : OUTCOME.deleted;
  });
  if (stream.length < length) db.changed(key, 'xdel');
  return outcomes;
}

function xclaim(db: Database, args: Args): Reply {
  const [, key, name, consumerName] = args;
  const [stream, group] = groupAt(db, key, name);
  const idleMsMin = integer(args[4], 'Invalid min-idle-time argument for XCLAIM');
  const ids: StreamId[] = [];
  for (let id = parseId(args[5]); id !== null; id = parseId(args[5 + ids.length])) ids.push(id);
  const flags = new Set<string>();
  let [atMs, retries, lastId] = [-1, -1, ID_MIN];
  for (let at = 5 + ids.length; at < args.length; at++) {
    const name = option(args[at]);
    const number = (): number =>
      integer(args[++at], `Invalid ${name.toUpperCase()} option argument for XCLAIM`);
    const hasValue = at + 1 < args.length;
    if (name === 'force' || name === 'justid') flags.add(name);
    else if (name === 'idle' && hasValue) atMs = db.nowMs - number();
    else if (name === 'time' && hasValue) atMs = number();
    else if (name === 'retrycount' && hasValue) retries = number();
    else if (name === 'lastid' && hasValue) lastId = strictId(args[++at]);
    else fail(`Unrecognized XCLAIM option '${args[at]}'`);
  }
  // Redis replicates each entry of XREADGROUP as XCLAIM, and version 7.2 omits the count from which the lag is computed.
  // Such a delivery is always the first, unlike that of a client's own XCLAIM with LASTID.
  const isDelivery =
    db.isImport && lastId === ids[0] && (retries === 1 || !supports(db.context.release, 'faithfulReplay'));
  if (isDelivery && lastId > group.lastId) advance(stream, group, lastId);
  else if (lastId > group.lastId) group.lastId = lastId;
  const consumer = consumerOf(db, key, stream, group, consumerName);
  const claimed: Entry[] = [];
  for (const id of ids) {
    const entry = stream.entry(id, flags.has('justid'));
    if (entry.fields === null) {
      stream.acknowledge(group, id);
      continue;
    }
    const delivery = stream.delivery(group, id);
    if (delivery === undefined ? !flags.has('force') : idleMsMin > 0 && db.nowMs - delivery.atMs < idleMsMin)
      continue;
    const count = retries >= 0 ? retries : (delivery?.count ?? 1) + Number(!flags.has('justid'));
    stream.deliver(
      group,
      consumer,
      id,
      atMs < 0 || (atMs > db.nowMs && !db.isImport) ? db.nowMs : atMs,
      count,
    );
    claimed.push(entry);
  }
  finish(db, key, stream, group, consumer, claimed.length > 0);
  return claimedReply(claimed, flags.has('justid'));
}

const claimedReply = (entries: readonly Entry[], isIdOnly: boolean): Reply =>
  entries.map((entry) => (isIdOnly ? formatId(entry.id) : entryReply(entry)));

/** XAUTOCLAIM examines at most this many pending entries for each one that it may claim. */
const ATTEMPTS_PER_CLAIM = 10;

function xautoclaim(db: Database, args: Args): Reply {
  const [, key, name, consumerName] = args;
  const idleMsMin = integer(args[4], 'Invalid min-idle-time argument for XAUTOCLAIM');
  let next = boundId(args[5], 'start');
  let count = 100;
  let isIdOnly = false;
  for (let at = 6; at < args.length; at++) {
    if (choice(args[at], 'justid', 'count') === 0) isIdOnly = true;
    else count = atLeast(1, args[++at], 'COUNT must be > 0');
    if (count >= 2 ** 59) fail('COUNT must be > 0');
  }
  const [stream, group] = groupAt(db, key, name);
  const consumer = consumerOf(db, key, stream, group, consumerName);
  const claimed: Entry[] = [];
  const deleted: string[] = [];
  for (let attempts = count * ATTEMPTS_PER_CLAIM; ; attempts--) {
    const [delivery] = stream.pending(group, undefined, next, ID_MAX, 1);
    next = delivery?.id ?? ID_MIN;
    if (delivery === undefined || attempts === 0 || claimed.length + deleted.length === count) break;
    const entry = stream.entry(next, isIdOnly);
    next = nextId(next);
    if (entry.fields === null) {
      stream.acknowledge(group, entry.id);
      deleted.push(formatId(entry.id));
    } else if (idleMsMin <= 0 || db.nowMs - delivery.atMs >= idleMsMin) {
      stream.deliver(group, consumer, entry.id, db.nowMs, delivery.count + Number(!isIdOnly));
      claimed.push(entry);
    }
  }
  finish(db, key, stream, group, consumer, claimed.length > 0);
  return [formatId(next), claimedReply(claimed, isIdOnly), deleted];
}
