import { assert } from '../base/assert.ts';
import { nodeClock } from '../base/node-clock.ts';
import { sortedRecords, type StoredRecord } from './batch-format.ts';
import { POSITION_KEY } from './keys.ts';
import type { Env } from './lmdb-env.ts';
import { endPrintedLine, failureOf, freeIn, throwCause } from './lmdb-failures.ts';
import { writeJournal } from './lmdb-journal.ts';
import { decodePosition, encodePosition, type PositionRecord } from './position-record.ts';
import { sealedBytes, sealValue } from './sealed-value.ts';

/** Of so many attempts on a disk that has not got more space since, one is made. */
const TRIES_PER_QUESTION = 30;

/**
 * So much memory for the values of a transaction is used again and again: fresh one costs more than what is written to it. It is enough
 * for the fewest keys of a transaction with values of 4 KiB.
 */
const ROOM_BYTES = 8 * 1024 * 1024;

/** Keys of a transaction, at least; more while it takes less than this time, milliseconds. */
const TRANSACTION_KEYS = 1_000;
const TRANSACTION_MS = 8;

/**
 * Writes batches into one environment.
 *
 * A large one goes in many transactions, each of which holds the disk and memory for little: its pages are as many as its keys
 * when these are spread over a large state. Until the last one has come, a journal has what is missing.
 *
 * Each transaction is queued as a whole and then written by native code (`env.batch`), not by `transactionSync`: that
 * holds a lock while JavaScript runs, and a process that exits, or a program that terminates its worker threads,
 * in that moment would wait for the lock for ever. Both ways make the same system calls: data, fdatasync, and the
 * meta page through a file opened with O_DSYNC; only then is the batch visible, and the promise resolved.
 */
export class EnvWriter {
  readonly #folder: string;
  readonly #env: Env;
  /** The last write failed: the environment may be broken for good. */
  #suspect = false;
  /** What was free when a write found no room, which is tried again every second; null if the last one did. */
  #lack: { readonly freeBytes: number; tries: number } | null = null;
  #room: Buffer<ArrayBuffer> = Buffer.alloc(0);

  constructor(folder: string, env: Env) {
    this.#folder = folder;
    this.#env = env;
  }

  close(): Promise<void> {
    return this.#env.close();
  }

  /** Writes encoded entries (batch-format.ts), each key once, and the position. Durable when it resolves, and at once or not at all. */
  async write(pieces: readonly Uint8Array[], position: Uint8Array | null): Promise<void> {
    const records = sortedRecords(pieces);
    if (position === null || records.length <= TRANSACTION_KEYS) return this.#transact(records, position);
    this.#assertUsable();
    const record = decodePosition(position, this.#folder);
    const before = this.#positionRecord();
    if (before?.hasJournal === true) {
      // An earlier attempt at this write came so far, or a crash cut it short: the journal has the same entries.
      const isSame = before.position.index === record.position.index;
      assert(isSame, 'a write that was begun is ended before the next');
    } else {
      writeJournal(this.#folder, pieces);
      await this.#transact([], encodePosition({ ...record, hasJournal: true }));
    }
    await this.#transactInParts(records, position);
  }

  /** What the environment says of itself; null for one that is being staged. */
  #positionRecord(): PositionRecord | null {
    this.#env.resetReadTxn();
    const record = this.#env.get(POSITION_KEY);
    // Else the transaction that it was read in would hold pages for as long as this thread waits.
    this.#env.resetReadTxn();
    return record === undefined ? null : decodePosition(record, this.#folder);
  }

  /** The position goes with the last part. */
  async #transactInParts(records: readonly StoredRecord[], position: Uint8Array): Promise<void> {
    let size = TRANSACTION_KEYS;
    for (let from = 0; from < records.length;) {
      const to = Math.min(from + size, records.length);
      const startMs = nodeClock.monotonicMs();
      await this.#transact(records.slice(from, to), to === records.length ? position : null);
      const tookMs = nodeClock.monotonicMs() - startMs;
      size = Math.max(TRANSACTION_KEYS, Math.round(size * Math.min(2, TRANSACTION_MS / tookMs)));
      from = to;
    }
  }

  /** Entries come in the order of their keys: so a page is looked for once and written once, and a disk is read in one direction. */
  async #transact(records: readonly StoredRecord[], position: Uint8Array | null): Promise<void> {
    this.#assertRoom();
    this.#assertUsable();
    this.#suspect = true;
    const env = this.#env;
    const room = this.#roomFor(records);
    await env
      .batch(() => {
        // Within a batch these promises say nothing: the batch as a whole resolves or fails.
        let at = 0;
        for (const { key, value } of records) {
          if (value === null) {
            void env.remove(key);
            continue;
          }
          void env.put(key, sealValue(key, value, room, at));
          at += sealedBytes(value);
        }
        if (position !== null) void env.put(POSITION_KEY, position);
      })
      .catch(throwCause)
      .catch((error: unknown) => this.#failed(error));
    this.#suspect = false;
    this.#lack = null;
  }

  #failed(error: unknown): never {
    endPrintedLine(error, this.#folder);
    if (failureOf(error, this.#folder).code === 'ENOSPC') {
      const { freeBytes = 0, tries = 0 } = this.#lack ?? {};
      this.#lack = { freeBytes: Math.max(freeIn(this.#folder), freeBytes), tries };
    }
    throw error;
  }

  /** A failed write of the meta page breaks an environment; the next batch would wait for ever, this throws. */
  #assertUsable(): void {
    if (this.#suspect) this.#env.transactionSync(() => undefined);
  }

  /**
   * Throws where a write has found no room and there is no more of it now: LMDB would only print so again. Now and then it is asked all the
   * same, for it may have pages to use again.
   */
  #assertRoom(): void {
    const lack = this.#lack;
    if (lack === null || ++lack.tries % TRIES_PER_QUESTION === 0) return;
    const free = freeIn(this.#folder);
    if (free > lack.freeBytes || free === Infinity) return;
    throw Object.assign(new Error('the disk is full'), { code: 'ENOSPC' });
  }

  /** Memory for their values with their seals; the library takes none that is shared. What it held before is void. */
  #roomFor(records: readonly StoredRecord[]): Buffer<ArrayBuffer> {
    const bytes = records.reduce((sum, { value }) => sum + (value === null ? 0 : sealedBytes(value)), 0);
    if (bytes > ROOM_BYTES) return Buffer.allocUnsafeSlow(bytes);
    if (bytes > this.#room.length) this.#room = Buffer.allocUnsafeSlow(Math.min(2 * bytes, ROOM_BYTES));
    return this.#room;
  }
}
