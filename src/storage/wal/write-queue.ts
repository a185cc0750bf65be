import type { LogRecord } from './format.ts';

/** An `append` or `reset` call that is waiting to be written. */
export interface PendingWrite {
  readonly records: readonly LogRecord[];
  readonly mustSync: boolean;
  /** Once this call is queued, entries above this index no longer count as durable. */
  readonly keepsIndex: number;
  readonly done: () => void;
}

/** The result of taking records from the queue for one write. */
export interface Taken {
  /** True if any call whose records were taken requires a sync. */
  readonly mustSync: boolean;
  /** The calls whose records have all been taken. */
  readonly finished: readonly PendingWrite[];
}

/** A FIFO queue of calls waiting to be written. A call may span several writes, but a record never does. */
export class WriteQueue {
  readonly #pending: PendingWrite[] = [];
  /** The number of records already taken from the first call. */
  #taken = 0;

  get length(): number {
    return this.#pending.length;
  }

  /** The highest index that may be reported as durable, given the queued calls. */
  get keepsIndex(): number {
    return this.#pending.reduce((lowest, { keepsIndex }) => Math.min(lowest, keepsIndex), Infinity);
  }

  /** The record that is written next. */
  get next(): LogRecord | undefined {
    return this.#pending[0]?.records[this.#taken];
  }

  push(pending: PendingWrite): void {
    this.#pending.push(pending);
  }

  clear(): void {
    this.#pending.length = 0;
    this.#taken = 0;
  }

  /** Passes records to `add` until it rejects one. */
  take(add: (record: LogRecord) => boolean): Taken {
    let mustSync = false;
    let finished = 0;
    for (const pending of this.#pending) {
      const start = this.#taken;
      while (this.#taken < pending.records.length) {
        const record = pending.records[this.#taken];
        if (record === undefined || !add(record)) break;
        this.#taken++;
      }
      const complete = this.#taken === pending.records.length;
      if (complete || this.#taken > start) mustSync ||= pending.mustSync;
      if (!complete) break;
      this.#taken = 0;
      finished++;
    }
    return { mustSync, finished: this.#pending.splice(0, finished) };
  }
}
