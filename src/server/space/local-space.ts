import type { CompactedServer, ServerDisk } from '../../api/http/usage.ts';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../common/errors.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { oneAtATime } from '../../base/one-at-a-time.ts';
import type { ServerParts } from '../status/parts.ts';
import type { KvService } from '../service/kv-service.ts';
import { defragment, measureDisk, type DiskParts } from './disk-usage.ts';

const POLL_MS = 20;
/** How long a server waits to apply the compaction, and for its log to remove old segments. */
const APPLY_MS_MAX = 10_000;
const LOG_MS_MAX = 5_000;
/** On a full disk, a checkpoint can fail while removed files are still being freed. */
const ATTEMPTS = 3;
const RETRY_MS = 1_000;
/** How long a checkpoint can fail for lack of space before the compaction gives up. */
const STUCK_MS_MAX = 15_000;
/** Less garbage than this, or than this share of the data, is normal: dense files are not rewritten. */
const NOTED_BYTES_MIN = 8 * 1024 * 1024;
const NOTED_SHARE_MIN = 1 / 4;
const RUNS_MAX = 16;
/** How long the log can take to replace its files. It needs a checkpoint for that. */
const RENEWAL_MS_MAX = 30_000;

const STILL_THERE = 'Deleted values may still be in them.';

export interface SpaceParts extends DiskParts, Pick<ServerParts, 'replica'> {
  readonly clock: Clock;
  readonly service: Pick<KvService, 'oldestHeldVersion'>;
}

/** The response to the peer request `disk`. */
export interface DiskAnswer {
  readonly disk: ServerDisk;
  /** True while the records of deleted keys are being moved to the history. */
  readonly isRemoving: boolean;
  /** The oldest version that a running scan reads, or null. */
  readonly heldVersion: number | null;
}

export type Reclaimed = Pick<CompactedServer, 'after' | 'notes' | 'isComplete'>;

/** This server's part of `kvraft du`, `kvraft compact` and etcd's Defragment. */
export class LocalSpace {
  readonly #parts: SpaceParts;
  /** The latest runs of `reclaim` by name, each with its outcome once it has one. */
  readonly #runs = new Map<string, Reclaimed | null>();
  readonly #inTurn = oneAtATime((oldest: number) => this.#reclaim(oldest));
  #measuring: Promise<ServerDisk> | null = null;
  #isStopped = false;

  constructor(parts: SpaceParts) {
    this.#parts = parts;
  }

  async describe(): Promise<DiskAnswer> {
    const { machine, service } = this.#parts;
    const disk = await (this.#measuring ??= measureDisk(this.#parts).finally(() => (this.#measuring = null)));
    return { disk, isRemoving: machine.isRemoving, heldVersion: service.oldestHeldVersion };
  }

  /**
   * Starts to free all unused space, once the history is compacted to `oldest`. The caller repeats the request with the same name until
   * it returns the outcome.
   */
  reclaim(name: string, oldest: number): Reclaimed | null {
    const runs = this.#runs;
    if (runs.has(name)) return runs.get(name) ?? null;
    const [finished] = [...runs].find(([, outcome]) => outcome !== null) ?? [];
    if (runs.size >= RUNS_MAX && (finished === undefined || !runs.delete(finished))) return null;
    runs.set(name, null);
    this.#inTurn(oldest).then(
      (outcome) => runs.set(name, outcome),
      () => runs.delete(name),
    );
    return null;
  }

  /** Returns the unused space in the store's files to the file system. The result is the reason for a failure, or null. */
  async defragment(erases = false): Promise<string | null> {
    for (let attempt = 1; ; attempt++) {
      try {
        const isDone = await this.#unlessStuck(defragment(this.#parts, erases));
        return isDone
          ? null
          : 'The disk is too full to remove garbage: free some space, and run the command again.';
      } catch (error) {
        if (attempt === ATTEMPTS)
          return `The server could not rewrite its files: ${messageOf(error)}. ${erases ? STILL_THERE : 'The unused space in them is reused for new data.'}`;
        await this.#until(() => false, RETRY_MS);
      }
    }
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #reclaim(oldest: number): Promise<Reclaimed> {
    const { machine, store } = this.#parts;
    const failures: string[] = [];
    if (!(await this.#until(() => machine.oldestVersionIn('main') >= oldest, APPLY_MS_MAX)))
      failures.push('The server lags behind and has not compacted its history yet: run the command again.');
    // The spare files of the log go first, because the other steps need space.
    await this.#trimLog();
    const erases = !machine.withheld.isEmpty;
    const failure = await this.defragment(erases);
    if (failure !== null) failures.push(failure);
    // The log would free the files that removals need, and might not get their space back.
    if (erases && (store.files.isFull === true || store.checkpointError !== null))
      failures.push(
        `The disk is too full to replace the log's files. ${STILL_THERE} Free some space, and run the command again.`,
      );
    else if (erases && !(await this.#renewLog()))
      failures.push(
        `The log keeps its old files, as it does for a server that is down and for a continuous backup that lags. ${STILL_THERE} Run the command again later.`,
      );
    await this.#trimLog();
    const after = await measureDisk(this.#parts);
    const isMuch = after.garbageBytes > Math.max(NOTED_BYTES_MIN, NOTED_SHARE_MIN * after.liveBytes);
    const notes = [...failures];
    if (failures.length === 0 && isMuch)
      notes.push(
        `${bytesText(after.garbageBytes)} of garbage remain, in files that also hold retained history or need more free space to be rewritten.`,
      );
    if (store.snapshotCount > 0)
      notes.push('A backup or a snapshot is still reading the old files. Their space is freed when it ends.');
    return { after, notes, isComplete: failures.length === 0 };
  }

  /**
   * The store retries a checkpoint on a full disk forever, and only a checkpoint can free the garbage. Returns false if the checkpoint
   * does not fit, although the log and the history have given way. The work then continues when there is space.
   */
  async #unlessStuck(work: Promise<void>): Promise<boolean> {
    const { store } = this.#parts;
    let isSettled = false;
    const settle = (): boolean => (isSettled = true);
    work.then(settle, settle);
    const isMoving = (): boolean => isSettled || store.checkpointError === null;
    for (;;) {
      await this.#until(() => isSettled || store.checkpointError !== null, Infinity);
      if (isSettled) return work.then(() => true);
      if (!(await this.#until(isMoving, STUCK_MS_MAX))) return false;
    }
  }

  async #trimLog(): Promise<void> {
    const { replica, wal } = this.#parts;
    replica.compaction.trim();
    await this.#until(() => !wal.isCompacting, LOG_MS_MAX);
    wal.removeSpares();
  }

  /** Returns false if old files remain. */
  async #renewLog(): Promise<boolean> {
    const { wal } = this.#parts;
    const hasBegun = await this.#until(() => wal.renewFiles(), LOG_MS_MAX);
    return hasBegun && this.#until(() => !wal.hasOldFiles, RENEWAL_MS_MAX);
  }

  /** Returns false if the time is up first. Throws if the server stops. */
  async #until(condition: () => boolean, msMax: number): Promise<boolean> {
    const { clock } = this.#parts;
    for (const endMs = clock.monotonicMs() + msMax; ;) {
      if (this.#isStopped) throw new Error('the server is stopping');
      if (condition()) return true;
      if (clock.monotonicMs() >= endMs) return false;
      await new Promise<void>((resolve) => clock.setTimer(POLL_MS, resolve));
    }
  }
}
