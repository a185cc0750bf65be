import { KvraftError } from '../common/errors.ts';
import type { Fields } from '../common/fields.ts';
import type { OpResult } from '../api/rpc/rpc-replies.ts';
import type { Op, RpcRequest } from '../api/rpc/rpc-requests.ts';
import type { BatchResult } from './client.ts';
import { fenceOf, timeoutMs, viewOf } from './input.ts';
import type { CallOptions, WriteOptions } from './options.ts';
import type { ClientParts } from './parts.ts';
import { batchFailureOf, failureOf } from '../api/wire/op-failures.ts';
import { onAbort } from '../base/on-abort.ts';
import type { ClientCore } from './core.ts';
import { endError, type CallOutcome, type PendingCall } from './pending-call.ts';

/** Wraps a core call in a promise that a signal can abort. */
export function promised<T>(
  core: ClientCore,
  signal: AbortSignal | undefined,
  start: (done: (outcome: CallOutcome<T>) => void) => PendingCall,
): Promise<T> {
  return new Promise((resolve, reject) => {
    if (core.isClosed) return reject(endError('CLOSED', false, undefined));
    if (signal?.aborted === true) return reject(endError('ABORTED', false, signal.reason));
    let forget: (() => void) | null = null;
    const call = start((outcome) => {
      forget?.();
      if (outcome.ok) resolve(outcome.value);
      else reject(outcome.error);
    });
    if (signal !== undefined) forget = onAbort(signal, () => call.end('ABORTED', signal.reason));
  });
}

/** The new value in the result of an increment. */
export const counterOf = ({ value }: OpResult): bigint =>
  BigInt(value ? viewOf(value).toString('latin1') : 0);

/** Sends operations and requests with a call's options, and throws if they fail. */
export class Sender {
  readonly #parts: ClientParts;

  constructor(parts: ClientParts) {
    this.#parts = parts;
  }

  write(op: Op, options: WriteOptions): Promise<OpResult> {
    return this.#parts.traced([op.op], async () => {
      const result = await this.#writeOne(op, options);
      const failure = failureOf(op, result);
      if (failure !== null) throw failure;
      return result;
    });
  }

  /** Like `write`, but leaves the result's status to the caller. */
  perform(op: Op, options: WriteOptions): Promise<OpResult> {
    return this.#parts.traced([op.op], () => this.#writeOne(op, options));
  }

  /** Applies the operations atomically. */
  batch(ops: readonly Op[], options: WriteOptions): Promise<BatchResult> {
    const names = ops.map(({ op }) => op);
    return this.#parts.traced(names, async () => {
      const results = await this.#write(ops, true, options);
      const failure = batchFailureOf(ops, results);
      if (failure !== null) throw failure;
      return {
        versions: results.map(({ status, version }, i) =>
          status === 'not-found' || ops[i]?.op === 'check' ? null : version,
        ),
        values: results.map((result, i) => (ops[i]?.op === 'increment' ? counterOf(result) : null)),
      };
    });
  }

  /** Sends a read-only request. */
  ask<T>(request: RpcRequest, parse: (fields: Fields) => T, options: CallOptions): Promise<T> {
    const { core, traced } = this.#parts;
    const deadlineMs = this.deadlineMs(options);
    return traced([request.type], () =>
      promised<T>(core, options.signal, (done) =>
        core.call({ request, parse, deadlineMs, waits: false, only: null }, done),
      ),
    );
  }

  /** Returns the deadline, on the monotonic clock, of a call that starts now. */
  deadlineMs(options: CallOptions): number {
    return this.#parts.clock.monotonicMs() + this.timeoutMs(options);
  }

  timeoutMs({ timeout }: CallOptions): number {
    return timeout === undefined ? this.#parts.timeoutMs : timeoutMs(timeout, 'timeout');
  }

  async #writeOne(op: Op, options: WriteOptions): Promise<OpResult> {
    const [result] = await this.#write([op], false, options);
    if (result !== undefined) return result;
    throw new KvraftError('INTERNAL', 'the server returned no result for a write', { outcome: 'unknown' });
  }

  #write(ops: readonly Op[], atomic: boolean, options: WriteOptions): Promise<readonly OpResult[]> {
    const { core, bringsBack } = this.#parts;
    core.checkSizes(ops, bringsBack);
    const fence = fenceOf(options.fence);
    const deadlineMs = this.deadlineMs(options);
    return promised(core, options.signal, (done) =>
      core.write({ ops, atomic, fence, bringsBack, deadlineMs }, done),
    );
  }
}
