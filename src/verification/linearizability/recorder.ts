import type { History, HistoryHeader, Invocation, Operation, OperationResult } from './history.ts';

/** Records calls and returns as a history, with timestamps that preserve the observed order. */
export class HistoryRecorder {
  readonly #nowMs: () => number;
  readonly #header: HistoryHeader;
  readonly #operations: Operation[] = [];
  #lastMs = -Infinity;

  constructor(nowMs: () => number, header: HistoryHeader = {}) {
    this.#nowMs = nowMs;
    this.#header = header;
  }

  /** Records that `client` is about to send an operation. Call at most one method of the returned object. */
  call(client: string, invocation: Invocation): RecordedCall {
    const index = this.#operations.length;
    const base = { ...invocation, client, callMs: this.#tick() };
    this.#operations.push({ ...base, returnMs: null, outcome: 'unknown' });
    return {
      ok: (result) => {
        this.#operations[index] = { ...base, returnMs: this.#tick(), outcome: 'ok', result };
      },
      fail: () => {
        this.#operations[index] = { ...base, returnMs: this.#tick(), outcome: 'fail' };
      },
      unknown: () => {
        this.#operations[index] = { ...base, returnMs: this.#tick(), outcome: 'unknown' };
      },
    };
  }

  /** Returns the history so far. Pending operations have an unknown outcome. */
  history(): History {
    return { header: this.#header, operations: [...this.#operations] };
  }

  /**
   * Returns a strictly increasing timestamp (by at least a nanosecond), because equal times would count as concurrent.
   */
  #tick(): number {
    this.#lastMs = Math.max(this.#nowMs(), this.#lastMs + 1e-6);
    return this.#lastMs;
  }
}

/** Records the outcome of a pending operation. */
export interface RecordedCall {
  ok(result: OperationResult): void;
  fail(): void;
  unknown(): void;
}
