/** The subscriber's side of publish/subscribe. */
import type { KvraftError } from '../../../../common/errors.ts';
import { limits } from '../../../../common/limits.ts';
import { option } from '../../../../state/redis/arguments.ts';
import { rangeOf } from '../../../../api/transaction.ts';
import {
  CHANNEL,
  channelKey,
  PATTERN,
  SHARD_CHANNEL,
  type Message,
  type TopicKind,
} from '../../../../state/redis/pubsub.ts';
import { ALL_PERMISSIONS } from '../../../../state/access/permissions.ts';
import { copyText } from '../../../../api/redis/encoding.ts';
import { encodeReply, type Reply, type RespVersion } from '../../../../api/redis/reply.ts';
import { AUTHENTICATED, type AccessRequest, type ReadView } from '../../../service/kv-service.ts';
import { isFailoverTopic, isOpenChannel } from '../../../service/redis/subscriptions.ts';
import {
  NO_LOGIN,
  type ResultOrTask,
  type Handler,
  type Handlers,
  type RedisClient,
} from '../redis-client.ts';
import { admitsGuests } from '../sentinel/guests.ts';
import { unshared } from '../wire/resp-parser.ts';
import { Confirmations, error, matching, push } from '../wire/resp-replies.ts';

const KINDS = [CHANNEL, PATTERN, SHARD_CHANNEL] as const;

/** The letter that precedes `subscribe`, `unsubscribe` and `message`. */
const prefixOf = (kind: TopicKind): string => (kind === CHANNEL ? '' : kind);

/** The subscribers of a message share its encodings, by protocol version and pattern. */
const encodings = new WeakMap<Message, Map<string, Buffer>>();

export function encodeMessage(resp: RespVersion, message: Message, pattern: string | null): Buffer {
  const known = encodings.get(message) ?? new Map<string, Buffer>();
  const form = pattern === null ? String(resp) : `${resp} ${pattern}`;
  let bytes = known.get(form);
  if (bytes === undefined) {
    const head = pattern === null ? [`${prefixOf(message.kind)}message`] : ['pmessage', pattern];
    bytes = Buffer.from(encodeReply(push([...head, message.channel, message.payload]), resp), 'latin1');
    encodings.set(message, known.set(form, bytes));
  }
  return bytes;
}

function confirmation(client: RedisClient, verb: string, kind: TopicKind, name: string | null): string {
  const count = kind === SHARD_CHANNEL ? client.topicCount(kind) : client.topicCount(CHANNEL, PATTERN);
  return encodeReply(push([prefixOf(kind) + verb, name, count]), client.resp);
}

/** A pattern delivers only the channels that the user can read. */
function accessOf({ principal }: RedisClient, kind: TopicKind, names: readonly string[]): AccessRequest {
  if (kind === PATTERN)
    return {
      type: 'range',
      range: rangeOf(channelKey('')),
      isPartial: true,
      right: 'read',
      action: 'subscribe',
      redis: { patterns: names },
    };
  const permissions = principal.enforcedPermissions ?? ALL_PERMISSIONS;
  const channels = names.filter((name) => !isOpenChannel(permissions, kind, name));
  return channels.length === 0
    ? AUTHENTICATED
    : { type: 'keys', keys: channels.map(channelKey), action: 'subscribe', redis: {} };
}

function subscribe(client: RedisClient, kind: TopicKind, names: readonly string[]): ResultOrTask {
  const { principal, setup } = client;
  const bytesMax = kind === PATTERN ? limits.redisPatternBytesMax : limits.redisChannelBytesMax;
  if (names.some((name) => name.length > bytesMax))
    return error(`ERR a channel name or pattern exceeds the limit of ${bytesMax} bytes`);
  if (client.isGuest && kind !== SHARD_CHANNEL && admitsGuests(setup.cluster))
    return subscribeAsGuest(client, kind, names);
  client.isAuthorizing = true;
  return (done) =>
    setup.service.authorize(principal, accessOf(client, kind, names), client.deadlineMs, (denial) => {
      client.isAuthorizing = false;
      if (denial !== null || client.isGone) return done(denial);
      const { guests } = setup.monitor;
      const isNew = (name: string): boolean =>
        client.topics?.[kind].has(name) !== true || guests.has(client.connection, kind + name);
      const added = topicsOf(kind, names, isNew);
      let reply = '';
      const refusal = setup.service.redis.subscriptions.add(client.connection, added, (failure) => {
        if (failure !== null) client.isQuitting = true;
        done(failure ?? new Confirmations(reply));
      });
      if (refusal !== null) return done(refusal);
      guests.remove(client.connection, added);
      reply = confirmAdded(client, kind, names);
    });
}

function subscribeAsGuest(client: RedisClient, kind: TopicKind, names: readonly string[]): ResultOrTask {
  if (!names.every((name) => isFailoverTopic(kind + name))) return NO_LOGIN;
  if (client.isGone) return null;
  const added = topicsOf(kind, names, (name) => client.topics?.[kind].has(name) !== true);
  return (
    client.setup.monitor.guests.add(client.connection, added) ??
    new Confirmations(confirmAdded(client, kind, names))
  );
}

/** The topics are copies, because an argument keeps a part of the input in memory. */
const topicsOf = (kind: TopicKind, names: readonly string[], isNew: (name: string) => boolean): string[] =>
  [...new Set(names)].filter(isNew).map((name) => copyText(kind + name));

/** Records the subscriptions in the client, and returns their confirmations. */
function confirmAdded(client: RedisClient, kind: TopicKind, names: readonly string[]): string {
  client.topics ??= { [CHANNEL]: new Set(), [PATTERN]: new Set(), [SHARD_CHANNEL]: new Set() };
  let reply = '';
  for (const name of names) {
    client.topics[kind].add(unshared(name));
    reply += confirmation(client, 'subscribe', kind, name);
  }
  return reply;
}

function unsubscribe(client: RedisClient, kind: TopicKind, given: readonly string[]): ResultOrTask {
  const own = client.topics?.[kind];
  const names = given.length > 0 ? given : [...(own ?? [])];
  const ended: string[] = [];
  let reply = names.length === 0 ? confirmation(client, 'unsubscribe', kind, null) : '';
  for (const name of names) {
    if (own?.delete(name) === true) ended.push(kind + name);
    reply += confirmation(client, 'unsubscribe', kind, name);
  }
  const removed = client.setup.monitor.guests.remove(client.connection, ended);
  if (removed.length === 0) return new Confirmations(reply);
  // The subscriptions end even if the update of the counts fails.
  return (done) =>
    client.setup.service.redis.subscriptions.remove(client.connection, removed, () =>
      done(new Confirmations(reply)),
    );
}

/** Ends all subscriptions without a reply. Calls back at once if there are none. */
export function unsubscribeAll(client: RedisClient, done: (failure: KvraftError | null) => void): void {
  const ended = KINDS.flatMap((kind) => [...(client.topics?.[kind] ?? [])].map((name) => kind + name));
  const topics = client.setup.monitor.guests.remove(client.connection, ended);
  client.topics = null;
  if (topics.length === 0) done(null);
  else client.setup.service.redis.subscriptions.remove(client.connection, topics, done);
}

/** Answers a form of PUBSUB from the counts of all servers, including the subscriptions that this server has yet to confirm. */
const inspect =
  (reply: (view: ReadView, args: readonly string[], command: string) => Reply): Handler =>
  (client, args) =>
  (done) => {
    const read = client.read((view) => reply(view, args.slice(2), `pubsub|${option(args[1])}`));
    client.setup.service.redis.subscriptions.afterUpdates(() => client.principal.guard.run(read, done));
  };

const channels = (kind: TopicKind): Handler =>
  inspect((view, [pattern = '*', ...more], command) =>
    more.length > 0
      ? error("ERR unknown subcommand or wrong number of arguments for 'channels'. Try PUBSUB HELP.")
      : matching(view.redisTopics(kind, command), [pattern]),
  );

const counts = (kind: TopicKind): Handler =>
  inspect((view, names, command) =>
    view.redisSubscribers(kind, names, command).flatMap((count, at) => [names[at] ?? '', count]),
  );

export const subscribeHandlers = {
  subscribe: (client, args) => subscribe(client, CHANNEL, args.slice(1)),
  unsubscribe: (client, args) => unsubscribe(client, CHANNEL, args.slice(1)),
  psubscribe: (client, args) => subscribe(client, PATTERN, args.slice(1)),
  punsubscribe: (client, args) => unsubscribe(client, PATTERN, args.slice(1)),
  ssubscribe: (client, args) => subscribe(client, SHARD_CHANNEL, args.slice(1)),
  sunsubscribe: (client, args) => unsubscribe(client, SHARD_CHANNEL, args.slice(1)),
  'pubsub|channels': channels(CHANNEL),
  'pubsub|shardchannels': channels(SHARD_CHANNEL),
  'pubsub|numsub': counts(CHANNEL),
  'pubsub|shardnumsub': counts(SHARD_CHANNEL),
  'pubsub|numpat': inspect((view, _args, command) => view.redisTopics(PATTERN, command).length),
} satisfies Handlers;
