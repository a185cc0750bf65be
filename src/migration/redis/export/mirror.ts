/** The source of an export: a local copy of the cluster's state, which changes only when the export advances it. */
import { createHash } from 'node:crypto';
import { readdir, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pause } from '../../../base/retry.ts';
import type { Feed } from '../../../backup/archive/cluster-feed.ts';
import { TemporaryState } from '../../../backup/archive/temporary-state.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import type { Entry } from '../../../replication/raft/types.ts';
import { decodePage } from '../../../replication/replica/log/log-export.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { ChangeTracker } from './changes/change-tracker.ts';
import type { ClusterPosition } from './checkpoint.ts';
import { replacedCluster } from './failures.ts';
import { LogSpool, type Connect, type SpooledPage } from './log-spool.ts';

/** The replay of one batch blocks the spool, so it is short. */
const BATCH_MS_MAX = 50;
const DISK_RETRY_MS = 250;

export interface MirrorOptions {
  readonly connect: Connect;
  readonly follows: boolean;
  readonly reporter: Reporter;
  /** The same for each run of one export. */
  readonly name: string;
  /** Interrupts the download. */
  readonly stopped: AbortSignal;
  /** Interrupts the replay. */
  readonly closed: AbortSignal;
}

export class Mirror implements AsyncDisposable {
  readonly machine: KvStateMachine;
  /** The state has all writes that were acknowledged before this time, by `performance.now`. */
  syncedMs = performance.now();
  /** How far the cluster's clock is ahead of this machine's. */
  clockAheadMs = 0;
  spool: LogSpool | null = null;
  readonly #clusterId: string;
  readonly #prefix: string;
  readonly #state: TemporaryState;
  #timeMs = 0;
  #diskFault: string | null = null;
  /** The page that has been applied in part. */
  #current: { readonly page: SpooledPage; readonly entries: Iterator<Entry, undefined> } | null = null;

  private constructor(clusterId: string, { name, closed }: MirrorOptions) {
    const digest = createHash('sha256').update(`${clusterId} ${name}`).digest('hex');
    this.#clusterId = clusterId;
    this.#prefix = `kvraft-export-${digest.slice(0, 16)}-`;
    this.#state = new TemporaryState('this cluster', closed, this.#prefix);
    this.machine = this.#state.machine;
  }

  static async open(options: MirrorOptions): Promise<Mirror> {
    await using feed = await options.connect(options.stopped);
    const mirror = new Mirror(feed.clusterId, options);
    await mirror.#download(feed, options).catch(async (error: unknown) => {
      await mirror[Symbol.asyncDispose]();
      throw error;
    });
    return mirror;
  }

  /** Why the state cannot advance at the moment, or null. */
  get fault(): string | null {
    return this.#diskFault ?? this.spool?.fault ?? null;
  }

  get position(): ClusterPosition {
    const { restoreAttempt, version, stampMs, epochMs } = this.machine;
    const time = new Date(Math.max(this.#timeMs, stampMs + (epochMs ?? 0))).toISOString();
    return { source: `${this.#clusterId}/${restoreAttempt}`, version, time };
  }

  /** Includes expired keys that are still stored. */
  keyCount(databases: readonly number[]): number {
    return databases.reduce((sum, database) => sum + (this.machine.redisKeyCount(database) ?? 0), 0);
  }

  /** Applies the next batch of log entries, which can be empty. Throws like `LogSpool.wait`. */
  async advance(changes: ChangeTracker): Promise<void> {
    await nextTurn();
    if (this.#current === null && !changes.hasBacklog) await this.spool?.wait();
    this.#diskFault = await this.#state.prepareToApply();
    if (this.#diskFault !== null) await pause(DISK_RETRY_MS);
    const { restoreAttempt } = this.machine;
    changes.clear();
    const endMs = performance.now() + BATCH_MS_MAX;
    while (this.#diskFault === null && !changes.isFull && performance.now() < endMs) {
      const entry = this.#current?.entries.next().value;
      if (entry === undefined && !(await this.#nextPage())) break;
      // The spool starts before the snapshot.
      if (entry !== undefined && entry.index > this.#state.index) this.#state.apply(entry);
    }
    if (this.machine.restoreAttempt !== restoreAttempt) throw replacedCluster();
    changes.finish();
  }

  /** Removes the directories that killed runs of this export have left. Call this after taking over their checkpoint. */
  async removeLeftovers(): Promise<void> {
    const { directory } = this.#state;
    for (const name of await readdir(dirname(directory))) {
      const path = join(dirname(directory), name);
      // The directory can belong to another user.
      if (name.startsWith(this.#prefix) && path !== directory)
        await rm(path, { recursive: true, force: true }).catch(() => undefined);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.spool?.[Symbol.asyncDispose]();
    await this.#state[Symbol.asyncDispose]();
  }

  async #download(feed: Feed, { connect, follows, reporter }: MirrorOptions): Promise<void> {
    const end = await feed.readLog(null);
    this.clockAheadMs = end.timeMs - Date.now();
    if (follows) this.spool = new LogSpool(connect, end);
    reporter.info('receiving a snapshot from kvraft');
    await feed.readSnapshot((snapshot, chunks) => {
      this.#timeMs = snapshot.timeMs;
      return this.#state.install(snapshot, chunks);
    });
  }

  /** Returns false if no page is waiting. */
  async #nextPage(): Promise<boolean> {
    if (this.#current !== null) this.#finishPage(this.#current.page);
    const page = (await this.spool?.take()) ?? null;
    this.#current = page && { page, entries: decodePage(page.entries, page.after) };
    return page !== null;
  }

  #finishPage({ index, state, askedMs, timeMs }: SpooledPage): void {
    if (state === null || index < this.#state.index) return;
    if (state.hash !== this.machine.stateHash())
      throw new KvraftError(
        'STORE_DAMAGED',
        `the temporary copy differs from the cluster at log entry ${index}: run the export again`,
      );
    this.syncedMs = askedMs;
    this.#timeMs = timeMs;
  }
}
