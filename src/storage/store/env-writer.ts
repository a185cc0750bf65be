import { pause } from '../../base/retry.ts';
import { assert } from '../../base/assert.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { stateClosed } from './backend.ts';
import { sortedRecords, type StoredRecord } from './batch-format.ts';
import { truncateTo } from './lmdb-held-space.ts';
import { LAST_KEY, POSITION_KEY } from './keys.ts';
import { pagedBytes, type Env } from './lmdb-env.ts';
import { endPrintedLine, failureOf, freeIn, throwCause } from './lmdb-failures.ts';
import { DATA_FILE, dataFileBytes } from './lmdb-file.ts';
import { trimJournal, writeJournal } from './lmdb-journal.ts';
import { sparseRun } from './lmdb-pack.ts';
import { EnvReader } from './lmdb-reader.ts';
import { EnvStates } from './lmdb-states.ts';
import type { EntryTree } from './lmdb-tree.ts';
import { verifyBeforeWrite } from './lmdb-write-check.ts';
import { growthOf } from './lmdb-write-size.ts';
import { withLinks } from './long-keys.ts';
import { decodePosition, encodePosition } from './position-record.ts';
import { sealedBytes, sealValue } from './sealed-value.ts';
import type { StateKey } from './store.ts';

/** While a full disk has gained no free space, only one in this many attempts reaches LMDB. */
const TRIES_PER_PROBE = 30;

/**
 * The maximum size of the reusable buffer for a transaction's values. Fresh memory would cost more than
 * filling it. This fits the smallest transaction with 4 KiB values.
 */
const VALUE_BUFFER_BYTES = 8 * 1024 * 1024;

/** The minimum number of keys per transaction. Transactions grow while they take less than `TRANSACTION_MS`. */
const TRANSACTION_KEYS = 1_000;
const TRANSACTION_MS = 8;
/** Where even an empty transaction takes longer, the minimum rises in proportion, as far as the memory for dirty pages allows. */
const SLOW_DISK_KEYS_MAX = 8_000;

/**
 * A transaction copies about one page per key, and the file never gives that space back. Each key therefore needs this much
 * free disk space, down to a minimum of keys.
 */
const FREE_BYTES_PER_KEY = 128 * 1024;
const FULL_DISK_KEYS = 32;
/** Copied pages can be reused only after the main thread has ended its current read transaction. */
const READER_PAUSE_MS = 10;

const APPEND = { append: true } as const;
/** The library declares this option only for `putSync`. */
type AppendingEnv = Env & { put(key: StateKey, value: Uint8Array, options: typeof APPEND): Promise<boolean> };

/** An append has a promise of its own, whose rejection repeats that of its batch. */
const ignoreFailure = (error: unknown): Promise<void> => throwCause(error).catch(() => undefined);

/**
 * Writes batches to one LMDB environment.
 *
 * A large batch is split into many transactions, so that each occupies the disk briefly and needs little
 * memory: in a large state, a transaction can dirty one page per key. A journal covers the missing entries
 * until the last transaction commits.
 *
 * Each transaction is queued whole and then written by native code (`env.batch`). `transactionSync` would
 * hold a lock while JavaScript runs, and a process that exits or terminates its worker threads at that moment
 * would wait for the lock forever. Both methods make the same system calls: write the data, fdatasync, then
 * write the meta page through a descriptor opened with O_DSYNC. Only then does the batch become visible and
 * the promise resolve.
 */
export class EnvWriter {
  /** True while a write is durable in the journal, but incomplete. */
  isJournaled = false;
  /** Makes a journaled write end after its current transaction. */
  mustStop = false;
  readonly #directory: string;
  readonly #env: Env;
  readonly #states: EnvStates;
  /** True if the last write failed, which may have broken the environment permanently. */
  #suspect = false;
  /**
   * The free space when a write last failed on a full disk, and the retries since (one per second). Null
   * after a success.
   */
  #lack: { readonly freeBytes: number; tries: number } | null = null;
  #buffer: Buffer<ArrayBuffer> = Buffer.alloc(0);
  #keysMin = TRANSACTION_KEYS;

  constructor(directory: string, env: Env) {
    this.#directory = directory;
    this.#env = env;
    this.#states = new EnvStates(directory, env);
  }

  close(): Promise<void> {
    return this.#states.close();
  }

  /**
   * Atomically writes encoded entries (batch-format.ts), each key at most once, and the position. Resolves
   * once they are durable.
   */
  async write(chunks: readonly Uint8Array[], position: Uint8Array | null): Promise<void> {
    const records = sortedRecords(chunks);
    const freeBytes = this.#freeBytes;
    if (position === null || records.length <= Math.min(TRANSACTION_KEYS, keysWithin(freeBytes)))
      await this.#transact(withLinks(records), position, freeBytes);
    else await this.#writeJournaled(chunks, records, position);
    this.isJournaled = false;
  }

  async #writeJournaled(
    chunks: readonly Uint8Array[],
    records: readonly StoredRecord[],
    position: Uint8Array,
  ): Promise<void> {
    this.#assertUsable();
    const record = decodePosition(position, this.#directory);
    const stored = this.position();
    const before = stored === null ? null : decodePosition(stored, this.#directory);
    if (before?.hasJournal === true) {
      // An earlier attempt, or one interrupted by a crash, has already journaled the same entries.
      const isSame = before.position.index === record.position.index;
      assert(isSame, 'an interrupted write finishes before the next one starts');
    } else {
      writeJournal(this.#directory, chunks);
      const startMs = nodeClock.monotonicMs();
      await this.#transact([], encodePosition({ ...record, hasJournal: true }));
      this.isJournaled = true;
      const slowdown = Math.max(1, Math.floor((nodeClock.monotonicMs() - startMs) / (2 * TRANSACTION_MS)));
      this.#keysMin = Math.min(slowdown * TRANSACTION_KEYS, SLOW_DISK_KEYS_MAX);
    }
    await this.writeInParts(records, position);
  }

  /** Packs a run of sparse pages, which changes no entry. Returns the key at which to continue, or null after the last one. */
  async pack(from: StateKey): Promise<StateKey | null> {
    const { writes, next } = this.#readLatest((tree) => sparseRun(tree, from));
    // Packing is optional, so its lack of space must not delay checkpoints, which may fit into free pages.
    const lack = this.#lack;
    this.#lack = lack && { ...lack };
    try {
      if (writes.length > 0) await this.#transact(writes, null);
    } catch (error) {
      this.#lack = lack;
      throw error;
    }
    return next;
  }

  /** The space that the file holds for new pages. */
  get heldBytes(): number {
    return Math.max(0, dataFileBytes(this.#directory) - pagedBytes(this.#env));
  }

  /** Frees the held space beyond these amounts. A journal that holds an incomplete write stays. */
  trim(journalBytes: number, pageBytes: number): void {
    this.#assertUsable();
    const stored = this.position();
    if (stored !== null && !decodePosition(stored, this.#directory).hasJournal)
      trimJournal(this.#directory, journalBytes);
    // On Windows, LMDB itself extends the file to the size of its map.
    if (process.platform !== 'win32')
      truncateTo(`${this.#directory}/${DATA_FILE}`, pagedBytes(this.#env) + pageBytes);
  }

  /** Reads the environment's encoded position record. Returns null while the environment is being staged. */
  position(): Uint8Array | null {
    return this.#readLatest((tree) => new EnvReader(() => tree).get(POSITION_KEY) ?? null);
  }

  /** Reads about `bytesMax` of entries, starting at a key. Throws `STORE_DAMAGED`. */
  read(start: StateKey, bytesMax: number): StoredRecord[] {
    return this.#readLatest((tree) => {
      const records: StoredRecord[] = [];
      let bytes = 0;
      for (const [key, value] of new EnvReader(() => tree).range({ start, end: LAST_KEY })) {
        records.push({ key, value });
        bytes += key.length + value.length;
        if (bytes >= bytesMax) break;
      }
      return records;
    });
  }

  /** Writes sorted records in several transactions, which is not atomic. The last one includes the position. */
  async writeInParts(records: readonly StoredRecord[], position: Uint8Array | null): Promise<void> {
    let size = this.#keysMin;
    for (let from = 0; from < records.length;) {
      if (this.mustStop) throw stateClosed();
      const freeBytes = this.#freeBytes;
      size = Math.min(size, keysWithin(freeBytes));
      const to = Math.min(from + size, records.length);
      const startMs = nodeClock.monotonicMs();
      await this.#transact(
        withLinks(records.slice(from, to)),
        to === records.length ? position : null,
        freeBytes,
      );
      const tookMs = nodeClock.monotonicMs() - startMs;
      if (keysWithin(freeBytes) < TRANSACTION_KEYS && this.#freeBytes < freeBytes)
        await pause(READER_PAUSE_MS);
      size = Math.max(this.#keysMin, Math.round(size * Math.min(2, TRANSACTION_MS / tookMs)));
      from = to;
    }
  }

  /** The space for new pages. */
  get #freeBytes(): number {
    try {
      return freeIn(this.#directory) + this.heldBytes;
    } catch {
      // The space is unknown, so only a failed write can show that the disk is full.
      return Infinity;
    }
  }

  #readLatest<T>(read: (tree: EntryTree) => T): T {
    this.#env.resetReadTxn();
    try {
      return read(this.#states.current());
    } finally {
      // Reset the read transaction, or it would pin pages for as long as this thread is idle.
      this.#env.resetReadTxn();
    }
  }

  /** The entries are sorted by key, so each page is located and written once and the disk is read in one direction. */
  async #transact(
    entries: readonly StoredRecord[],
    position: Uint8Array | null,
    freeBytes = this.#freeBytes,
  ): Promise<void> {
    this.#assertDiskSpace();
    this.#assertUsable();
    const written = position === null ? entries : [...entries, { key: POSITION_KEY, value: position }];
    let lastKey = this.#readLatest((tree) => {
      verifyBeforeWrite(tree, written);
      assertFits(tree, written, freeBytes);
      return position === null ? lastKeyOf(tree) : LAST_KEY;
    });
    this.#suspect = true;
    const env = this.#env;
    const buffer = this.#bufferFor(entries);
    await env
      .batch(() => {
        // Inside a batch, the individual promises carry no information: the whole batch succeeds or fails.
        let at = 0;
        for (const { key, value } of entries) {
          if (value === null) {
            void env.remove(key);
            continue;
          }
          const sealed = sealValue(key, value, buffer, at);
          // Appending fills each page, so a copy or a snapshot takes no more space than its original. LMDB would ignore a lower key.
          if (key <= lastKey) void env.put(key, sealed);
          else (env as AppendingEnv).put((lastKey = key), sealed, APPEND).catch(ignoreFailure);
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
    endPrintedLine(error, this.#directory);
    if (failureOf(error, this.#directory).code === 'ENOSPC') {
      const { freeBytes = 0, tries = 0 } = this.#lack ?? {};
      this.#lack = { freeBytes: Math.max(freeIn(this.#directory), freeBytes), tries };
    }
    throw error;
  }

  /** A failed meta page write breaks the environment. The next batch would hang forever, whereas this call throws. */
  #assertUsable(): void {
    if (this.#suspect) this.#env.transactionSync(() => undefined);
  }

  /**
   * Throws if the last write hit a full disk despite `assertFits` and no space has been freed since, because LMDB
   * would only print the same error again. An occasional attempt is let through, since LMDB may have pages to reuse.
   */
  #assertDiskSpace(): void {
    const lack = this.#lack;
    if (lack === null || ++lack.tries % TRIES_PER_PROBE === 0) return;
    const free = freeIn(this.#directory);
    if (free > lack.freeBytes || free === Infinity) return;
    throw diskFull();
  }

  /**
   * Returns a buffer for the records' checksummed values (the library rejects shared memory). Invalidates its
   * previous contents.
   */
  #bufferFor(records: readonly StoredRecord[]): Buffer<ArrayBuffer> {
    const bytes = records.reduce((sum, { value }) => sum + (value === null ? 0 : sealedBytes(value)), 0);
    if (bytes > VALUE_BUFFER_BYTES) return Buffer.allocUnsafeSlow(bytes);
    if (bytes > this.#buffer.length)
      this.#buffer = Buffer.allocUnsafeSlow(Math.min(2 * bytes, VALUE_BUFFER_BYTES));
    return this.#buffer;
  }
}

const diskFull = (): Error => Object.assign(new Error('the disk is full'), { code: 'ENOSPC' });

const keysWithin = (freeBytes: number): number =>
  Math.max(FULL_DISK_KEYS, Math.floor(freeBytes / FREE_BYTES_PER_KEY));

/** Throws if the disk has no space for a transaction. LMDB would print its failure to stderr, between the lines of the log. */
function assertFits(tree: EntryTree, records: readonly StoredRecord[], freeBytes: number): void {
  if (keysWithin(freeBytes) === FULL_DISK_KEYS && growthOf(tree, records) > freeBytes) throw diskFull();
}

/** Returns the verified last key of a tree, or an empty string if it has none. */
function lastKeyOf(tree: EntryTree): StateKey {
  const leaf = tree.leafOf(LAST_KEY);
  if (leaf === null) return '';
  tree.find(leaf, LAST_KEY);
  return leaf.page.key(leaf.page.count - 1);
}
