/** `kvraft backup --continuous`. See docs/adr/0044-continuous-backup.md. */
import { setTimeout as sleep } from 'node:timers/promises';
import { timerDelay } from '../../base/node-clock.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { StorageError } from '../storage/storage.ts';
import type { Feed } from './cluster-feed.ts';
import { TimelineWriter, type Destination } from './timeline-writer.ts';
import {
  chainAfter,
  expiredObjects,
  missingAfter,
  parseName,
  randomId,
  timelinesIn,
  timeText,
  type Mark,
  type Timeline,
} from './timelines.ts';

const MINUTE_MS = 60_000;
/** The interval at which the log is read and stored. This and the time of an upload bound what a disaster loses. */
const POLL_MS = 1_000;
/** An idle cluster gets a progress report, and a segment that extends the restorable period, at these intervals. */
const IDLE_REPORT_MS = 30_000;
const IDLE_SEGMENT_MS = 5 * MINUTE_MS;
/** The interval at which the stored objects are checked, and the longest delay after a failed snapshot. */
const MAINTENANCE_MS = 10 * MINUTE_MS;
/** To bound the time of a restore, a snapshot is also taken when the log after the last one is larger than it, and than this. */
const REPLAYED_BYTES_MIN = 64 * 1024 * 1024;
/** A partial file that nothing has written to for this long belongs to a command that was killed. */
const PARTIAL_MS_MAX = 60 * MINUTE_MS;

const RETENTION_FAILED = 'old backups remain';
const REPORT_FAILED = 'the cluster did not record the progress of the backup';

export interface ArchiverOptions extends Destination {
  readonly connect: () => Promise<Feed>;
  readonly snapshotEveryMs: number;
  readonly keepMs: number;
  readonly signal: AbortSignal;
  readonly reporter: Pick<Reporter, 'info' | 'warn'>;
}

/** The timeline that is being written. Times are on the cluster's clock. */
interface Current {
  readonly writer: TimelineWriter;
  /** Whether a complete snapshot precedes the stored log. */
  isRestorable: boolean;
  reportedMs: number;
  reportedIndex: number;
  /** The time and the writer's `storedBytes` at the last maintenance, and the delay until the next. */
  maintained: { readonly timeMs: number; readonly bytes: number; readonly delayMs: number };
  failures: number;
}

/** A step of the cluster's clock in either direction ends a wait. */
const hasPassed = (delayMs: number, sinceMs: number, { timeMs }: Mark): boolean =>
  Math.abs(timeMs - sinceMs) >= delayMs;

/** Copies the log to the storage. Snapshots, retention, merges and progress reports run in the background, and never delay it. */
export class Archiver {
  readonly #options: ArchiverOptions;
  #feed: Feed | null = null;
  /** When the log was last read, and when a failed write last started retention, on the monotonic clock. */
  #readMs = performance.now();
  #freedMs = -Infinity;
  #current: Current | null = null;
  /** The background tasks in progress, by the text that reports their failure. */
  readonly #tasks = new Map<string, Promise<void>>();
  /** When each kind of failure was last reported. */
  readonly #warnedMs = new Map<string, number>();

  constructor(options: ArchiverOptions) {
    this.#options = options;
  }

  /** Runs until it is interrupted. Throws only if it is misconfigured from the start. */
  async run(): Promise<void> {
    const { signal, reporter } = this.#options;
    const failure = 'the log is not being backed up, retrying';
    try {
      for (let isFirst = true; !signal.aborted; isFirst = false) {
        const nextMs = performance.now() + POLL_MS;
        try {
          const isCaughtUp = await this.step();
          if (this.#warnedMs.delete(failure)) reporter.info('the log is being backed up again');
          if (!isCaughtUp) continue;
        } catch (error) {
          // A storage that can be listed but refuses a write may only be full.
          const isRefused =
            error instanceof StorageError
              ? !error.retryable && this.#current === null
              : hasCode(error, 'PERMISSION_DENIED');
          if (isFirst && isRefused) throw error;
          this.#warn(failure, error);
        }
        await sleep(timerDelay(Math.max(0, nextMs - performance.now())), undefined, { signal }).catch(
          () => undefined,
        );
      }
    } finally {
      await this.#disconnect();
      await this.settled();
    }
  }

  /** Reads and stores at most one segment. Returns whether that has reached the end of the log. */
  async step(): Promise<boolean> {
    // Store what an earlier step has left first, because the cluster may be gone by now.
    if (this.#current?.writer.hasWrites === true) await this.#flush(this.#current.writer);
    const { feed, current, isCaughtUp } = await this.#read().catch(async (error: unknown) => {
      await this.#disconnect();
      throw error;
    });
    const { writer } = current;
    if (writer.isDue || hasPassed(IDLE_SEGMENT_MS, writer.stored.timeMs, writer.end))
      await this.#flush(writer);
    this.#startTasks(feed, current);
    return isCaughtUp;
  }

  /** Waits for the background tasks. */
  async settled(): Promise<void> {
    await Promise.all(this.#tasks.values());
  }

  /** A failure can mean that the storage is full of expired objects. */
  async #flush(writer: TimelineWriter): Promise<void> {
    await writer.flush().catch((error: unknown) => {
      if (performance.now() - this.#freedMs >= MAINTENANCE_MS) {
        this.#freedMs = performance.now();
        this.#start(RETENTION_FAILED, () => this.#removeExpired(writer));
      }
      throw error;
    });
  }

  async #read(): Promise<{ feed: Feed; current: Current; isCaughtUp: boolean }> {
    const feed = (this.#feed ??= await this.#options.connect());
    const current =
      this.#current?.writer.id.clusterId === feed.clusterId ? this.#current : await this.#resume(feed);
    const { writer } = current;
    try {
      while (!writer.isFull) {
        const page = await feed.readLog(writer.end);
        await writer.add(page);
        this.#readMs = performance.now();
        if (page.state !== null) return { feed, current, isCaughtUp: true };
      }
      return { feed, current, isCaughtUp: false };
    } catch (error) {
      if (!hasCode(error, 'COMPACTED')) throw error;
      await this.#flush(writer);
      this.#options.reporter.warn(
        `the backup has a gap from ${timeText(writer.stored.timeMs)}, because ${messageOf(error)}; starting a new snapshot`,
      );
      return { feed, current: await this.#begin(feed), isCaughtUp: true };
    }
  }

  /** Continues the newest timeline of the cluster, if it has one. */
  async #resume(feed: Feed): Promise<Current> {
    const timeline = (await timelinesIn(this.#options.storage)).findLast(
      ({ clusterId }) => clusterId === feed.clusterId,
    );
    if (timeline === undefined) return this.#begin(feed);
    const [first = timeline.end, ...rest] = timeline.segments;
    const end = rest.reduce<Mark>((last, segment) => (segment.index > last.index ? segment : last), first);
    this.#options.reporter.info(
      `resuming the backup of cluster ${feed.clusterId} from ${timeText(end.timeMs)}`,
    );
    return this.#use(feed, timeline.timeline, end);
  }

  /** Starts a timeline at the end of the log. Its first maintenance takes a snapshot. */
  async #begin(feed: Feed): Promise<Current> {
    const { index, term, timeMs, state } = await feed.readLog(null);
    // The lag counts from here, even if nothing is ever stored.
    this.#start(REPORT_FAILED, () => feed.report({ index, timeMs: 0 }));
    this.#options.reporter.info(
      `backing up cluster ${feed.clusterId} to ${this.#options.storage.prefix || '.'}`,
    );
    return this.#use(feed, randomId(), { index, term, timeMs, version: state?.version ?? 0 });
  }

  #use({ clusterId }: Feed, timeline: string, stored: Mark): Current {
    const writer = new TimelineWriter(this.#options, { clusterId, timeline }, stored);
    const maintained = { timeMs: 0, bytes: 0, delayMs: 0 };
    return (this.#current = {
      writer,
      isRestorable: false,
      reportedMs: 0,
      reportedIndex: 0,
      maintained,
      failures: 0,
    });
  }

  async #disconnect(): Promise<void> {
    const feed = this.#feed;
    this.#feed = null;
    await feed?.[Symbol.asyncDispose]();
  }

  #startTasks(feed: Feed, current: Current): void {
    const { writer, maintained } = current;
    const { end, stored } = writer;
    if (stored.index !== current.reportedIndex || hasPassed(IDLE_REPORT_MS, current.reportedMs, end))
      this.#start(REPORT_FAILED, () => {
        [current.reportedIndex, current.reportedMs] = [stored.index, end.timeMs];
        return feed.report({ index: stored.index, timeMs: current.isRestorable ? end.timeMs : 0 });
      });
    const merge = writer.takeMerge();
    if (merge !== null) this.#start('small log segments were not merged', merge);
    if (
      hasPassed(maintained.delayMs, maintained.timeMs, end) ||
      writer.storedBytes - maintained.bytes >= REPLAYED_BYTES_MIN
    )
      this.#start('a snapshot failed, retrying', () => this.#maintain(current));
  }

  /** Does nothing while a task of the same kind is in progress. */
  #start(failure: string, task: () => Promise<void>): void {
    if (this.#tasks.has(failure)) return;
    const running = task().catch((error: unknown) => this.#warn(failure, error));
    this.#tasks.set(
      failure,
      running.finally(() => this.#tasks.delete(failure)),
    );
  }

  /** Takes a snapshot if the stored objects call for one, and applies retention. */
  async #maintain(current: Current): Promise<void> {
    const { writer } = current;
    let delayMs = POLL_MS * 2 ** current.failures++;
    try {
      if (await this.#needsSnapshot(current)) await this.#takeSnapshot(writer);
      if (!current.isRestorable) current.reportedMs = 0;
      current.isRestorable = true;
      current.failures = 0;
      delayMs = this.#options.snapshotEveryMs;
    } finally {
      await this.#removeExpired(writer).catch((error: unknown) => this.#warn(RETENTION_FAILED, error));
      current.maintained = {
        timeMs: writer.end.timeMs,
        bytes: writer.storedBytes,
        delayMs: Math.min(delayMs, MAINTENANCE_MS),
      };
    }
  }

  async #needsSnapshot(current: Current): Promise<boolean> {
    const { storage, snapshotEveryMs, keepMs, reporter } = this.#options;
    const { id, stored, end } = current.writer;
    const list = async (): Promise<Timeline | undefined> =>
      (await timelinesIn(storage)).find(({ timeline }) => timeline === id.timeline);
    let timeline = await list();
    // A listing can miss the segments that are merged meanwhile.
    if (reachOf(timeline) < stored.index) timeline = await list();
    const snapshot = timeline?.snapshots.at(-1);
    if (timeline === undefined || snapshot === undefined || reachOf(timeline) < stored.index) {
      const missing = timeline && snapshot && missingAfter(timeline, reachOf(timeline), storage.prefix);
      if (current.isRestorable || snapshot !== undefined)
        reporter.warn(`${missing ?? 'objects of the backup have been removed'}; starting a new snapshot`);
      current.isRestorable = false;
      return true;
    }
    current.isRestorable = true;
    const logBytes = chainAfter(timeline.segments, snapshot.index).reduce((sum, { bytes }) => sum + bytes, 0);
    const ageMsMax = end.version > snapshot.version ? snapshotEveryMs : Math.max(snapshotEveryMs, keepMs);
    return (
      hasPassed(ageMsMax, snapshot.timeMs, end) || logBytes >= Math.max(snapshot.bytes, REPLAYED_BYTES_MIN)
    );
  }

  async #takeSnapshot(writer: TimelineWriter): Promise<void> {
    const { connect, storage, reporter } = this.#options;
    await using feed = await connect();
    if (feed.clusterId !== writer.id.clusterId)
      throw new KvraftError('WRONG_CLUSTER', 'the cluster has been replaced');
    const name = await feed.readSnapshot((snapshot, chunks) => writer.writeSnapshot(snapshot, chunks));
    reporter.info(`stored the snapshot ${storage.prefix}${name}`);
  }

  async #removeExpired({ end }: TimelineWriter): Promise<void> {
    const { storage, keepMs } = this.#options;
    // One wrong clock, the cluster's or this machine's, must not expire everything.
    const cutoffMs = Math.min(end.timeMs + performance.now() - this.#readMs, Date.now()) - keepMs;
    for (const { name } of expiredObjects(await timelinesIn(storage), cutoffMs)) await storage.remove(name);
    for await (const { name, modifiedAtMs } of storage.list()) {
      const isPartial = name.endsWith('.partial') && parseName(name.slice(0, name.lastIndexOf('.'))) !== null;
      if (isPartial && modifiedAtMs < Date.now() - PARTIAL_MS_MAX) await storage.remove(name);
    }
  }

  /** Reports each kind of failure at most once a minute. */
  #warn(failure: string, error: unknown): void {
    const nowMs = performance.now();
    if (this.#options.signal.aborted || nowMs - (this.#warnedMs.get(failure) ?? -Infinity) < MINUTE_MS)
      return;
    this.#warnedMs.set(failure, nowMs);
    this.#options.reporter.warn(`${failure}: ${messageOf(error)}`);
  }
}

/** The last index that can be restored from the newest snapshot, or -1 without one. */
function reachOf(timeline: Timeline | undefined): number {
  const snapshot = timeline?.snapshots.at(-1);
  if (timeline === undefined || snapshot === undefined) return -1;
  return (chainAfter(timeline.segments, snapshot.index).at(-1) ?? snapshot).index;
}
