import assert from 'node:assert/strict';
import type { Clock } from '#dist/base/clock.js';
import type { KvraftError } from '#dist/common/errors.js';
import { decodeCommand, type Command } from '#dist/state/commands.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import type { BatchCommand, SetOp } from '#dist/api/ops.js';
import type { KvOptions } from '#dist/state/options.js';
import type { Reply } from '#dist/api/replies.js';
import type { ProposeOutcome, ReadOutcome, Replicator } from '#dist/replication/replica/replicator.js';
import type { ReadRecord, WriteOutcome } from '#dist/server/service/kv-service.js';
import { TestService } from './service.ts';

interface Proposed {
  readonly command: Command;
  readonly bytes: Uint8Array;
  readonly deadlineMs: number;
  readonly done: (outcome: ProposeOutcome<Reply>) => void;
}

/** A session over a replicator that the test controls. */
export class Bench implements Replicator<Reply> {
  nowMs = 0;
  readonly proposed: Proposed[] = [];
  readonly reads: ((outcome: ReadOutcome) => void)[] = [];
  readonly machine: KvStateMachine;
  readonly service: TestService;
  #deferred: (() => void)[] = [];
  #timers: { readonly atMs: number; readonly callback: () => void }[] = [];

  constructor(options: Partial<KvOptions> = {}) {
    this.machine = new KvStateMachine(new MemoryStorage(), {
      longValueBytes: 100,
      rewrittenBytesMax: 1_000,
      ...options,
    });
    const clock: Clock = {
      monotonicMs: () => this.nowMs,
      wallMs: () => 0,
      setTimer: (delayMs, callback) => {
        this.#timers.push({ atMs: this.nowMs + delayMs, callback });
        return { cancel: () => undefined };
      },
      defer: (callback) => this.#deferred.push(callback),
      nextTurn: (callback) => this.#deferred.push(callback),
    };
    this.service = new TestService(clock, this.machine, this);
  }

  propose(bytes: Uint8Array, deadlineMs: number, done: (outcome: ProposeOutcome<Reply>) => void): void {
    const command = decodeCommand(bytes);
    assert.ok(command !== null);
    this.proposed.push({ command, bytes, deadlineMs, done });
  }

  readBarrier(_deadlineMs: number, done: (outcome: ReadOutcome) => void): void {
    this.reads.push(done);
  }

  leaderServer(): number | null {
    return null;
  }

  /** Runs the deferred callbacks. */
  turn(): void {
    for (const callback of this.#deferred.splice(0)) callback();
  }

  /** Advances the clock and runs the deferred callbacks. */
  pass(ms: number): void {
    this.nowMs += ms;
    const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs);
    this.#timers = this.#timers.filter(({ atMs }) => atMs > this.nowMs);
    for (const { callback } of due) callback();
    this.turn();
  }

  /** Executes the next proposal, as the log would. */
  execute(mayBeRepeat = false): Command {
    const next = this.proposed.shift();
    assert.ok(next !== undefined);
    next.done({ ok: true, result: this.machine.apply(next.bytes, this.nowMs), mayBeRepeat });
    this.turn();
    return next.command;
  }

  fail(error: KvraftError): void {
    this.proposed.shift()?.done({ ok: false, error });
    this.turn();
  }

  write(key: string, deadlineMs = 500): WriteOutcome[] {
    const outcomes: WriteOutcome[] = [];
    this.service.write([set(key)], deadlineMs, (outcome) => outcomes.push(outcome));
    return outcomes;
  }

  get(key: string): ReadRecord | undefined {
    let record: ReadRecord | undefined;
    this.service.read(
      this.service.self,
      0,
      (view) => void (record = view.ok ? view.get(key) : undefined),
      true,
    );
    return record;
  }

  /** The batch that was proposed last. */
  last(): BatchCommand {
    const command = this.proposed.at(-1)?.command;
    assert.ok(command?.command === 'batch');
    return command;
  }

  nextBatch(): BatchCommand {
    const command = this.execute();
    assert.ok(command.command === 'batch');
    return command;
  }
}

export const set = (key: string): SetOp => ({
  op: 'set',
  key,
  value: Buffer.from('v'),
  flags: 0,
  ttlMs: 0,
  when: 'always',
});

export function opened(options?: Partial<KvOptions>): Bench {
  const bench = new Bench(options);
  bench.write('first');
  bench.turn();
  assert.equal(bench.execute().command, 'register');
  bench.nextBatch();
  return bench;
}
