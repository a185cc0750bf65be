import { createPrng, type Prng } from '../../base/prng.ts';
import type { ClientCore } from '../../client/core.ts';
import { checkHistory, HistoryRecorder } from '../linearizability/index.ts';
import type { WriteOp } from '../../server/service/kv-service.ts';
import { announcementsOf } from './announcements.ts';
import { isAccessError } from './access/access-setting.ts';
import { TYPED_USER } from './access/named-clients.ts';
import { AtomicBatches } from './atomic-batches.ts';
import { SimFailure } from './failure.ts';
import type { PastLog } from './past-log.ts';
import type { SimProcess } from './process.ts';
import type { SimRpcServer, ClientCluster } from './rpc-server.ts';
import type { Scheduler } from './scheduler.ts';
import { TokenLog } from './token-log.ts';
import type { Transcript } from './transcript.ts';
import { appendBy, getBy, makeTypedClient } from './typed-client.ts';
import type { ConfirmedVersion } from './watch-log.ts';
import { WatchingClient } from './watching-client.ts';
import type { WorldOptions } from './world-options.ts';

const CHECK_STEPS_MAX = 5_000_000;
/** Long enough that no client stops looking for a server during a simulation. */
const CONNECT_MS_MAX = 10_000_000;
/** The key that all clients append to. It is also the prefix of each client's own key. */
const SHARED_KEY = 'typed';
const BATCH_KEY = `${SHARED_KEY}-batch`;
const RANGE_PAUSE_MS_MAX = 200;

/**
 * Production typed clients on simulated connections. Each concurrently appends unique tokens to two keys,
 * updates a third, shared key with atomic batches, and watches all these keys.
 */
export class TypedClients {
  readonly #cluster: ClientCluster;
  readonly #scheduler: Scheduler;
  readonly #world: WorldOptions;
  readonly #transcript: Transcript;
  readonly #past: PastLog;
  readonly #servers: readonly SimRpcServer[];
  readonly #recorder: HistoryRecorder;
  readonly #batches: AtomicBatches;
  readonly #tokens = new TokenLog();
  readonly #watching: WatchingClient[] = [];
  /** The versions of these keys that were reported to any client. */
  readonly #confirmed: ConfirmedVersion[] = [];
  #confirmedThrough = 0;
  #working = true;
  /** The number of calls in flight. */
  #pending = 0;
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };

  constructor(
    cluster: ClientCluster,
    servers: readonly SimRpcServer[],
    scheduler: Scheduler,
    world: WorldOptions,
    prng: Prng,
    transcript: Transcript,
    past: PastLog,
  ) {
    this.#past = past;
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#world = world;
    this.#transcript = transcript;
    this.#recorder = new HistoryRecorder(() => scheduler.nowMs, { model: 'append' });
    this.#batches = new AtomicBatches(BATCH_KEY, () => scheduler.nowMs, world.clockDrift);
    this.#servers = servers;
    for (let clientNumber = 1; clientNumber <= world.typedClients; clientNumber++) {
      const own = createPrng(prng.uint32());
      scheduler.schedule(own.float() * 100, () => this.#start(clientNumber, own));
    }
  }

  /** Stops the clients from starting new calls. */
  stop(): void {
    this.#working = false;
    for (const client of this.#watching) client.stop();
  }

  get isIdle(): boolean {
    return this.#pending === 0 && this.#watching.every((client) => client.hasSeen(this.#confirmedThrough));
  }

  /** Checks everything that the clients saw. Returns the violation, or null. */
  check(): string | null {
    let wrong = this.#checkTokens();
    for (const { log } of this.#watching)
      wrong ??= log.check(this.#confirmed, this.#tokens, [...announcementsOf(this.#world)]);
    if (wrong !== null) return wrong;
    for (const { verdict, keys, versionFaults } of [
      checkHistory(this.#recorder.history(), { stepsMax: CHECK_STEPS_MAX }),
      this.#batches.check(CHECK_STEPS_MAX),
    ]) {
      if (verdict === 'unknown') this.counts.undecided++;
      if (verdict !== 'illegal') continue;
      const illegal = keys.find((key) => key.verdict === 'illegal');
      const why = versionFaults[0]?.message ?? illegal?.blocked?.reason;
      return `the history of the typed clients is not linearizable: key ${illegal?.key}, ${why}`;
    }
    return null;
  }

  #checkTokens(): string | null {
    for (const key of this.#tokens.keys) {
      const record = this.#cluster.leader()?.open?.machine.get(key);
      const value = record === undefined ? '' : Buffer.from(record.value).toString('latin1');
      const wrong = this.#tokens.check(key, value);
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #start(clientNumber: number, prng: Prng): void {
    const { core, process } = makeTypedClient({
      id: -clientNumber,
      network: this.#cluster.network,
      scheduler: this.#scheduler,
      prng,
      skew: { rate: 1, wallOffsetMs: 0 },
      servers: this.#servers,
      connectTimeoutMs: CONNECT_MS_MAX,
      certificate: TYPED_USER,
    });
    core.start((error) => {
      if (error !== null) throw new SimFailure(`a typed client cannot connect: ${error.message}`);
    });
    // Each client has up to three calls in flight, one per lane.
    this.#next({
      core,
      process,
      prng,
      name: `t${clientNumber}.own`,
      key: `${SHARED_KEY}-${clientNumber}`,
      number: 0,
    });
    this.#next({ core, process, prng, name: `t${clientNumber}.all`, key: SHARED_KEY, number: 0 });
    this.#next({ core, process, prng, name: `t${clientNumber}.batch`, key: null, number: 0 });
    this.#watching.push(
      new WatchingClient({
        name: `t${clientNumber}.watch`,
        core,
        process,
        prng,
        transcript: this.#transcript,
        // Watch either all keys or only those of the typed clients.
        prefix: prng.chance(0.5) ? '' : SHARED_KEY,
        pauseMsMax: RANGE_PAUSE_MS_MAX,
        knownVersion: () => this.#confirmedThrough,
        past: this.#past,
      }),
    );
  }

  #confirm(key: string, version: number): void {
    if (version === 0) return;
    this.#confirmed.push({ key, version });
    this.#confirmedThrough = Math.max(this.#confirmedThrough, version);
  }

  #next(lane: Lane): void {
    if (!this.#working) return;
    const { process, prng } = lane;
    process.after(0.1 + prng.float() * this.#world.thinkMsMax, () => {
      if (!this.#working) return;
      const { key } = lane;
      if (key === null) this.#batch(lane);
      else if (prng.chance(0.25)) this.#read(lane, key);
      else this.#append(lane, key);
    });
  }

  #deadlineMs({ process, prng }: Lane): number {
    return prng.chance(0.8) ? Infinity : process.clock.monotonicMs() + this.#world.clientTimeoutMs;
  }

  #batch(lane: Lane): void {
    const { core, name, prng } = lane;
    const { ops, end } = this.#batches.draw(name, prng);
    const calledMs = this.#scheduler.nowMs;
    this.#pending++;
    this.#transcript.add(`${name} sends a batch of ${ops.map(({ op }) => op).join(', ')}`);
    core.write({ ops, atomic: true, fence: null, deadlineMs: this.#deadlineMs(lane) }, (outcome) => {
      this.#pending--;
      if (!outcome.ok) mustNotBeRefused(outcome.error);
      const fate = outcome.ok ? 'ok' : outcome.error.outcome;
      end(outcome.ok ? outcome.value : outcome.error.outcome);
      if (outcome.ok)
        for (const [at, { status, version }] of outcome.value.entries()) {
          this.#confirm(BATCH_KEY, version);
          const isDone = status === 'ok' || status === 'deleted';
          if (isDone && changes(ops[at]?.op)) this.#past.made(version, calledMs);
        }
      this.counts[fate === 'not-applied' ? 'failed' : fate]++;
      this.#transcript.add(`${name} ${outcome.ok ? 'ok' : outcome.error.message}`);
      this.#next(lane);
    });
  }

  #append(lane: Lane, key: string): void {
    const { core, name } = lane;
    const token = `${name}.${++lane.number};`;
    const calledMs = this.#scheduler.nowMs;
    const recorded = this.#recorder.call(name, { kind: 'append', key, value: token });
    this.#tokens.called(key, name, token);
    this.#pending++;
    this.#transcript.add(`${name} appends ${token}`);
    appendBy(core, { key, value: token, deadlineMs: this.#deadlineMs(lane) }, (answer) => {
      this.#pending--;
      if (!answer.ok) mustNotBeRefused(answer);
      const fate = answer.ok ? 'ok' : answer.outcome;
      this.#tokens.ended(key, token, fate);
      if (answer.ok) this.#confirm(key, answer.version);
      if (answer.ok) this.#past.made(answer.version, calledMs);
      if (answer.ok) recorded.ok(answer.result);
      else if (answer.outcome === 'not-applied') recorded.fail();
      else recorded.unknown();
      this.counts[fate === 'not-applied' ? 'failed' : fate]++;
      this.#transcript.add(`${name} ${answer.ok ? 'ok' : answer.code}`);
      this.#next(lane);
    });
  }

  #read(lane: Lane, key: string): void {
    const { core, name } = lane;
    const recorded = this.#recorder.call(name, { kind: 'get', key });
    this.#pending++;
    getBy(core, { key, deadlineMs: this.#deadlineMs(lane) }, (answer) => {
      this.#pending--;
      if (!answer.ok) mustNotBeRefused(answer);
      if (answer.ok) this.#confirm(key, answer.version);
      if (answer.ok) recorded.ok(answer.result);
      else recorded.unknown();
      this.counts[answer.ok ? 'ok' : 'unknown']++;
      this.#next(lane);
    });
  }
}

const changes = (op: WriteOp['op'] | undefined): boolean => op !== 'check' && op !== 'touch';

function mustNotBeRefused(error: { readonly code: string }): void {
  if (isAccessError(error)) throw new SimFailure(`a typed client with all permissions got ${error.code}`);
}

/** A sequence of calls that a client makes one at a time. A client runs several lanes concurrently. */
interface Lane {
  readonly core: ClientCore;
  readonly process: SimProcess;
  readonly prng: Prng;
  readonly name: string;
  /** The key that the lane reads and appends to, or null if it sends batches. */
  readonly key: string | null;
  /** The sequence number of the lane's last token. */
  number: number;
}
