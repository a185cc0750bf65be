import type { Clock } from '#dist/base/clock.js';
import { createPrng } from '#dist/base/prng.js';
import { limits } from '#dist/common/limits.js';
import { defaultKvOptions } from '#dist/state/options.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection } from '#dist/server/listeners/client-connection.js';
import { KvraftError } from '#dist/common/errors.js';
import { rangeOf } from '#dist/api/transaction.js';
import { readChanges } from '#dist/server/service/watch/pages.js';
import type { KvService } from '#dist/server/service/kv-service.js';
import { defaultInFlightBytesMax, defaultUnsentBytesMax } from '#dist/server/listeners/request-connection.js';
import { TextConnection, type TextConnectionSetup } from '#dist/server/protocols/text/text-connection.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';
import type { MachineWorld } from '#dist/verification/sim/machine.js';
import { SimNetwork } from '#dist/verification/sim/network.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import { SimServer, type ServerEvents } from '#dist/verification/sim/sim-server.js';
import { peerWireFormat } from '#dist/verification/sim/wire-format.js';
import { redisPortOf } from '#dist/verification/sim/redis/redis-port.js';
import type { Vfs } from '#dist/storage/wal/vfs.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { countingVfs, type LogWork } from './counting-vfs.ts';
import { GuardClient } from './guard-client.ts';

export type KeyChanged = (version: number, key: string) => void;

/** Regressions that tests inject to verify that the guard detects them. */
export interface Sabotage {
  /** Wraps the service that connections call. */
  readonly service?: (service: KvService) => KvService;
  /** Wraps a server's file system. */
  readonly vfs?: (vfs: Vfs) => Vfs;
  /** Wraps the state machine's notifications to watches. */
  readonly onKeyChange?: (notify: KeyChanged) => KeyChanged;
}

/** Latencies of a fast disk and a LAN. They are constant so that the counts are reproducible. */
const SYNC_MS = 0.3;
const WRITE_MS = 0.02;
const NETWORK_MS = 0.05;
/** The time from sending a reply until the client's next request arrives. */
const ROUND_TRIP_MS = 0.1;
const ELECTION_MS_MAX = 60_000;
const MIB = 2 ** 20;

/** What differs from a fast disk and clients that never pause. */
export interface Conditions {
  readonly syncMs?: number;
  /** The average of a client's random pauses between a reply and its next request. */
  readonly pauseMs?: number;
}

const worldOf = (syncMs: number): MachineWorld => ({
  clockDrift: 0,
  crashPointChance: 0,
  disk: { writeMsMin: WRITE_MS, writeMsMax: WRITE_MS, syncMsMin: syncMs, syncMsMax: syncMs },
  replica: defaultReplicaOptions,
  segmentBytes: 64 * MIB,
  // Never reached, because the cost of checkpoints is not measured here.
  checkpointBytes: 1_024 * MIB,
  sessionTtlMs: defaultKvOptions.sessionTtlMs,
  kvLimits: {},
  historyLimits: { bytesMax: limits.historyBytesMax, msMax: limits.historyMsMax },
});

const ignoreEvents: ServerEvents = {
  observe: () => undefined,
  started: () => undefined,
  ended: () => undefined,
  sent: () => undefined,
  advanced: () => undefined,
  fail(message, cause) {
    throw new Error(message, { cause });
  },
  log: () => undefined,
};

/** Cumulative counters. `GuardCluster.counts` returns a copy. */
export interface Counts {
  /** Log I/O of the leader, and of both followers combined. */
  readonly leaderLog: Readonly<LogWork>;
  readonly followerLogs: Readonly<LogWork>;
  readonly entries: number;
  /** Messages between servers, and their size without framing. */
  readonly messages: number;
  readonly messageBytes: number;
  /** Writes to clients' sockets. */
  readonly replyWrites: number;
  /** How many times the leader has read changes for a watch. */
  readonly watchReads: number;
  /** The timers that all servers have set, and the callbacks that they have deferred, most of which are turns of the replica. */
  readonly timers: number;
  readonly deferrals: number;
  /** The events of all servers and clients: requests, messages, completed writes and syncs, timers and deferred callbacks. */
  readonly events: number;
  /** The total time from the last request of a client until a reply. */
  readonly waitedMs: number;
}

/**
 * Three servers that run production code on a virtual clock, with constant disk and network latencies and
 * clients connected to the leader. The same requests cause exactly the same system calls on every machine.
 */
export class GuardCluster {
  readonly #scheduler = new Scheduler();
  readonly #network: SimNetwork;
  readonly #servers: readonly SimServer[];
  readonly #logs: readonly LogWork[];
  readonly #leader: SimServer;
  #watchReads = 0;
  readonly #scheduled = { timers: 0, deferrals: 0 };
  #waitedMs = 0;
  readonly #pauseMs: () => number;
  readonly #clientSetup: TextConnectionSetup;
  readonly #process: SimProcess;
  readonly #clients: GuardClient[] = [];

  constructor(sabotage: Sabotage = {}, { syncMs = SYNC_MS, pauseMs = 0 }: Conditions = {}) {
    const prng = createPrng(1);
    const pauses = createPrng(3);
    this.#pauseMs = () => -pauseMs * Math.log(1 - pauses.float());
    const faults = { delayMsMin: NETWORK_MS, delayMsMax: NETWORK_MS, loss: 0, repetition: 0 };
    this.#network = new SimNetwork(this.#scheduler, createPrng(2), peerWireFormat(), {
      ...faults,
      ...{ reordering: false, slowness: 0, slowMsMax: 0 },
    });
    const serverIds = [0, 1, 2];
    const shared = {
      serverIds,
      world: worldOf(syncMs),
      scheduler: this.#scheduler,
      network: this.#network,
      events: ignoreEvents,
    };
    this.#servers = serverIds.map((serverId) => {
      return new SimServer({ ...shared, serverId, prng: createPrng(prng.uint32()) });
    });
    this.#logs = this.#servers.map(({ disk }) => {
      const work = { writes: 0, writtenBytes: 0, syncs: 0 };
      const mount = disk.mount.bind(disk);
      disk.mount = () => {
        const vfs = countingVfs(mount(), 'data/log', work);
        return sabotage.vfs?.(vfs) ?? vfs;
      };
      return work;
    });
    for (const server of this.#servers) server.start();
    for (const { process } of this.#servers) if (process !== null) this.#countScheduling(process.clock);
    this.#leader = this.#elect();
    const { process, service, open } = this.#leader;
    if (process === null || service === null || open === null) throw new Error('the leader is not running');
    this.#process = process;
    if (sabotage.onKeyChange !== undefined)
      open.machine.onKeyChange = sabotage.onKeyChange(open.machine.onKeyChange);
    this.#clientSetup = {
      service: sabotage.service?.(service) ?? service,
      clock: process.clock,
      admission: new Admission({ clock: process.clock }),
      dialect: textDialects.kvraft,
      redirects: null,
      settings: requestSettings(),
      requestLimits: textRequestLimits,
      inFlightBytesMax: defaultInFlightBytesMax,
      unsentBytesMax: defaultUnsentBytesMax,
    };
  }

  #countScheduling(clock: Clock): void {
    const inner = { ...clock };
    const counts = this.#scheduled;
    clock.setTimer = (delayMs, callback) => {
      counts.timers++;
      return inner.setTimer(delayMs, callback);
    };
    for (const method of ['defer', 'nextTurn'] as const)
      clock[method] = (callback) => {
        counts.deferrals++;
        inner[method](callback);
      };
  }

  #elect(): SimServer {
    const leads = (): SimServer | undefined => this.#servers.find((server) => server.leads);
    const isSettled = (): boolean => {
      const leader = leads()?.open?.replica.status();
      const commits = this.#servers.map(({ open }) => open?.replica.status().commitIndex ?? 0);
      return leader !== undefined && commits.every((index) => index > 0 && index === leader.commitIndex);
    };
    if (!this.#scheduler.runUntil(isSettled, ELECTION_MS_MAX)) throw new Error('no leader was elected');
    const leader = leads();
    if (leader === undefined) throw new Error('the leader is gone');
    return leader;
  }

  /** Writes the initial keys, before clients connect. */
  seed(keys: readonly string[], value: Buffer): void {
    let isDone = false;
    const ops = keys.map((key) => ({ op: 'set', key, value, flags: 0, ttlMs: 0, when: 'always' }) as const);
    const { service } = this.#leader;
    service?.write(ops, Number.POSITIVE_INFINITY, ({ ok }) => (isDone = ok), service.self);
    this.#scheduler.runUntil(() => isDone, this.#scheduler.nowMs + ELECTION_MS_MAX);
    if (!isDone) throw new Error('the first keys were not written');
  }

  /** Adds a client that keeps `depth` requests in flight on one connection. */
  addClient(
    depth: number,
    request: (number: number) => Buffer,
    repliesIn: (bytes: Uint8Array) => number,
  ): void {
    const client = new GuardClient(depth, request, repliesIn, this.#later);
    const connection = new TextConnection(this.#clientSetup, client);
    this.#clientSetup.admission.join(connection);
    this.#start(client, connection);
  }

  /** Adds a Redis client that sends one inline command at a time. Its service cannot be sabotaged. */
  addRedisClient(command: (number: number) => string): void {
    const client = new GuardClient(
      1,
      (number) => Buffer.from(`${command(number)}\r\n`),
      () => 1,
      this.#later,
    );
    const accepted = redisPortOf(this.#leader, this.#clientSetup.settings.requestTimeoutMs).accept(client);
    if (accepted === null) throw new Error('the leader has refused a Redis client');
    this.#start(client, accepted.connection);
  }

  #start(client: GuardClient, connection: ClientConnection): void {
    let sinceMs = 0;
    client.onRequest = () => (sinceMs = this.#scheduler.nowMs);
    client.onReply = () => (this.#waitedMs += this.#scheduler.nowMs - sinceMs);
    client.start(connection);
    this.#clients.push(client);
  }

  readonly #later = (callback: () => void): unknown =>
    this.#process.after(ROUND_TRIP_MS + this.#pauseMs(), callback);

  /** Adds a watch on keys that never change. */
  addWatch(prefix: string): void {
    const { service } = this.#leader;
    const unexpected = (): never => {
      throw new Error('an idle watch got a page or an error');
    };
    const watch = service?.watch.open(
      { principal: service.self, ranges: [rangeOf(prefix)], from: 0, wantsProgress: true },
      {
        read: (cursor) => {
          this.#watchReads++;
          return readChanges(cursor, { changesMax: 1, bytesMax: 0 });
        },
        ...{ hasCapacity: () => true, blocked: unexpected, deliver: unexpected, fail: unexpected },
      },
    );
    if (watch instanceof KvraftError) throw watch;
  }

  /** Milliseconds from the completion of a write until a watcher on a follower is notified. */
  notificationDelayMs(): number {
    const service = this.#servers.find((server) => server !== this.#leader)?.service;
    if (service == null) throw new Error('no follower is running');
    let notifiedMs: number | null = null;
    service.watch.onNextChange(
      service.self,
      rangeOf('watched'),
      0,
      () => (notifiedMs = this.#scheduler.nowMs),
    );
    this.seed(['watched'], Buffer.of(1));
    const doneMs = this.#scheduler.nowMs;
    this.#scheduler.runUntil(() => notifiedMs !== null, doneMs + ELECTION_MS_MAX);
    return (notifiedMs ?? Infinity) - doneMs;
  }

  get replies(): number {
    return this.#clients.reduce((sum, client) => sum + client.replies, 0);
  }

  /** Advances time until the clients have received `replies` more replies. */
  runFor(replies: number): void {
    const end = this.replies + replies;
    const isDone = this.#scheduler.runUntil(() => this.replies >= end, this.#scheduler.nowMs + 60_000);
    if (!isDone) throw new Error('the requests did not complete');
  }

  /** Advances time and returns the scheduler events per second, for all servers combined. */
  eventsPerSecond(seconds: number): number {
    const { steps } = this.#scheduler;
    this.#scheduler.runFor(seconds * 1_000);
    return (this.#scheduler.steps - steps) / seconds;
  }

  counts(): Counts {
    const leader = this.#servers.indexOf(this.#leader);
    const sum = (logs: readonly LogWork[], key: keyof LogWork): number =>
      logs.reduce((total, log) => total + log[key], 0);
    const total = (logs: readonly LogWork[]): LogWork => ({
      writes: sum(logs, 'writes'),
      writtenBytes: sum(logs, 'writtenBytes'),
      syncs: sum(logs, 'syncs'),
    });
    return {
      leaderLog: total(this.#logs.filter((_, i) => i === leader)),
      followerLogs: total(this.#logs.filter((_, i) => i !== leader)),
      entries: this.#leader.open?.replica.status().commitIndex ?? 0,
      messages: this.#network.counts.sent,
      messageBytes: this.#network.counts.bytes,
      replyWrites: this.#clients.reduce((writes, client) => writes + client.writes, 0),
      watchReads: this.#watchReads,
      ...this.#scheduled,
      events: this.#scheduler.steps,
      waitedMs: this.#waitedMs,
    };
  }
}
