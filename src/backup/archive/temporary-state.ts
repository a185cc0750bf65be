/** A copy of a cluster's state in a temporary directory, built from a snapshot and the log. It needs the server's native store. */
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { poll } from '../../base/retry.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { randomPrng } from '../../base/random-prng.ts';
import { describeRelease, isOtherDraft, RELEASE, type ReleaseDraft } from '../../common/releases.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { releaseNeededBy } from '../../replication/replica/log/envelope.ts';
import { LogReplay } from '../../replication/replica/apply/log-replay.ts';
import { isOutOfSpace } from '../../storage/store/backend.ts';
import { openLmdbStore } from '../../storage/store/lmdb-backend.ts';
import type { Position, Store } from '../../storage/store/store.ts';
import { MigratingMachine } from '../../state/frozen/migrating-machine.ts';
import { temporaryDirectory } from '../../common/own-directories.ts';
import type { Chunks } from '../storage/storage.ts';

/** A replay waits for the disk once this much is only in memory. */
const DIRTY_BYTES_MAX = 128 * 1024 * 1024;
const DISK_POLL_MS = 5;
/** The cluster that is restored can be unavailable for long. */
const HELD_MS_MAX = 24 * 60 * 60 * 1_000;

export class TemporaryState implements AsyncDisposable {
  readonly directory: string;
  readonly store: Store;
  readonly machine: MigratingMachine;
  readonly #source: string;
  readonly #signal: AbortSignal;
  #log: LogReplay | null = null;
  #failure: Error | null = null;

  /** `source` names the origin of the state in messages. `prefix` starts the name of the directory. */
  constructor(source: string, signal: AbortSignal, prefix = 'kvraft-') {
    this.#source = source;
    this.#signal = signal;
    this.directory = mkdtempSync(join(temporaryDirectory(), prefix));
    this.store = openLmdbStore(join(this.directory, 'state'), {
      clock: nodeClock,
      prng: randomPrng(),
      snapshotIdleMsMax: HELD_MS_MAX,
    });
    this.machine = new MigratingMachine(this.store, { valueBytesMax: limits.valueBytesCeiling });
    this.store.beforeFreeze = (bytesMax) => this.machine.save(bytesMax);
    this.store.onFatal = (error) => (this.#failure = error);
  }

  /** The last applied entry. */
  get index(): number {
    return this.store.position.index;
  }

  /** Whether to await `checkpoint` before the next entry. */
  get needsCheckpoint(): boolean {
    return this.store.dirtyBytes > DIRTY_BYTES_MAX || this.machine.needsReload;
  }

  /** Can be called again if it fails. `apply` runs each command of the entries that follow. */
  async install(
    snapshot: Position & ReleaseDraft,
    chunks: Chunks,
    apply: StateMachine['apply'] = (...command) => this.machine.apply(...command),
  ): Promise<void> {
    this.#checkRelease(snapshot);
    const { index, term, stampMs } = snapshot;
    const install = this.store.beginInstall({ index, term, stampMs });
    try {
      const write = promisify(install.write.bind(install));
      for await (const chunk of chunks) {
        this.check();
        await write(chunk);
      }
      await promisify(install.finish.bind(install))();
    } catch (error) {
      install.abort();
      throw error instanceof KvraftError ? this.#withAdvice(error) : error;
    }
    install.commit();
    this.machine.load();
    this.#log = new LogReplay(this.store, { apply, upgrade: this.machine.upgrade.bind(this.machine) });
  }

  apply(entry: Entry): void {
    const needs = releaseNeededBy([entry]);
    if (needs !== null) this.#checkRelease(needs);
    this.store.setLogDurable(entry.index);
    this.#log?.apply(entry);
  }

  /** A checkpoint on a full disk is retried without end, so this polls instead of waiting for a callback. */
  async checkpoint(): Promise<void> {
    const isDurable = (attempts: number): boolean => {
      if (attempts > 0) this.check();
      if (this.store.durablePosition.index >= this.index) return true;
      this.store.checkpoint();
      return false;
    };
    await poll(isDurable, { delayMs: DISK_POLL_MS });
    if (this.machine.needsReload) this.machine.load();
  }

  /** Checkpoints if that is needed, and tolerates a full disk. Returns why no entry can be applied for now, or null. */
  async prepareToApply(): Promise<string | null> {
    try {
      if (this.needsCheckpoint) await this.checkpoint();
      this.check();
      return null;
    } catch (error) {
      const { checkpointError } = this.store;
      const isFull = checkpointError !== null && isOutOfSpace(checkpointError);
      if (!isFull || this.#failure !== null || this.#signal.aborted) throw error;
      return this.needsCheckpoint ? messageOf(error) : null;
    }
  }

  /** Throws after an interruption or a failure of the disk. */
  check(): void {
    if (this.#signal.aborted) throw new KvraftError('ABORTED', 'interrupted');
    const failure = this.#failure ?? this.store.checkpointError;
    if (failure !== null) throw this.#withAdvice(failure);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await new Promise((resolve) => this.store.close(resolve));
    await rm(this.directory, { recursive: true, force: true });
  }

  #withAdvice(cause: Error): Error {
    if (!isOutOfSpace(cause)) return cause;
    const message = `${dirname(this.directory)} has no space for a temporary copy of the data: set TMPDIR to a larger disk (${cause.message})`;
    return new KvraftError('INVALID_CONFIG', message, { cause });
  }

  #checkRelease(needs: ReleaseDraft): void {
    if (needs.release <= RELEASE && !isOtherDraft(needs)) return;
    const message = `${this.#source} needs a version of kvraft that supports ${describeRelease(needs)}`;
    throw new KvraftError('UNSUPPORTED_VERSION', message);
  }
}
