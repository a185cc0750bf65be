import { assert } from '#dist/base/assert.js';
import type { Clock, Timer } from '#dist/base/clock.js';
import { KvraftError } from '#dist/common/errors.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { textRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { ClientConnection, ConnectionStream } from '#dist/server/listeners/client-connection.js';
import type { ReadRecord, WriteOp, WriteOutcome, WriteResult } from '#dist/server/service/kv-service.js';
import { TextConnection, type TextConnectionSetup } from '#dist/server/protocols/text/text-connection.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { ReadOutcome } from '#dist/replication/replica/replicator.js';
import type { Call } from '#dist/server/service/writes/calls.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { TestService } from '../../service/service.ts';

/** A clock that advances only when the test says so. */
export class ManualClock implements Clock {
  #nowMs = 0;
  #timers: { readonly atMs: number; readonly callback: () => void }[] = [];

  monotonicMs = (): number => this.#nowMs;
  wallMs = (): number => this.#nowMs;

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.push(timer);
    return { cancel: () => (this.#timers = this.#timers.filter((other) => other !== timer)) };
  }

  /** True if a timer is due. */
  get isBusy(): boolean {
    return this.#timers.some(({ atMs }) => atMs <= this.#nowMs);
  }

  defer(callback: () => void): void {
    this.setTimer(0, callback);
  }

  nextTurn(callback: () => void): void {
    this.setTimer(0, callback);
  }

  /** Lets time pass as on an idle server. After one long `advance`, timers fire late, as if the server had been blocked. */
  idle(ms: number): void {
    for (let left = ms; left > 0; left -= 50) this.advance(Math.min(left, 50));
  }

  advance(ms: number): void {
    this.#nowMs += ms;
    const due = this.#timers.filter(({ atMs }) => atMs <= this.#nowMs);
    this.#timers = this.#timers.filter(({ atMs }) => atMs > this.#nowMs);
    for (const { callback } of due) callback();
  }
}

interface PendingWrite {
  readonly ops: readonly WriteOp[];
  readonly deadlineMs: number;
  readonly done: (outcome: WriteOutcome) => void;
}

interface PendingRead {
  readonly deadlineMs: number;
  readonly done: (outcome: ReadOutcome) => void;
}

const timeout = {
  ok: false,
  error: new KvraftError('TIMEOUT', 'no majority', { outcome: 'unknown' }),
} as const;

/** A store in a map that responds only when the test triggers it. */
export class FakeService extends TestService {
  readonly writes: PendingWrite[] = [];
  readonly barriers: PendingRead[] = [];
  readonly records: Map<string, ReadRecord>;
  /** Called when a write or read is submitted. */
  onWrite: () => void = () => undefined;
  onRead: () => void = () => undefined;
  /** Log time. */
  stampMs = 1_000;
  #version = 0;

  constructor(clock: Clock = nodeClock) {
    const records = new Map<string, ReadRecord>();
    const machine = new KvStateMachine(new MemoryStorage());
    machine.load();
    machine.valueBytes = (key) => machine.stored(key)?.value.length ?? 0;
    machine.get = machine.stored = (key) => {
      const record = records.get(key);
      return record && { ...record, lease: 0 };
    };
    super(clock, machine, {}, { enqueue: (call) => this.#enqueue(call) });
    this.records = records;
  }

  #enqueue({ ops, deadlineMs, done }: Call): void {
    this.writes.push({ ops, deadlineMs, done });
    this.onWrite();
  }

  override readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.barriers.push({ deadlineMs, done });
    this.onRead();
  }

  /** Executes and answers the oldest write. The methods below also act on the oldest call. */
  finishWrite(): void {
    const write = this.#first(this.writes);
    write.done({ ok: true, results: write.ops.map((op) => this.#execute(op)), stampMs: this.stampMs });
  }

  failWrite(): void {
    this.#first(this.writes).done(timeout);
  }

  finishRead(): void {
    const read = this.#first(this.barriers);
    read.done({ ok: true, stampMs: this.stampMs });
  }

  failRead(): void {
    this.#first(this.barriers).done(timeout);
  }

  /** Completes calls until none is pending. */
  finishAll(): void {
    while (this.writes.length + this.barriers.length > 0) {
      if (this.writes.length > 0) this.finishWrite();
      else this.finishRead();
    }
  }

  /** Clears all keys and versions. */
  reset(): void {
    this.records.clear();
    this.#version = 0;
  }

  #first<T>(pending: T[]): T {
    const first = pending.shift();
    assert(first !== undefined, 'a call is pending');
    return first;
  }

  #execute(op: WriteOp): WriteResult {
    const failed = (status: WriteResult['status']): WriteResult => ({ status, version: 0 });
    if (op.op !== 'set' && op.op !== 'cas' && op.op !== 'delete') return failed('too-large');
    const current = this.records.get(op.key);
    if (op.op === 'set' && op.when === 'absent' && current !== undefined) return failed('exists');
    if (op.op !== 'set' && current === undefined) return failed('not-found');
    if (op.op === 'cas' && current?.version !== op.version) return failed('version-mismatch');
    const version = ++this.#version;
    if (op.op === 'delete') {
      this.records.delete(op.key);
      return { status: 'deleted', version };
    }
    const { value, flags, ttlMs } = op;
    this.records.set(op.key, { value, flags, version, expiresAtMs: ttlMs === 0 ? 0 : this.stampMs + ttlMs });
    return { status: 'ok', version };
  }
}

/** A client stream whose reading the test controls. */
export class FakeStream implements ConnectionStream {
  /** The received bytes, one per character, and the number of writes that delivered them. */
  received = '';
  writes = 0;
  /** If true, the client does not read. */
  stalled = false;
  paused = false;
  ended = false;
  destroyed = false;
  #unsent = '';

  get unsentBytes(): number {
    return this.#unsent.length;
  }

  write(bytes: Uint8Array): void {
    assert(!this.ended && !this.destroyed, 'nothing is written after the end');
    this.writes++;
    this.#unsent += Buffer.from(bytes).toString('latin1');
    if (!this.stalled) this.#deliver();
  }

  pause(): void {
    assert(!this.paused, 'paused once');
    this.paused = true;
  }

  resume(): void {
    assert(this.paused, 'resumed once');
    this.paused = false;
  }

  end(): void {
    assert(!this.ended, 'ended once');
    this.ended = true;
  }

  destroy(): void {
    this.destroyed = true;
  }

  /** Returns the bytes received since the last call. */
  take(): string {
    const taken = this.received;
    this.received = '';
    return taken;
  }

  /** Makes the client read all pending output. */
  drain(connection: ClientConnection): void {
    this.#deliver();
    connection.drained();
  }

  #deliver(): void {
    this.received += this.#unsent;
    this.#unsent = '';
  }
}

export interface TestServer {
  readonly clock: ManualClock;
  readonly service: FakeService;
  readonly admission: Admission;
  readonly setup: TextConnectionSetup;
}

export const requestTimeoutMs = 30_000;

/** Creates the state that a listener shares between its connections. */
export function makeServer(
  changes: Partial<TextConnectionSetup> = {},
  inFlightBytesMax?: number,
): TestServer {
  const clock = new ManualClock();
  const service = new FakeService(clock);
  const admission = new Admission({ clock, ...(inFlightBytesMax === undefined ? {} : { inFlightBytesMax }) });
  const setup: TextConnectionSetup = {
    service,
    clock,
    admission,
    dialect: textDialects.kvraft,
    redirects: null,
    settings: requestSettings({ requestTimeoutMs }),
    requestLimits: textRequestLimits,
    inFlightBytesMax: 100_000,
    unsentBytesMax: 10_000,
    ...changes,
  };
  return { clock, service, admission, setup };
}

export class TestClient {
  readonly stream = new FakeStream();
  readonly connection: TextConnection;
  readonly #server: TestServer;

  constructor(server: TestServer) {
    this.#server = server;
    this.connection = new TextConnection(server.setup, this.stream);
    assert(server.admission.join(this.connection), 'the client is admitted');
  }

  /** Delivers each argument as a separate chunk. */
  send(...chunks: readonly string[]): void {
    for (const part of chunks) this.connection.received(Buffer.from(part, 'latin1'));
  }

  /** Simulates a disconnect. */
  vanish(): void {
    this.#server.admission.leave(this.connection);
    this.connection.closed();
  }
}
