/** Commands that describe streams and their consumer groups. */
import { integer, option, syntaxError, type Args } from '../arguments.ts';
import { read, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { oneKey, subcommandKey } from '../key-spec.ts';
import { map, NULL_ARRAY, type Reply } from '../../../api/redis/reply.ts';
import { boundId, formatId, ID_MAX, ID_MIN } from '../stream-id.ts';
import { entryReply, type Group, type Stream } from '../stream.ts';
import { groupAt, namedGroup, subcommandSyntaxError } from './stream-groups.ts';
import { existingStream, nodeCount } from './streams.ts';

export const streamInfoCommands: readonly Command[] = [
  read('xpending', -3, 'slow random', oneKey('RO access'), (db, args) =>
    args.length === 3 ? pendingSummary(db, args) : pendingEntries(db, args),
  ),
  read('xinfo|stream', -3, 'slow', subcommandKey('RO access'), streamInfo),
  read('xinfo|groups', 3, 'slow', subcommandKey('RO access'), groupsInfo),
  read('xinfo|consumers', 4, 'slow random', subcommandKey('RO access'), consumersInfo),
];

type Fields = Readonly<Record<string, Reply>>;

/** A map with the fields of all parts. Merging the objects would take longer than the rest of a command. */
function fields(...parts: readonly Fields[]): Reply {
  const items: Reply[] = [];
  for (const part of parts) for (const name in part) items.push(name, part[name] as Reply);
  return map(items);
}

function pendingSummary(db: Database, [, key, name]: Args): Reply {
  const [stream, group] = groupAt(db, key, name);
  const [first] = stream.pending(group, undefined, ID_MIN, ID_MAX, 1);
  if (first === undefined) return [0, null, null, NULL_ARRAY];
  const counts = stream
    .consumers(group)
    .map((consumer) => [consumer.name, String(stream.pendingCount(group, consumer))])
    .filter(([, count]) => count !== '0');
  return [stream.pendingCount(group), formatId(first.id), formatId(stream.lastPendingId(group)), counts];
}

function pendingEntries(db: Database, args: Args): Reply {
  if (args.length < 6 || args.length > 9) syntaxError();
  const at = option(args[3]) === 'idle' ? 5 : 3;
  const idleMsMin = at === 5 ? integer(args[4]) : 0;
  const count = integer(args[at + 2]);
  const [first, last] = [boundId(args[at], 'start'), boundId(args[at + 1], 'end')];
  const [stream, group] = groupAt(db, args[1], args[2]);
  const name = args[at + 3];
  const consumer = name === undefined ? undefined : stream.consumer(group, name);
  if (name !== undefined && consumer === undefined) return [];
  return stream
    .pending(group, consumer, first, last, count, idleMsMin > 0 ? db.nowMs - idleMsMin : Infinity)
    .map(({ id, consumer, atMs, count }) => [formatId(id), consumer, Math.max(0, db.nowMs - atMs), count]);
}

function progressOf(stream: Stream, group: Group): Fields {
  const { lastId, entriesRead } = group;
  return {
    'last-delivered-id': formatId(lastId),
    'entries-read': entriesRead < 0 ? null : entriesRead,
    lag: stream.lagOf(group),
  };
}

function groupsInfo(db: Database, [, , key]: Args): Reply {
  const stream = existingStream(db, key);
  return stream
    .groups()
    .map((group) =>
      fields(
        { name: group.name, consumers: stream.consumerCount(group), pending: stream.pendingCount(group) },
        progressOf(stream, group),
      ),
    );
}

function consumersInfo(db: Database, args: Args): Reply {
  const stream = existingStream(db, args[2]);
  const group = namedGroup(stream, args);
  return stream.consumers(group).map((consumer) =>
    fields({
      name: consumer.name,
      pending: stream.pendingCount(group, consumer),
      idle: Math.max(0, db.nowMs - consumer.seenMs),
      inactive: consumer.activeMs < 0 ? -1 : Math.max(0, db.nowMs - consumer.activeMs),
    }),
  );
}

function streamInfo(db: Database, args: Args): Reply {
  const stream = existingStream(db, args[2]);
  const isFull = option(args[3]) === 'full';
  const hasCount = args.length === 6 && option(args[4]) === 'count';
  if (args.length > 3 && !(isFull && (args.length === 4 || hasCount))) subcommandSyntaxError(args);
  const given = hasCount ? integer(args[5]) : -1;
  const count = given < 0 ? 10 : given || Infinity;
  // Clients expect the fields about Redis's radix tree, whose keys are the nodes by which `~` trims.
  const common = {
    length: stream.length,
    'radix-tree-keys': nodeCount(stream),
    'radix-tree-nodes': 0,
    'last-generated-id': formatId(stream.lastId),
    'max-deleted-entry-id': formatId(stream.maxDeletedId),
    'entries-added': stream.entriesAdded,
    'recorded-first-entry-id': formatId(stream.idAt(0)),
  };
  const entries = (count: number, isReverse = false): Reply[] =>
    stream.range(ID_MIN, ID_MAX, count, isReverse).map(entryReply);
  if (isFull)
    return fields(common, {
      entries: entries(count),
      groups: stream.groups().map((group) => fullGroup(stream, group, count)),
    });
  const ends = { 'first-entry': entries(1)[0] ?? null, 'last-entry': entries(1, true)[0] ?? null };
  return fields(common, { groups: stream.groupCount }, ends);
}

function fullGroup(stream: Stream, group: Group, limit: number): Reply {
  return fields({ name: group.name }, progressOf(stream, group), {
    'pel-count': stream.pendingCount(group),
    pending: stream
      .pending(group, undefined, ID_MIN, ID_MAX, limit)
      .map(({ id, consumer, atMs, count }) => [formatId(id), consumer, atMs, count]),
    consumers: stream.consumers(group).map((consumer) =>
      fields({
        name: consumer.name,
        'seen-time': consumer.seenMs,
        'active-time': consumer.activeMs,
        'pel-count': stream.pendingCount(group, consumer),
        pending: stream
          .pending(group, consumer, ID_MIN, ID_MAX, limit)
          .map(({ id, atMs, count }) => [formatId(id), atMs, count]),
      }),
    ),
  });
}
