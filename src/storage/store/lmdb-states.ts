import type { EventEmitter } from 'node:events';
import { diskError } from './backend.ts';
import type { Env } from './lmdb-env.ts';
import { DATA_FILE } from './lmdb-file.ts';
import { PageFile } from './lmdb-page-file.ts';
import { EnvReader } from './lmdb-reader.ts';
import { EntryTree } from './lmdb-tree.ts';

/** The library emits `begin-transaction` when it renews its read transaction, which it resets with a timer. */
type RenewingEnv = Env & EventEmitter & { ensureReadTxn(): void };

/**
 * Provides the states of an open environment as trees. Each is read under a transaction of LMDB, which keeps the writer
 * from reusing the pages of the transaction's state and of all later ones. All methods throw `STORE_DAMAGED`.
 */
export class EnvStates {
  readonly env: RenewingEnv;
  /** Stays open, because a shrink puts another file at its path. */
  readonly #file: PageFile;
  readonly #mapped: PageFile;
  #tree: EntryTree | null = null;
  /** Whether `#tree` has been brought up to date since the read transaction began. */
  #isProtected = false;
  /** The log index of a write that no read has seen yet. */
  #writtenIndex: number | null = null;

  /** Takes over the environment, and closes it if this throws. */
  constructor(directory: string, env: Env) {
    try {
      this.#file = PageFile.open(`${directory}/${DATA_FILE}`);
    } catch (error) {
      void env.close();
      throw diskError(error, `cannot open the state in ${directory}`);
    }
    this.#mapped = this.#file.mapped();
    this.env = env as RenewingEnv;
    // The library overrides `on` with a method that fails for this event.
    this.env.addListener('begin-transaction', () => (this.#isProtected = false));
  }

  /** Returns a state that is at least as new as the last `noteWrite`. It is valid until the caller yields. */
  readonly current = (): EntryTree => {
    this.env.ensureReadTxn();
    if (this.#isProtected && this.#tree !== null) return this.#tree;
    this.#beginTransaction();
    if (this.#tree === null) this.#tree = new EntryTree(this.#mapped);
    else if (!this.#mapped.isLatest(this.#tree.meta)) this.#tree.reload();
    this.#verifyWrite(this.#tree);
    this.#isProtected = true;
    return this.#tree;
  };

  /**
   * Returns the latest state for a pass over all of it, in `reused` if that is of this file. It is valid until the caller
   * yields. It does not use the map, so that the pass survives a bad sector and does not fill the process's memory.
   */
  forPass(reused: EntryTree | null): EntryTree {
    this.#beginTransaction();
    if (reused?.file !== this.#file) return new EntryTree(this.#file);
    reused.reload();
    return reused;
  }

  /** Keeps the state that `forPass` has just returned valid, until the returned function is called. */
  hold(): () => void {
    const transaction = this.env.useReadTransaction();
    return () => transaction.done();
  }

  /** Makes later reads see the completed write of this log index. */
  noteWrite(index: number): void {
    this.env.resetReadTxn();
    this.#writtenIndex = index;
  }

  async close(): Promise<void> {
    try {
      this.#file.close();
    } finally {
      await this.env.close();
    }
  }

  /** A damaged transaction number can make the older meta page look like the newer one. */
  #verifyWrite(tree: EntryTree): void {
    if (this.#writtenIndex === null) return;
    const { position } = new EnvReader(() => tree).positionRecord(this.#file.path);
    if (position.index < this.#writtenIndex) throw this.#file.damaged((tree.meta.transaction + 1) % 2);
    this.#writtenIndex = null;
  }

  /** `ensureReadTxn` alone would leave that to the library's next read. */
  #beginTransaction(): void {
    this.env.useReadTransaction().done();
  }
}
