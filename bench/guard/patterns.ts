import { KEY_BYTES, keyText } from '../wires/wire.ts';
import { GuardCluster, type Conditions, type Counts, type Sabotage } from './guard-cluster.ts';

/** A fixed pattern of requests. */
export interface Pattern extends Conditions {
  /** A list is a cycle of Redis commands, and needs a depth of 1. */
  readonly work: 'write' | 'read' | readonly string[];
  readonly connections: number;
  readonly depth: number;
  /** The number of idle watches, each on its own prefix. */
  readonly watches?: number;
}

export const VALUE_BYTES = 256;
const KEYS = 1_000;
const value = 'v'.repeat(VALUE_BYTES);
const LF = 0x0a;

/** The size of one write's key and value. */
export const PAYLOAD_BYTES = KEY_BYTES + VALUE_BYTES;

function lineFeeds(bytes: Uint8Array): number {
  let count = 0;
  for (const byte of bytes) if (byte === LF) count++;
  return count;
}

/** Starts a cluster with some data and with clients that send the pattern's requests. */
export function startPattern(
  { work, connections, depth, watches = 0, ...conditions }: Pattern,
  sabotage?: Sabotage,
): GuardCluster {
  const cluster = new GuardCluster(sabotage, conditions);
  const keys = Array.from({ length: KEYS }, (_, key) => keyText(key));
  cluster.seed(keys, Buffer.from(value));
  for (let watch = 0; watch < watches; watch++) cluster.addWatch(`watched/${watch}/`);
  for (let client = 0; client < connections; client++) {
    const key = (number: number): string => keys[(client * 37 + number) % KEYS] ?? '';
    const set = (number: number): Buffer =>
      Buffer.from(`set ${key(number)} 0 ${VALUE_BYTES}\r\n${value}\r\n`);
    const get = (number: number): Buffer => Buffer.from(`get ${key(number)}\r\n`);
    // A reply has one line for a write and two for a read.
    if (work === 'write') cluster.addClient(depth, set, lineFeeds);
    else if (work === 'read') cluster.addClient(depth, get, (bytes) => lineFeeds(bytes) / 2);
    else cluster.addRedisClient((number) => work[number % work.length] ?? '');
  }
  // Warm up until sessions are open, windows are full and the first heartbeats are done.
  cluster.runFor(connections * depth * 4);
  return cluster;
}

/** Work per request. */
export interface Work {
  readonly entries: number;
  readonly leaderWrites: number;
  readonly leaderSyncs: number;
  readonly followerSyncs: number;
  /** Bytes written to the leader's log per byte of payload. */
  readonly leaderLogBytes: number;
  readonly messages: number;
  /** Bytes sent between servers per byte of payload. */
  readonly messageBytes: number;
  readonly replyWrites: number;
  readonly watchReads: number;
  readonly timers: number;
  readonly deferrals: number;
  readonly events: number;
  readonly latencyMs: number;
}

/** Runs `requests` requests of the pattern and returns the average work per request. */
export function workOf(pattern: Pattern, requests: number, sabotage?: Sabotage): Work {
  const cluster = startPattern(pattern, sabotage);
  const before = cluster.counts();
  const start = cluster.replies;
  cluster.runFor(requests);
  const after = cluster.counts();
  const done = cluster.replies - start;
  const each = (of: (counts: Counts) => number): number => (of(after) - of(before)) / done;
  return {
    entries: each(({ entries }) => entries),
    leaderWrites: each(({ leaderLog }) => leaderLog.writes),
    leaderSyncs: each(({ leaderLog }) => leaderLog.syncs),
    followerSyncs: each(({ followerLogs }) => followerLogs.syncs),
    leaderLogBytes: each(({ leaderLog }) => leaderLog.writtenBytes) / PAYLOAD_BYTES,
    messages: each(({ messages }) => messages),
    messageBytes: each(({ messageBytes }) => messageBytes) / PAYLOAD_BYTES,
    replyWrites: each(({ replyWrites }) => replyWrites),
    watchReads: each(({ watchReads }) => watchReads),
    timers: each(({ timers }) => timers),
    deferrals: each(({ deferrals }) => deferrals),
    events: each(({ events }) => events),
    latencyMs: each(({ waitedMs }) => waitedMs),
  };
}
