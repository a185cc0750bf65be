/** Rebuilds one state of a continuous backup in a temporary store. Import this module on demand: in kvraft-client, it is empty. */
import { createHash } from 'node:crypto';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { KvraftError } from '../../../base/errors.ts';
import { limits } from '../../../base/limits.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { randomPrng } from '../../../base/random-prng.ts';
import { describeRelease, isOtherDraft, RELEASE, type ReleaseDraft } from '../../../base/releases.ts';
import type { Entry } from '../../../replication/raft/types.ts';
import { releaseNeededBy } from '../../../replication/replica/envelope.ts';
import { decodePage } from '../../../replication/replica/log-export.ts';
import { LogReplay } from '../../../replication/replica/log-replay.ts';
import { isOutOfSpace } from '../../../replication/store/backend.ts';
import { openLmdbStore } from '../../../replication/store/lmdb-backend.ts';
import type { HeldState, Store } from '../../../replication/store/store.ts';
import { programVersion } from '../../../server/program-version.ts';
import { StateBackup } from '../../../state/backup/backup.ts';
import { BackupWriter } from '../../../state/backup/writer.ts';
import { KvStateMachine } from '../../../state/machine.ts';
import { temporaryDirectory } from '../../own-directories.ts';
import { damaged } from '../blocks.ts';
import type { Chunks } from '../storage/storage.ts';
import type { DeletionFinder } from './deletions.ts';
import type { OpenObject } from './object-format.ts';
import { markText, type Plan } from './selection.ts';
import { timeText, type ArchiveObject, type Mark, type Segment } from './timelines.ts';

/** The replay waits for the disk once this much is only in memory. */
const DIRTY_BYTES_MAX = 128 * 1024 * 1024;
const DISK_POLL_MS = 5;
/** The cluster that is restored can be unavailable for long. */
const HELD_MS_MAX = 24 * 60 * 60 * 1_000;

export class Replay implements AsyncDisposable {
  readonly #plan: Plan;
  readonly #prefix: string;
  readonly #signal: AbortSignal;
  readonly #finder: DeletionFinder | undefined;
  readonly #directory = mkdtempSync(join(temporaryDirectory(), 'kvraft-'));
  readonly #store: Store;
  readonly #machine: KvStateMachine;
  #log: LogReplay | null = null;
  #held: HeldState | null = null;
  #failure: Error | null = null;
  /** A wall-clock time at which the state was current. It goes back if the cluster's clock did. */
  #timeMs = 0;
  /** The version before the last transaction. */
  #previousVersion = 0;

  /** `prefix` is that of the storage. */
  constructor(plan: Plan, prefix: string, signal: AbortSignal, finder?: DeletionFinder) {
    this.#plan = plan;
    this.#prefix = prefix;
    this.#signal = signal;
    this.#finder = finder;
    const store = openLmdbStore(join(this.#directory, 'state'), {
      clock: nodeClock,
      prng: randomPrng(),
      snapshotIdleMsMax: HELD_MS_MAX,
    });
    const machine = new KvStateMachine(store, { valueBytesMax: limits.valueBytesCeiling });
    store.beforeFreeze = (bytesMax) => machine.save(bytesMax);
    store.onFatal = (error) => (this.#failure = error);
    machine.gate = (op, batch) => {
      finder?.begin(machine, op, batch);
      return this.#beginTransaction();
    };
    if (finder !== undefined) machine.onKeyChange = (_version, key) => finder.changed(machine, key);
    this.#store = store;
    this.#machine = machine;
  }

  /** The last applied entry. */
  get index(): number {
    return this.#store.position.index;
  }

  get reached(): Pick<Mark, 'timeMs' | 'version'> {
    return { timeMs: this.#timeMs, version: this.#machine.version };
  }

  /** Whether the requested state has been reached. */
  get isDone(): boolean {
    const { by, value } = this.#plan.to;
    if (by === 'timeMs' && this.index < this.#plan.indexMin) return false;
    return (by === 'index' ? this.index : this.reached[by]) >= value;
  }

  /** If the last transaction has passed the requested version: the version before it. Otherwise null. */
  get overshotFrom(): number | null {
    const { by, value } = this.#plan.to;
    return by === 'version' && this.#machine.version > value ? this.#previousVersion : null;
  }

  /** Describes the state, for messages. */
  get name(): string {
    return `${this.#prefix || '.'} as of ${markText(this.reached)}`;
  }

  /** Can be called again with another snapshot if it fails. */
  async install({ name, index, term, timeMs }: ArchiveObject, { head, blocks }: OpenObject): Promise<void> {
    if (head.snapshot === undefined) throw damaged(this.#prefix + name, 'it is not a snapshot');
    this.#checkRelease(head.snapshot);
    const install = this.#store.beginInstall({ index, term, stampMs: head.snapshot.stampMs });
    try {
      const write = promisify(install.write.bind(install));
      for await (const chunk of blocks) {
        this.#check();
        await write(chunk);
      }
      await promisify(install.finish.bind(install))();
    } catch (error) {
      install.abort();
      if (!(error instanceof KvraftError)) throw error;
      throw error.code === 'PROTOCOL' ? damaged(this.#prefix + name, error.message) : this.#withAdvice(error);
    }
    install.commit();
    const machine = this.#machine;
    machine.load();
    this.#timeMs = this.#plan.to.by === 'timeMs' ? Math.min(timeMs, this.#plan.to.value) : timeMs;
    this.#log = new LogReplay(this.#store, {
      upgrade: (release, stampMs) => machine.upgrade(release, stampMs),
      apply: (...command) => {
        if (this.#beginTransaction()) machine.apply(...command);
        this.#finder?.end(machine);
      },
    });
  }

  /** Applies the entries of a segment that follow the state, up to the requested point. */
  async apply(segment: Segment, pages: Chunks): Promise<void> {
    let { after } = segment;
    for await (const page of pages) {
      for (const entry of decodePage(page, after)) {
        after = entry.index;
        if (entry.index <= this.index) continue;
        // Further entries can have the same timestamp, so the state is complete only up to the millisecond before.
        this.#passTime(entry.stampMs + (this.#machine.epochMs ?? 0) - 1);
        if (this.isDone) return;
        this.#applyEntry(entry);
        if (this.#store.dirtyBytes > DIRTY_BYTES_MAX) await this.#checkpoint();
      }
      if (this.isDone && after < segment.index) return;
      await nextTurn();
      this.#check();
    }
    if (after !== segment.index) throw damaged(this.#prefix + segment.name, `it ends at log entry ${after}`);
    this.#passTime(segment.timeMs);
  }

  /** False if the whole segment has been applied, and has led to another state than on the server. */
  matches({ index }: Segment, stateHash: string | undefined): boolean {
    const isWhole = this.index === index && !(this.#plan.to.by === 'version' && this.isDone);
    return !isWhole || stateHash === undefined || stateHash === this.#machine.stateHash();
  }

  /** Encodes the state as an ordinary backup. The same state has the same id, so that an interrupted restore can resume. */
  async *backup(highestVersion: number): Chunks {
    if (this.#machine.isHalfRestored)
      throw new KvraftError(
        'NOT_FOUND',
        `${this.name} cannot be restored, because a restore was in progress at that time`,
      );
    if (this.#held === null) await this.#checkpoint();
    const held = (this.#held ??= this.#store.holdState());
    const stampMs = Math.max(held.position.stampMs, this.#timeMs - (this.#machine.epochMs ?? 0));
    const backup = new StateBackup(held, stampMs);
    const { keys: _keys, ...facts } = backup.facts;
    const { clusterId } = this.#plan.period.timeline;
    const id = createHash('sha256')
      .update(JSON.stringify([clusterId, this.index, facts]))
      .digest('hex')
      .slice(0, 32);
    const output: Uint8Array[] = [];
    const writer = new BackupWriter(async (bytes) => void output.push(bytes));
    await writer.begin({
      id,
      clusterId,
      takenAt: timeText(this.#timeMs),
      ...facts,
      highestVersion,
      program: programVersion,
    });
    for (let block; (block = backup.next(limits.snapshotChunkBytes)) !== null; this.#check()) {
      await writer.add(block);
      yield* output.splice(0);
    }
    await writer.finish();
    yield* output;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await new Promise((resolve) => this.#store.close(resolve));
    await rm(this.#directory, { recursive: true, force: true });
  }

  #applyEntry(entry: Entry): void {
    const needs = releaseNeededBy([entry]);
    if (needs !== null) this.#checkRelease(needs);
    this.#store.setLogDurable(entry.index);
    this.#log?.apply(entry);
  }

  /** Returns false once the requested version has been reached. */
  #beginTransaction(): boolean {
    if (this.#plan.to.by === 'version' && this.isDone) return false;
    this.#previousVersion = this.#machine.version;
    return true;
  }

  #passTime(timeMs: number): void {
    const { by, value } = this.#plan.to;
    if (by === 'version' && this.isDone) return;
    this.#timeMs = Math.min(timeMs, by === 'timeMs' ? value : Infinity);
  }

  /** A checkpoint on a full disk is retried without end, so this polls instead of waiting for a callback. */
  async #checkpoint(): Promise<void> {
    while (this.#store.durablePosition.index < this.index) {
      this.#store.checkpoint();
      await sleep(DISK_POLL_MS);
      this.#check();
    }
  }

  #check(): void {
    if (this.#signal.aborted) throw new KvraftError('ABORTED', 'interrupted');
    const failure = this.#failure ?? this.#store.checkpointError;
    if (failure !== null) throw this.#withAdvice(failure);
  }

  #withAdvice(cause: Error): Error {
    if (!isOutOfSpace(cause)) return cause;
    const message = `${dirname(this.#directory)} has no space for a temporary copy of the data: set TMPDIR to a larger disk (${cause.message})`;
    return new KvraftError('INVALID_CONFIG', message, { cause });
  }

  #checkRelease(needs: ReleaseDraft): void {
    if (needs.release <= RELEASE && !isOtherDraft(needs)) return;
    const message = `the backup in ${this.#prefix || '.'} needs a version of kvraft that supports ${describeRelease(needs)}`;
    throw new KvraftError('UNSUPPORTED_VERSION', message);
  }
}
