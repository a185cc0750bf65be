import type { Clock } from '../../../base/clock.ts';
import { isKeyOp, type Op } from '../../../api/ops.ts';
import { copyText } from '../../../api/redis/encoding.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import type { OpResult } from '../../../api/replies.ts';
import type { Subject, Subjects, Traces } from '../../../replication/replica/traces/traces.ts';
import { describeOp, keysOfOp, keysReadIn, scriptOf, summarize } from '../../../state/machine/describe.ts';
import { needsLog } from '../../../state/redis/command.ts';
import { isReadOnlyScript } from '../../../state/redis/commands/scripts.ts';
import type { StoredScript } from '../../../state/redis/state.ts';
import { rowOf } from '../../../state/redis/table.ts';
import { opBytes } from '../writes/calls.ts';
import { CommandFeed } from './command-feed.ts';
import { argumentsOf, asOp, endpoint, identityOf, keptKey, type Caller, type Executed } from './executed.ts';
import { LoadTotals, type LoadOrder, type LoadReport, type Sample } from './load.ts';
import { Monitors, type ReadFeeds } from './monitors.ts';
import { OperationTimes } from './operation-times.ts';
import { Samples } from './samples.ts';
import { SlowLog, type SlowLogAnswer, type SlowLogQuestion } from './slow-log.ts';

/** Requests from this duration or size are sampled separately, so that a rare one is not lost among many small ones. */
const HEAVY_MS = 1;
const HEAVY_BYTES = 64 * 1_024;
const SAMPLED_KEYS_MAX = 16;

type StoredScriptOf = (sha: string) => StoredScript | null;

/** How a server reaches all servers, including itself. Each method calls back later. */
export interface ActivityPeers {
  readonly readFeeds: ReadFeeds;
  askSlowLogs(question: SlowLogQuestion, done: (answers: readonly SlowLogAnswer[]) => void): void;
}

export interface LoadQuestion {
  readonly seconds: number;
  readonly sort: LoadOrder;
  readonly limit: number;
  /** Include only the requests of this user. */
  readonly user?: string | undefined;
}

/**
 * Observes every request that a client of this server has executed, whatever its protocol. It feeds `top`, the slow log, MONITOR and
 * the traces of slow requests. A request that none of them wants costs a few comparisons, and is not copied.
 */
export class Activity implements Subjects {
  readonly times: OperationTimes;
  readonly slowLog: SlowLog;
  readonly feed: CommandFeed;
  readonly monitors: Monitors;
  /** The number of requests, by protocol. */
  readonly counts = new Map<string, { reads: number; writes: number }>();
  /** The number of keys that clients have read, including reads that went through the log. */
  keysRead = 0;
  /** Reaches only this server, until it has joined a cluster. */
  peers: ActivityPeers;
  /** The duration of the slowest request since `begin`. */
  executionMs = 0;
  /** When the last read of any client ended. Directly after its own read, a caller can use this instead of the clock. */
  lastReadMs = 0;
  readonly #clock: Clock;
  readonly #storedScript: StoredScriptOf;
  readonly #traces: Pick<Traces, 'ran'> | undefined;
  readonly #light = new Samples<Sample>();
  readonly #heavy = new Samples<Sample>();
  /** The number of requests since `begin`, or -1 after `take`. The other fields describe the slowest. */
  #collected = -1;
  #caller: Caller | null = null;
  #request: Executed = '';
  #key = '';

  constructor(
    clock: Clock,
    serverId: number,
    storedScript: StoredScriptOf,
    traces?: Pick<Traces, 'ran' | 'subjects'>,
  ) {
    this.#storedScript = storedScript;
    this.#clock = clock;
    this.#traces = traces;
    if (traces !== undefined) traces.subjects = this;
    this.times = new OperationTimes(clock);
    this.slowLog = new SlowLog(clock, serverId);
    this.feed = new CommandFeed(clock);
    this.monitors = new Monitors(clock, (cursors, done) => this.peers.readFeeds(cursors, done));
    this.peers = {
      askSlowLogs: (question, done) => clock.defer(() => done([this.slowLog.answer(question)])),
      readFeeds: (cursors, done) =>
        clock.defer(() =>
          done({
            responses: [{ server: serverId, answer: this.feed.read(cursors.get(serverId)) }],
            silent: [],
          }),
        ),
    };
  }

  /** Called before the callback of a read barrier or a proposal. Its trace is named after the slowest request that follows. */
  begin(): void {
    this.#collected = this.executionMs = 0;
  }

  get slowestAt(): number {
    return this.times.slowestAt;
  }

  take(isWanted: boolean): Subject | null {
    const caller = this.#caller;
    const subject =
      isWanted && caller !== null
        ? subjectOf(caller, this.#request, this.#key, this.executionMs, this.#collected)
        : null;
    this.#collected = -1;
    this.executionMs = 0;
    this.#caller = null;
    this.#request = this.#key = '';
    return subject;
  }

  /** Records a read that began at `beganMs` and has just ended. `key` is empty for a Redis request, which names its own. */
  read(
    caller: Caller,
    request: Executed,
    key: string,
    beganMs: number,
    keyCount: number,
    replyBytes: number,
  ): void {
    const nowMs = (this.lastReadMs = this.#clock.monotonicMs());
    const durationMs = nowMs - beganMs;
    this.#countsOf(caller).reads++;
    this.keysRead += keyCount;
    this.#record(caller, request, key, false, nowMs, durationMs, replyBytes);
    if (this.#collected >= 0) this.#collect(caller, request, key, durationMs);
    // A stale read has no barrier, and a long one can run in a later turn than its barrier.
    else if (durationMs >= HEAVY_MS) this.#traces?.ran(subjectOf(caller, request, key, durationMs, 1), nowMs);
  }

  /** Records the operations of one client in the batch that was just applied, in which they start at index `first`. */
  wrote(caller: Caller, ops: readonly Op[], results: readonly OpResult[], first: number): void {
    const { times } = this;
    const counts = this.#countsOf(caller);
    for (let at = 0; at < ops.length; at++) {
      const op = ops[at] as Op;
      const result = results[first + at];
      if (result === undefined || result.status === 'deferred') return;
      // A condition is part of the write of its key that follows it.
      if (op.op === 'check' && keyOf(ops[at + 1]) === op.key) continue;
      const durationMs = times.durationMs(first + at);
      const bytes = ('value' in op ? op.value.length : 0) + (result.value?.length ?? 0);
      // A Redis read goes through the log too, if it is pipelined with a write.
      const isWrite = op.op !== 'redis' || op.request === null || this.#mayWrite(op.request);
      if (isWrite) counts.writes++;
      else counts.reads++;
      this.keysRead += keysReadIn(op, result);
      this.#record(caller, op, '', isWrite, times.beganMs, durationMs, bytes);
      this.#collect(caller, op, '', durationMs);
    }
  }

  /** Records a command that a protocol answers without the store. It is not timed. */
  answered(caller: Caller, command: string): void {
    this.#countsOf(caller).reads++;
    this.#record(caller, command, '', false, this.#clock.monotonicMs(), 0, 0);
  }

  /** `databases` is the number of Redis databases whose prefixes are reserved. */
  load({ seconds, sort, limit, user }: LoadQuestion, databases: number): LoadReport {
    const totals = new LoadTotals();
    for (const samples of [this.#light, this.#heavy]) {
      samples.forEach(this.#clock.monotonicMs() - seconds * 1_000, (sample, weight) => {
        if (user === undefined || sample.client.user === user)
          totals.addSample(sample, weight / seconds, databases);
      });
    }
    return totals.report(sort, limit);
  }

  #mayWrite({ commands }: RedisRequest): boolean {
    for (const args of commands) {
      const row = rowOf(args);
      if (row === undefined) return true;
      if (needsLog(row, args) && !isReadOnlyScript(row, args, this.#storedScript)) return true;
    }
    return false;
  }

  #countsOf({ protocol }: Caller): { reads: number; writes: number } {
    let counts = this.counts.get(protocol);
    if (counts === undefined) this.counts.set(protocol, (counts = { reads: 0, writes: 0 }));
    return counts;
  }

  /** `valueBytes` is the size of the reply, and of the value of a write to one key. */
  #record(
    caller: Caller,
    request: Executed,
    key: string,
    isWrite: boolean,
    nowMs: number,
    durationMs: number,
    valueBytes: number,
  ): void {
    const samples = durationMs >= HEAVY_MS || valueBytes >= HEAVY_BYTES ? this.#heavy : this.#light;
    if (samples.wants(nowMs)) samples.add(sampleOf(caller, request, key, isWrite, durationMs, valueBytes));
    if (durationMs >= this.slowLog.floorMs) this.slowLog.add(caller, request, key, isWrite, durationMs);
    // A Redis connection adds its commands itself, in the order in which they arrive.
    if (this.feed.isOn && caller.protocol !== 'redis') {
      const { protocol, peer } = caller;
      this.feed.add(0, `${protocol}:${endpoint(peer.address, peer.port)}`, argumentsOf(request, key));
    }
  }

  #collect(caller: Caller, request: Executed, key: string, durationMs: number): void {
    if (this.#collected++ > 0 && durationMs <= this.executionMs) return;
    this.executionMs = durationMs;
    this.#caller = caller;
    this.#request = request;
    this.#key = key;
  }
}

const keyOf = (op: Op | undefined): string | null => (op !== undefined && isKeyOp(op) ? op.key : null);

function sampleOf(
  caller: Caller,
  request: Executed,
  key: string,
  isWrite: boolean,
  durationMs: number,
  valueBytes: number,
): Sample {
  const client = identityOf(caller);
  if (typeof request === 'string') {
    const keys = key === '' ? [] : [keptKey(key)];
    const bytes = key.length + valueBytes;
    return { client, command: request, script: undefined, keys, isWrite, durationMs, bytes };
  }
  const op = asOp(request);
  const keys = new Set<string>();
  let named = 0;
  for (const each of keysOfOp(op)) {
    if (each !== '') keys.add(keptKey(each));
    if (++named === SAMPLED_KEYS_MAX) break;
  }
  const script = scriptOf(op);
  return {
    client,
    command: keptKey(describeOp(op).command),
    script: script && copyText(script),
    keys: [...keys],
    isWrite,
    durationMs,
    bytes: valueBytes + ('key' in op ? op.key.length : opBytes(op)),
  };
}

function subjectOf(
  caller: Caller,
  request: Executed,
  key: string,
  executionMs: number,
  count: number,
): Subject {
  const described =
    typeof request === 'string'
      ? { operation: request, ...(key !== '' && { key }) }
      : summarize(asOp(request));
  return {
    ...described,
    ...(described.key !== undefined && { key: copyText(described.key) }),
    ...(count > 1 && { operations: count }),
    executionMs,
    client: identityOf(caller),
  };
}
