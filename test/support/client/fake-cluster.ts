import { KvraftError } from '#dist/common/errors.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { KvOptions } from '#dist/state/options.js';
import type { Reply } from '#dist/api/replies.js';
import { Admission } from '#dist/server/listeners/admission.js';
import { RpcService } from '#dist/server/protocols/rpc/rpc-service.js';
import type { EngineStatus } from '#dist/server/protocols/rpc/rpc-call.js';
import { TestService } from '../server/service/service.ts';
import type {
  HoldOutcome,
  ProposeOutcome,
  ReadOutcome,
  Replicator,
  StateHolder,
} from '#dist/replication/replica/replicator.js';
import type { RpcServerAddress } from '#dist/api/rpc/rpc-handshake.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import type { ServerAddress } from '#dist/client/address.js';
import { ClientCore, type CoreOptions } from '#dist/client/core.js';
import type { ClientStream, Dial, StreamHandler } from '#dist/client/dial.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { FakePipe } from './fake-pipe.ts';

export const CLUSTER_ID = '0123456789abcdef0123456789abcdef';
const FIRST_PORT = 8_000;
const REQUEST_TIMEOUT_MS = 5_000;

/**
 * Servers that share one state machine, with consensus reduced to a delay, behind a fake network. This
 * produces every condition that a client can encounter without running Raft.
 */
export class FakeCluster {
  readonly scheduler = new Scheduler();
  readonly process = new SimProcess(this.scheduler, { rate: 1, wallOffsetMs: 0 }, (callback) => callback());
  readonly prng: Prng;
  readonly machine: KvStateMachine;
  readonly servers: FakeServer[];
  /** The addresses that the servers advertise. */
  readonly advertised: RpcServerAddress[];
  /** The maximum commit latency. */
  commitMsMax = 20;
  leaderId: number | null = 0;
  clusterId = CLUSTER_ID;
  /** The port of every connection attempt. */
  readonly dials: number[] = [];
  /** Called with each new pipe, so that a test can inject faults. */
  onPipe: (pipe: FakePipe) => void = () => undefined;
  /** The number of commands applied, including duplicates. */
  applied = 0;

  constructor(seed: number, size = 3, options: Partial<KvOptions> = {}) {
    this.prng = createPrng(seed);
    this.machine = new KvStateMachine(new MemoryStorage(), options);
    this.machine.load();
    this.advertised = Array.from({ length: size }, (_, id) => ({ id, host: 'fake', port: FIRST_PORT + id }));
    // Each server overwrites the shared state machine's callbacks, so collect them and call them all.
    const { machine } = this;
    const callbacks: Pick<KvStateMachine, 'onChange' | 'onKeyChange'>[] = [];
    this.servers = this.advertised.map(({ id }) => {
      const server = new FakeServer(this, id);
      callbacks.push({ onChange: machine.onChange, onKeyChange: machine.onKeyChange });
      return server;
    });
    machine.onChange = () => {
      for (const { onChange } of callbacks) onChange();
    };
    machine.onKeyChange = (version, key) => {
      for (const { onKeyChange } of callbacks) onKeyChange(version, key);
    };
  }

  get addresses(): ServerAddress[] {
    return this.advertised.map(({ host, port }) => ({ host, port }));
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  server(id: number): FakeServer {
    const server = this.servers[id];
    if (server === undefined) throw new Error(`no server ${id}`);
    return server;
  }

  /** Creates a client without starting it. */
  core(options: Partial<CoreOptions> = {}): ClientCore {
    return new ClientCore({
      clock: this.process.clock,
      prng: createPrng(this.prng.uint32()),
      dial: this.dial,
      servers: this.addresses,
      learnServers: true,
      clusterId: '',
      connectTimeoutMs: 10_000,
      credentials: null,
      emit: () => undefined,
      ...options,
    });
  }

  /** Creates a client and waits until it is connected. */
  connected(options: Partial<CoreOptions> = {}): ClientCore {
    const core = this.core(options);
    let answer: KvraftError | null | undefined;
    core.start((error) => (answer = error));
    this.scheduler.runUntil(() => answer !== undefined, this.nowMs + 60_000);
    if (answer !== null) throw answer ?? new Error('start never called back');
    return core;
  }

  readonly dial: Dial = (address, handler) => {
    this.dials.push(address.port);
    const known = this.advertised.find(({ port }) => port === address.port);
    const server = known === undefined ? undefined : this.server(known.id);
    return server === undefined || !server.isUp ? this.#refuse(handler) : server.accept(handler);
  };

  #refuse(handler: StreamHandler): ClientStream {
    this.scheduler.schedule(1, () => handler.closed(new Error('connection refused')));
    return { write: () => undefined, close: () => undefined };
  }
}

/** One server: the real RPC service on top of a fake replicator. */
export class FakeServer implements Replicator<Reply>, StateHolder {
  readonly id: number;
  readonly pipes = new Set<FakePipe>();
  isUp = true;
  /** An isolated server knows no leader and cannot complete requests. */
  isIsolated = false;
  /** A server that is far behind knows the leader and answers pings, but cannot complete requests. */
  isBehind = false;
  /** A frozen server accepts data but never responds. */
  isFrozen = false;
  /** Overrides the cluster's ID unless null. */
  clusterId: string | null = null;
  /** If set, every proposal fails with this error. */
  refusal: KvraftError | null = null;
  readonly #cluster: FakeCluster;
  readonly #service: RpcService;
  readonly #admission: Admission;

  constructor(cluster: FakeCluster, id: number) {
    const { clock } = cluster.process;
    this.id = id;
    this.#cluster = cluster;
    this.#admission = new Admission({ clock });
    this.#service = new RpcService({
      service: new TestService(clock, cluster.machine, this),
      engine: this,
      clock,
      admission: this.#admission,
      serverId: id,
      servers: () => cluster.advertised,
      settings: requestSettings({ valueBytesMax: 1_000_000, requestTimeoutMs: REQUEST_TIMEOUT_MS }),
    });
  }

  crash(): void {
    this.isUp = false;
    for (const pipe of this.pipes) pipe.break();
  }

  /** Restarts the server as a member of another cluster, as after a restore. */
  restore(clusterId: string): void {
    this.crash();
    this.clusterId = clusterId;
    this.isUp = true;
  }

  /** Restarts the server at a new address, which all servers know. */
  move(): void {
    this.crash();
    const { advertised } = this.#cluster;
    advertised[this.id] = {
      id: this.id,
      host: 'fake',
      port: Math.max(...advertised.map(({ port }) => port)) + 1,
    };
    this.isUp = true;
  }

  /** Announces the servers' addresses to connected clients. */
  announceAddresses(): void {
    this.#service.sendNotices();
  }

  /** Accepts a client connection. */
  accept(handler: StreamHandler): FakePipe {
    const { scheduler, prng } = this.#cluster;
    const pipe = new FakePipe({ scheduler, prng, handler, onEnd: () => this.pipes.delete(pipe) });
    this.pipes.add(pipe);
    const connection = this.#service.connect(pipe.serverEnd);
    this.#admission.join(connection);
    pipe.attach({
      received: (chunk) => {
        if (!this.isFrozen) connection.received(chunk);
      },
      drained: () => connection.drained(),
      closed: () => {
        this.#admission.leave(connection);
        connection.closed();
      },
    });
    this.#cluster.onPipe(pipe);
    return pipe;
  }

  get #canComplete(): boolean {
    return !this.isBehind && this.leaderServer() !== null;
  }

  propose(command: Uint8Array, deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void {
    const { scheduler, machine, prng } = this.#cluster;
    const refusal = this.refusal;
    const bytes = Uint8Array.from(command);
    if (refusal !== null) {
      scheduler.schedule(1, () => done({ ok: false, error: refusal }));
      if (refusal.outcome === 'unknown' && prng.chance(0.5)) {
        scheduler.schedule(prng.below(1_000), () => machine.apply(bytes, Math.floor(scheduler.nowMs)));
      }
      return;
    }
    const attempt = (): void => {
      if (this.#canComplete) {
        this.#cluster.applied++;
        done({ ok: true, result: machine.apply(bytes, Math.floor(scheduler.nowMs)) });
      } else if (scheduler.nowMs >= deadlineMs) {
        const error = new KvraftError('TIMEOUT', 'no majority', { outcome: 'unknown', retryable: true });
        done({ ok: false, error });
      } else scheduler.schedule(50, attempt);
    };
    scheduler.schedule(1 + prng.below(this.#cluster.commitMsMax), attempt);
  }

  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    const { scheduler, prng } = this.#cluster;
    const attempt = (): void => {
      if (this.#canComplete) done({ ok: true, stampMs: Math.floor(scheduler.nowMs) });
      else if (scheduler.nowMs >= deadlineMs)
        done({ ok: false, error: new KvraftError('TIMEOUT', 'no majority', { retryable: true }) });
      else scheduler.schedule(50, attempt);
    };
    scheduler.schedule(1 + prng.below(this.#cluster.commitMsMax), attempt);
  }

  holdState(_stale: boolean, _deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    const error = new KvraftError('INTERNAL', 'the fake cluster does not support backups');
    this.#cluster.scheduler.schedule(1, () => done({ ok: false, error }));
  }

  leaderServer(): number | null {
    return this.isIsolated ? null : this.#cluster.leaderId;
  }

  readonly logTime = { nowMs: (): number => Math.floor(this.#cluster.scheduler.nowMs), isCurrent: true };

  status(): EngineStatus {
    const { clusterId, machine } = this.#cluster;
    return {
      clusterId: this.clusterId ?? clusterId,
      leaderId: this.leaderServer() ?? -1,
      term: 1,
      commitIndex: 1,
      lastApplied: 1,
      stateHash: machine.stateHash(),
    };
  }
}
