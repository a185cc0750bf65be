import { assert } from '#dist/base/assert.js';
import type { KvraftError } from '#dist/common/errors.js';
import { encodeCommand } from '#dist/state/commands.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { Clock } from '#dist/base/clock.js';
import { nodeClock } from '#dist/base/node-clock.js';
import type { ReadOutcome } from '#dist/replication/replica/replicator.js';
import type { Call } from '#dist/server/service/writes/calls.js';
import type { ReadRecord } from '#dist/server/service/requests.js';
import { TestService } from './service.ts';

type Done<Outcome> = (outcome: Outcome) => void;

/**
 * A service over one state machine that responds only when the test triggers it. Log time advances only when
 * the test sets it.
 */
export class MachineService extends TestService {
  readonly machine: KvStateMachine;
  /** Called when a write or a read starts to wait. */
  onRequest: () => void = () => undefined;
  readonly #session: number;
  readonly #writes: Call[] = [];
  readonly #reads: Done<ReadOutcome>[] = [];
  /** Log time. */
  stampMs = 1_000;
  #number = 0;

  constructor(clock: Clock = nodeClock) {
    const machine = new KvStateMachine(new MemoryStorage());
    super(clock, machine, {}, { enqueue: (call) => this.#enqueue(call) });
    this.machine = machine;
    this.machine.load();
    const reply = this.machine.apply(encodeCommand({ command: 'register' }), this.stampMs);
    assert(reply.status === 'registered', 'the first session can be registered');
    this.#session = reply.session;
  }

  /** The number of operations in each pending write. */
  get waitingWrites(): number[] {
    return this.#writes.map(({ ops }) => ops.length);
  }

  get waitingReads(): number {
    return this.#reads.length;
  }

  get isIdle(): boolean {
    return this.#writes.length + this.#reads.length === 0;
  }

  override get logTimeMs(): number {
    return this.stampMs;
  }

  #enqueue(call: Call): void {
    this.#writes.push(call);
    this.onRequest();
  }

  override readBarrier(_deadlineMs: number, done: Done<ReadOutcome>): void {
    this.#reads.push(done);
    this.onRequest();
  }

  get(key: string): ReadRecord | undefined {
    return this.machine.get(key);
  }

  /** Expires the keys that are due, as a leader does. */
  expire(): void {
    this.machine.apply(this.machine.deadlineCommand(), this.stampMs);
  }

  /** Fails the oldest pending write, or else the oldest pending read. */
  failOne(error: KvraftError): void {
    const done = this.#writes.shift()?.done ?? this.#reads.shift();
    done?.({ ok: false, error });
  }

  /** Completes the oldest pending write, or else the oldest pending read, if any. */
  finishOne(): void {
    const write = this.#writes.shift();
    if (write === undefined) {
      this.#reads.shift()?.({ ok: true, stampMs: this.stampMs });
      return;
    }
    const { ops, done, terms } = write;
    const { isAtomic: atomic = false, fence } = terms ?? {};
    const number = ++this.#number;
    const batch = {
      command: 'batch',
      session: this.#session,
      number,
      lowest: number,
      atomic,
      ops,
      ...(fence !== undefined && { fence }),
    } as const;
    const reply = this.machine.apply(encodeCommand(batch, this.machine.release), this.stampMs);
    assert(reply.status === 'ok', `the batch is executed: ${reply.status}`);
    done({ ok: true, results: reply.results, stampMs: this.stampMs });
  }
}
