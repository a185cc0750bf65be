import type { KvraftError } from '#dist/common/errors.js';
import { parseReply, type OpResult, type RpcRecord } from '#dist/api/rpc/rpc-replies.js';
import type { ClientCore } from '#dist/client/core.js';
import type { FakeCluster } from './fake-cluster.ts';
import type { CallOutcome, PendingCall } from '#dist/client/pending-call.js';

/** A call and its result. */
export class ScriptedCall {
  /** How often the call has completed, which must end up as 1. */
  answers = 0;
  error: KvraftError | null = null;
  /** The index of the client that made the call. */
  client = 0;
  /** The value that a read returned. */
  value: string | null = null;
  #pending: PendingCall | null = null;

  start(start: (call: ScriptedCall) => PendingCall): this {
    this.#pending = start(this);
    return this;
  }

  answered(outcome: CallOutcome<unknown>): void {
    this.answers++;
    if (!outcome.ok) this.error = outcome.error;
  }

  abort(): void {
    this.#pending?.end('ABORTED');
  }
}

/** Makes calls on a client core and runs the simulation until they complete. */
export class Script {
  readonly #cluster: FakeCluster;
  readonly #core: ClientCore;
  readonly #calls: ScriptedCall[] = [];

  constructor(cluster: FakeCluster, core: ClientCore) {
    this.#cluster = cluster;
    this.#core = core;
  }

  append(key: string, text: string, timeoutMs = 60_000): ScriptedCall {
    const ops = [{ op: 'append', key, value: Buffer.from(text), when: 'always' }] as const;
    const deadlineMs = this.#deadlineMs(timeoutMs);
    return this.#start((call) =>
      this.#core.write({ ops, atomic: false, fence: null, deadlineMs }, (outcome) =>
        call.answered(failed(outcome)),
      ),
    );
  }

  get(key: string, timeoutMs = 60_000): ScriptedCall {
    const request = { type: 'get', stale: false, keys: [key] } as const;
    const deadlineMs = this.#deadlineMs(timeoutMs);
    const options = { request, parse: parseReply.get, deadlineMs, waits: false, only: null };
    return this.#start((call) =>
      this.#core.call<(RpcRecord | null)[]>(options, (outcome) => {
        const record = outcome.ok ? (outcome.value[0] ?? null) : null;
        call.value = record === null ? null : Buffer.from(record.value).toString();
        call.answered(outcome);
      }),
    );
  }

  close(): void {
    let isClosed = false;
    this.#core.close(() => (isClosed = true));
    this.#run(() => isClosed);
    this.#cluster.scheduler.runFor(10);
  }

  /** Runs the simulation until every call has completed. */
  settle(): void {
    this.#run(() => this.#calls.every(({ answers }) => answers > 0));
  }

  #run(done: () => boolean): void {
    const { scheduler } = this.#cluster;
    if (!scheduler.runUntil(done, scheduler.nowMs + 300_000)) throw new Error('a call never completed');
  }

  #deadlineMs(timeoutMs: number): number {
    return this.#cluster.process.clock.monotonicMs() + timeoutMs;
  }

  #start(start: (call: ScriptedCall) => PendingCall): ScriptedCall {
    const call = new ScriptedCall().start(start);
    this.#calls.push(call);
    return call;
  }
}

/** Throws if the write completed with a status other than `ok`. */
function failed(outcome: CallOutcome<readonly OpResult[]>): CallOutcome<unknown> {
  if (outcome.ok && outcome.value[0]?.status !== 'ok') throw new Error(`status ${outcome.value[0]?.status}`);
  return outcome;
}
