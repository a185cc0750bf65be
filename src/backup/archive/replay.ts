/** Rebuilds one state of a continuous backup in a temporary store. Import this module on demand: in kvraft-client, it is empty. */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { CrashRecord } from '../../common/crash-record.ts';
import { KvraftError } from '../../common/errors.ts';
import {
  FatalRequestError,
  requestText,
  type RequestPosition,
  type SkipReport,
} from '../../common/fatal-request.ts';
import { temporaryDirectory } from '../../common/own-directories.ts';
import { OLDEST_RELEASE } from '../../common/releases.ts';
import type { Reporter } from '../../common/reporter.ts';
import { limits } from '../../common/limits.ts';
import type { StateMachine } from '../../common/state-machine.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { decodePage } from '../../replication/replica/log/log-export.ts';
import type { HeldState } from '../../storage/store/store.ts';
import { programVersion } from '../../common/program-version.ts';
import { StateBackup } from '../../state/backup/backup.ts';
import { BackupWriter } from '../../state/backup/writer.ts';
import { RequestGuard } from '../../state/fatal/request-guard.ts';
import { Skipper } from '../../state/fatal/skipper.ts';
import type { MigratingMachine } from '../../state/frozen/migrating-machine.ts';
import { damaged } from '../blocks.ts';
import type { Chunks } from '../storage/storage.ts';
import type { DeletionFinder } from './deletions.ts';
import type { OpenObject } from './object-format.ts';
import type { Plan } from './selection.ts';
import { TemporaryState } from './temporary-state.ts';
import { markText, timeText, type ArchiveObject, type Mark, type Segment } from './timelines.ts';

export interface ReplaySetup {
  /** The prefix of the storage. */
  readonly prefix: string;
  readonly signal: AbortSignal;
  readonly reporter: Pick<Reporter, 'notice'>;
  readonly skips: readonly RequestPosition[];
  readonly finder: DeletionFinder | undefined;
}

export class Replay implements AsyncDisposable {
  readonly #plan: Plan;
  readonly #prefix: string;
  readonly #finder: DeletionFinder | undefined;
  readonly #state: TemporaryState;
  readonly #machine: MigratingMachine;
  readonly #record: CrashRecord;
  readonly #skipper: Skipper;
  readonly #guard: RequestGuard;
  #held: HeldState | null = null;
  /** A wall-clock time at which the state was current. It goes back if the cluster's clock did. */
  #timeMs = 0;
  /** The version before the last transaction. */
  #previousVersion = 0;

  constructor(plan: Plan, { prefix, signal, reporter, skips, finder }: ReplaySetup) {
    this.#plan = plan;
    this.#prefix = prefix;
    this.#finder = finder;
    this.#state = new TemporaryState(`the backup in ${prefix || '.'}`, signal);
    const { machine } = this.#state;
    const { clusterId } = plan.period.timeline;
    const name = `kvraft-replay-${process.geteuid?.() ?? 0}-${clusterId}`;
    const record = new CrashRecord(join(temporaryDirectory(), name), clusterId);
    this.#record = record;
    this.#skipper = new Skipper(machine, skips, false);
    this.#guard = new RequestGuard(machine, {
      record,
      triesAgain: record.isImproved,
      skipper: this.#skipper,
      admit: (op, batch) => {
        finder?.begin(machine.replayed, op, batch);
        return this.#beginTransaction();
      },
      onSuspect: (request) =>
        reporter.notice(
          `an earlier run died in this entry; if this one dies now, skip ${requestText(request)} with kvraft restore --skip-entry ${request.position}`,
        ),
    });
    if (finder !== undefined) machine.onKeyChange = (_version, key) => finder.changed(machine.replayed, key);
    this.#machine = machine;
  }

  /** The last applied entry. */
  get index(): number {
    return this.#state.index;
  }

  get reached(): Pick<Mark, 'timeMs' | 'version'> {
    return { timeMs: this.#timeMs, version: this.#machine.version };
  }

  get skipReport(): SkipReport {
    return this.#skipper.report;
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
    const machine = this.#machine;
    const apply: StateMachine['apply'] = (...command) => {
      if (this.#beginTransaction()) this.#guard.apply(...command);
      this.#finder?.end(machine.replayed);
    };
    await this.#state.install({ ...head.snapshot, index, term }, blocks, apply).catch((error: unknown) => {
      const isDamaged = error instanceof KvraftError && error.code === 'PROTOCOL';
      throw isDamaged ? damaged(this.#prefix + name, error.message) : error;
    });
    this.#timeMs = this.#plan.to.by === 'timeMs' ? Math.min(timeMs, this.#plan.to.value) : timeMs;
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
        if (this.#state.needsCheckpoint) await this.#state.checkpoint();
      }
      if (this.isDone && after < segment.index) return;
      await nextTurn();
      this.#state.check();
    }
    if (after !== segment.index) throw damaged(this.#prefix + segment.name, `it ends at log entry ${after}`);
    this.#passTime(segment.timeMs);
  }

  /** False if the whole segment has been applied, and has led to another state than on the server. */
  matches({ index }: Segment, stateHash: string | undefined): boolean {
    if (this.#skipper.concerns(this.index)) return true;
    const isWhole = this.index === index && !(this.#plan.to.by === 'version' && this.isDone);
    return !isWhole || stateHash === undefined || stateHash === this.#machine.stateHash();
  }

  /** Encodes the state as an ordinary backup. The same state has the same id, so that an interrupted restore can resume. */
  async *backup(highestVersion: number): Chunks {
    // From here on, a death has nothing to do with the log.
    this.#record.discard();
    if (this.#machine.restoreStage === 'partial')
      throw new KvraftError(
        'NOT_FOUND',
        `${this.name} cannot be restored, because a restore was in progress at that time`,
      );
    const held = (this.#held ??= await this.#hold());
    const stampMs = Math.max(held.position.stampMs, this.#timeMs - (this.#machine.epochMs ?? 0));
    const backup = new StateBackup(held, stampMs);
    const { keys: _keys, ...facts } = backup.facts;
    const { clusterId } = this.#plan.period.timeline;
    const skips = this.skipReport.skipped.map(({ position }) => position);
    const id = createHash('sha256')
      .update(JSON.stringify([clusterId, this.index, facts, ...skips]))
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
    for (let block; (block = backup.next(limits.snapshotChunkBytes)) !== null; this.#state.check()) {
      await writer.add(block);
      yield* output.splice(0);
    }
    await writer.finish();
    yield* output;
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#record.discard();
    return this.#state[Symbol.asyncDispose]();
  }

  /** The state is read with today's code, so one of an earlier cluster version is upgraded first. */
  async #hold(): Promise<HeldState> {
    const { store } = this.#state;
    await this.#state.checkpoint();
    if (!this.#machine.isFrozen) return store.holdState();
    this.#machine.upgrade(OLDEST_RELEASE, store.position.stampMs);
    return store.holdAppliedState();
  }

  #applyEntry(entry: Entry): void {
    try {
      this.#state.apply(entry);
    } catch (error) {
      if (!(error instanceof FatalRequestError)) throw error;
      const skips = [...this.#skipper.positions, error.request.position].map(
        (each) => `--skip-entry ${each}`,
      );
      const message = `the replay ${error.message}; give this command more memory, restore an earlier state with --to ${this.#previousVersion}, or leave the request out with kvraft restore ${skips.join(' ')}`;
      throw new KvraftError('INVALID_ARGUMENT', message, { cause: error });
    }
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
}
