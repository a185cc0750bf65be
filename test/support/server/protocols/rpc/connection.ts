import { assert } from '#dist/base/assert.js';
import { FrameDecoder } from '#dist/common/frame.js';
import { RELEASE } from '#dist/common/releases.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { Reply } from '#dist/api/replies.js';
import type {
  HoldOutcome,
  ProposeOutcome,
  ReadOutcome,
  Replicator,
  StateHolder,
} from '#dist/replication/replica/replicator.js';
import { decodeAnswer, encodeHello, RPC_PREAMBLE } from '#dist/api/rpc/rpc-handshake.js';
import { rpcLimits } from '#dist/api/rpc/rpc-limits.js';
import { decodeReply, parseReply } from '#dist/api/rpc/rpc-replies.js';
import { encodeRequest, type Op, type RpcRequest } from '#dist/api/rpc/rpc-requests.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ConnectionStream } from '#dist/server/listeners/client-connection.js';
import { RpcService } from '#dist/server/protocols/rpc/rpc-service.js';
import type { EngineStatus } from '#dist/server/protocols/rpc/rpc-call.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { TestService } from '../../service/service.ts';
import { ManualClock } from '../text/connection.ts';

const CLUSTER_ID = 'ab'.repeat(16);
export const MIB = 1024 * 1024;

export const set = (key: string, bytes = 1): Op => ({
  op: 'set',
  key,
  value: Buffer.alloc(bytes, 'x'),
  flags: 0,
  ttlMs: 0,
  when: 'always',
});

/** Applies proposals only when the test triggers it. */
export class HeldReplicator implements Replicator<Reply>, StateHolder {
  readonly machine = new KvStateMachine(new MemoryStorage());
  readonly proposals: { command: Uint8Array; done: (outcome: ProposeOutcome<Reply>) => void }[] = [];
  readonly reads: ((outcome: ReadOutcome) => void)[] = [];
  readonly holds: ((outcome: HoldOutcome) => void)[] = [];
  clusterId = CLUSTER_ID;
  #stampMs = 1_000;

  constructor() {
    this.machine.load();
  }

  propose(command: Uint8Array, _deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void {
    this.proposals.push({ command: Uint8Array.from(command), done });
  }

  readBarrier(_deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.reads.push(done);
  }

  holdState(_stale: boolean, _deadlineMs: number, done: (outcome: HoldOutcome) => void): void {
    this.holds.push(done);
  }

  leaderServer(): number {
    return 1;
  }

  readonly logTime = { nowMs: (): number => this.#stampMs, isCurrent: true };

  status(): EngineStatus {
    const { clusterId, machine } = this;
    const { version } = machine;
    return {
      clusterId,
      leaderId: 1,
      term: 1,
      commitIndex: version,
      lastApplied: version,
      stateHash: machine.stateHash(),
    };
  }

  /** Upgrades the cluster to the newest release. */
  rise(): void {
    this.machine.upgrade(RELEASE, this.#stampMs);
  }

  apply(): void {
    for (const { command, done } of this.proposals.splice(0)) {
      done({ ok: true, result: this.machine.apply(command, ++this.#stampMs) });
    }
  }

  confirm(): void {
    for (const done of this.reads.splice(0)) done({ ok: true, stampMs: this.#stampMs });
  }
}

/** A client stream whose reading the test controls. */
export class HeldStream implements ConnectionStream {
  unsentBytes = 0;
  stalled = false;
  paused = false;
  ended = false;
  destroyed = false;
  readonly decoder = new FrameDecoder(rpcLimits.frameBytesMax);
  readonly payloads: Buffer[] = [];

  write(bytes: Uint8Array): void {
    if (this.stalled) this.unsentBytes += bytes.length;
    this.decoder.push(Buffer.from(bytes));
    for (let payload = this.decoder.next(); payload !== null; payload = this.decoder.next()) {
      this.payloads.push(payload);
    }
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
  }

  end(): void {
    this.ended = true;
  }

  destroy(): void {
    this.destroyed = true;
  }
}

/** An RPC service over a replicator that the test controls. */
export class RpcBench {
  readonly clock = new ManualClock();
  readonly replicator = new HeldReplicator();
  readonly admission: Admission;
  readonly service: RpcService;

  constructor(inFlightBytesMax = 64 * MIB) {
    const { clock, replicator } = this;
    this.admission = new Admission({ clock, inFlightBytesMax });
    this.service = new RpcService({
      service: new TestService(clock, replicator.machine, replicator),
      engine: replicator,
      clock,
      admission: this.admission,
      serverId: 0,
      servers: () => [{ id: 0, host: 'h', port: 1 }],
      settings: requestSettings(),
    });
  }

  client(): RpcTestClient {
    return new RpcTestClient(this);
  }

  /** A client that has completed the handshake and has a session. */
  welcomed(features = 0): RpcTestClient {
    const client = this.client();
    client.greet('', 1, features);
    assert(decodeAnswer(client.take()).kind === 'welcome', 'the handshake succeeds');
    client.ask({ type: 'register' });
    this.answer();
    const { fields } = decodeReply(client.take());
    assert(fields !== null, 'a session is registered');
    client.session = parseReply.register(fields).session;
    return client;
  }

  /** Applies all proposals, confirms all reads, and flushes the replies. */
  answer(): void {
    this.replicator.apply();
    this.replicator.confirm();
    for (let turn = 0; turn < 3; turn++) this.clock.advance(0);
  }
}

export class RpcTestClient {
  readonly stream = new HeldStream();
  readonly #connection;
  session = 0;
  #id = 0;
  #number = 0;

  constructor(bench: RpcBench) {
    this.#connection = bench.service.connect(this.stream);
    assert(bench.admission.join(this.#connection), 'the client is admitted');
  }

  send(bytes: Buffer): void {
    this.#connection.received(Buffer.from(bytes));
  }

  greet(clusterId = '', version = 1, features = 0): void {
    this.send(RPC_PREAMBLE);
    this.send(encodeHello({ version, features, clusterId }));
  }

  ask(request: RpcRequest): number {
    this.send(encodeRequest(++this.#id, request));
    return this.#id;
  }

  batch(ops: readonly Op[], atomic = false): number {
    const number = ++this.#number;
    return this.ask({
      type: 'batch',
      session: this.session,
      number,
      lowest: number,
      atomic,
      ops,
      fence: null,
    });
  }

  /** Removes and returns the oldest received message. */
  take(): Buffer {
    const payload = this.stream.payloads.shift();
    assert(payload !== undefined, 'the server has answered');
    return payload;
  }

  takeCode(): string {
    return decodeReply(this.take()).error?.code ?? 'ok';
  }

  drain(): void {
    this.stream.unsentBytes = 0;
    this.#connection.drained();
  }

  half(): void {
    this.#connection.ended();
  }

  stop(): void {
    this.#connection.stop();
  }

  vanish(): void {
    this.#connection.closed();
  }
}
