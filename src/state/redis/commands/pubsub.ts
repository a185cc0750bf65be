/** The publisher's side of publish/subscribe, and the requests with which a server updates `PubSub`. */
import { limits } from '../../../common/limits.ts';
import { fail, type Args } from '../arguments.ts';
import { logged, type Command } from '../command.ts';
import type { Database } from '../database.ts';
import { channelsAt } from '../key-spec.ts';
import {
  CHANNEL,
  channelKey,
  normalizeEvents,
  SHARD_CHANNEL,
  whileAllowed,
  type Message,
  type PubSub,
} from '../pubsub.ts';
import type { Reply } from '../../../api/redis/reply.ts';
import { COST, costOfBytes, OVERHEAD_BYTES } from '../work.ts';

export const pubsubCommands: readonly Command[] = [
  logged('publish', 3, 'fast loading', channelsAt(1, 1), (db, args) => publish(db, CHANNEL, args)),
  logged('spublish', 3, 'fast loading', channelsAt(1, 1), (db, args) => publish(db, SHARD_CHANNEL, args)),
];

/** Throws unless the user has the permission. */
export function requireChannel(db: Database, right: 'read' | 'write', channel: string): void {
  const key = channelKey(channel);
  const isAllowed = db.context.permissions?.mayUse(right, key) !== false;
  db.accesses?.push({ right, key, isPrefix: false, isAllowed });
  if (!isAllowed) throw db.denial(`the '${channel}' channel`);
}

function publish(db: Database, kind: Message['kind'], [, channel, payload]: Args): Reply {
  const { state, stampMs } = db.context;
  const bytesMax = limits.redisChannelBytesMax;
  if (channel.length > bytesMax) fail(`a channel name exceeds the limit of ${bytesMax} bytes`);
  requireChannel(db, 'write', channel);
  db.work.charge(COST.key + 4 * costOfBytes(payload.length));
  db.work.hold(OVERHEAD_BYTES.key + payload.length);
  const message = { kind, channel, payload, key: null };
  db.afterCommit.push(() => state.pubsub.onMessage(message));
  const count = state.pubsub.subscribers(kind + channel, stampMs);
  return kind === CHANNEL ? count + patternSubscribers(db, channel) : count;
}

/**
 * The patterns of other clients must not make a publisher fail. Once the request has used up its allowance for them, it counts none,
 * because a partial count would depend on their order in memory. The message is delivered all the same.
 */
function patternSubscribers({ context: { state, stampMs }, work }: Database, channel: string): number {
  const count = (charge: (steps: number) => void): number =>
    state.pubsub.patternSubscribers(channel, stampMs, charge);
  return work.canMatch ? (whileAllowed((steps) => work.chargeMatching(steps), count) ?? 0) : 0;
}

/** The names of the server's own requests. `findCommand` refuses a name with `|`, so no client or script can send them. */
const COUNTS = 'pubsub|counts';
const EVENTS = 'pubsub|events';
const CURSORS = 'pubsub|cursors';

/** The arguments for `PubSub.update`. */
export const countsCommand = (
  server: number,
  isComplete: boolean,
  counts: readonly (readonly [topic: string, count: number])[],
): string[] => [COUNTS, String(server), isComplete ? 'all' : 'changes', ...counts.flat().map(String)];

export const eventsCommand = (events: string): string[] => [EVENTS, events];

export const isEventsCommand = ([name]: readonly string[]): boolean => name === EVENTS;

export const cursorsCommand = (fields: readonly string[]): string[] => [CURSORS, ...fields];

export const isServerCommand = (args: readonly string[] | undefined): args is readonly string[] =>
  args?.[0] === COUNTS || args?.[0] === EVENTS || args?.[0] === CURSORS;

/** Returns false if the request has changed nothing. */
export function runServerCommand(pubsub: PubSub, args: readonly string[], stampMs: number): boolean {
  const [name, first = '', mode] = args;
  if (name === CURSORS) {
    pubsub.onCursors(args.slice(1));
    return true;
  }
  if (name === EVENTS) {
    pubsub.setEvents(normalizeEvents(first) ?? '');
    return true;
  }
  const counts: [string, number][] = [];
  for (let at = 3; at + 1 < args.length; at += 2) counts.push([args[at] as string, Number(args[at + 1])]);
  const isValid = ([topic, count]: [string, number]): boolean =>
    topic !== '' &&
    topic.length <= 1 + limits.redisChannelBytesMax &&
    Number.isSafeInteger(count) &&
    count >= 0;
  return (
    /^\d{1,5}$/.test(first) && counts.every(isValid) && pubsub.update(first, mode === 'all', counts, stampMs)
  );
}
