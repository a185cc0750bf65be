/** `kvraft backup --continuous`. See docs/adr/0044-continuous-backup.md. */
import { isDeepStrictEqual } from 'node:util';
import { repeat, retry } from '../../base/retry.ts';
import type { BackupNote } from '../../api/backup-notes.ts';
import { MARGIN } from '../../api/version-margin.ts';
import { hasCode, KvraftError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { collect, leftoversText } from '../collector.ts';
import { readInventory } from '../inventory.ts';
import { EncryptionDropped, type LocationWriter } from '../location-writer.ts';
import { publicLocation } from '../storage/location.ts';
import { StorageError } from '../storage/storage.ts';
import type { Feed } from './cluster-feed.ts';
import { TimelineWriter } from './timeline-writer.ts';
import {
  chainAfter,
  missingAfter,
  periodsOf,
  randomId,
  timeText,
  type Mark,
  type Timeline,
} from './timelines.ts';

const MINUTE_MS = 60_000;
/** The interval at which the log is read. */
const POLL_MS = 1_000;
/** An idle cluster gets a progress report, and a segment that extends the restorable period, at these intervals. */
const IDLE_REPORT_MS = 30_000;
const IDLE_SEGMENT_MS = 5 * MINUTE_MS;
/** The interval at which the stored objects are checked, and the longest delay after a failed snapshot. */
const MAINTENANCE_MS = 10 * MINUTE_MS;
/** To bound the time of a restore, a snapshot is also taken when the log after the last one is larger than it, and than this. */
const REPLAYED_BYTES_MIN = 64 * 1024 * 1024;

const COLLECTION_FAILED = 'the removal of old backups failed';
const LOG_FAILED = 'the log is not being backed up, retrying';
const REPLACED = 'the cluster has been replaced';
const REPORT_FAILED = 'the cluster did not record the progress of the backup';

export interface ArchiverOptions {
  readonly writer: LocationWriter;
  /** The requests of the connection end with `signal`. */
  readonly connect: (signal: AbortSignal) => Promise<Feed>;
  /** This and the time of an upload bound what a disaster loses. */
  readonly uploadEveryMs: number;
  readonly snapshotEveryMs: number;
  readonly keepMs: number;
  /** Asks the archiver to store the last writes and end. */
  readonly signal: AbortSignal;
  /** Ends its attempts to read them. */
  readonly deadline: AbortSignal;
  readonly reporter: Pick<Reporter, 'info' | 'warn'>;
}

/** The timeline that is being written. Times are on the cluster's clock. */
interface Current {
  readonly writer: TimelineWriter;
  /** See `Feed.ownHost`. */
  readonly host: string | null;
  /** Whether a complete snapshot precedes the stored log. */
  isRestorable: boolean;
  reportedMs: number;
  reportedIndex: number;
  /** The time and the writer's `storedBytes` at the last maintenance, and the delay until the next. */
  maintained: { readonly timeMs: number; readonly bytes: number; readonly delayMs: number };
  failures: number;
  /** The version at which the cluster's descent was recorded, or null. */
  recordedVersion: number | null;
  /** The notes that the cluster should have, by topic, and those that it has got. */
  readonly notes: Map<string, BackupNote>;
  readonly sent: Map<string, BackupNote>;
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
  /** When the last segment was stored, on the cluster's clock. */
  #uploadedMs = 0;
  /** True if the collector must run again, because something has changed since it began. */
  #needsCollection = false;
  #hasFailedUpload = false;
  #current: Current | null = null;
  /** The background tasks in progress, by the text that reports their failure. */
  readonly #tasks = new Map<string, Promise<void>>();
  /** When each kind of failure was last reported. */
  readonly #warnedMs = new Map<string, number>();

  constructor(options: ArchiverOptions) {
    this.#options = options;
  }

  /** Runs until it is interrupted. Throws if it is misconfigured from the start, or cannot store the last writes. */
  async run(): Promise<void> {
    const { signal, reporter } = this.#options;
    let [isFirst, nextMs] = [true, 0];
    const copy = async (): Promise<void> => {
      try {
        for (let isCaughtUp = false; !isCaughtUp && !signal.aborted; isFirst = false) {
          nextMs = performance.now() + POLL_MS;
          isCaughtUp = await this.step();
          if (this.#warnedMs.delete(LOG_FAILED)) reporter.info('the log is being backed up again');
        }
      } catch (error) {
        // A storage that can be listed but refuses a write may only be full.
        const isRefused =
          error instanceof StorageError
            ? !error.retryable && this.#current === null
            : hasCode(error, 'PERMISSION_DENIED');
        if ((isFirst && isRefused) || error instanceof EncryptionDropped) throw error;
        isFirst = false;
        this.#warn(LOG_FAILED, error);
      }
    };
    try {
      await repeat(copy, { signal, delayMs: () => nextMs - performance.now() });
      await this.finish();
    } finally {
      await this.#disconnect();
    }
  }

  /** Reads and stores at most one segment. Returns whether that has reached the end of the log. */
  async step(): Promise<boolean> {
    const { signal, uploadEveryMs } = this.#options;
    // Store what a failed step has left first, because the cluster may be gone by now.
    const left = this.#feed === null || this.#hasFailedUpload ? this.#current?.writer : undefined;
    if (left?.hasWrites === true) await this.#flush(left);
    const { feed, current, isCaughtUp } = await this.#read().catch(async (error: unknown) => {
      await this.#disconnect();
      throw error;
    });
    const { writer } = current;
    // Half a poll earlier is closer to the interval than a whole one later.
    const isUploadDue =
      signal.aborted ||
      uploadEveryMs <= POLL_MS ||
      hasPassed(uploadEveryMs - POLL_MS / 2, this.#uploadedMs, writer.end);
    if (
      writer.isDue ||
      (writer.hasWrites && isUploadDue) ||
      hasPassed(IDLE_SEGMENT_MS, writer.stored.timeMs, writer.end)
    )
      await this.#flush(writer);
    if (!signal.aborted) this.#startTasks(feed, current);
    return isCaughtUp;
  }

  /** After the signal: stores every write that was acknowledged before it. Throws if those cannot be restored. */
  async finish(): Promise<void> {
    const { deadline } = this.#options;
    const incomplete = (cause: string): KvraftError => {
      const { isRestorable = false, writer } = this.#current ?? {};
      const state =
        isRestorable && writer
          ? `lacks any writes after ${timeText(writer.completeMs)}`
          : 'may be incomplete';
      return new KvraftError('UNREACHABLE', `the backup has stopped, and ${state}: ${cause}`);
    };
    let failure = 'the cluster has not delivered them in time';
    const catchUp = async (): Promise<void> => {
      do deadline.throwIfAborted();
      while (!(await this.step()));
    };
    await retry(catchUp, {
      signal: deadline,
      delayMs: POLL_MS,
      faultOf: (error) =>
        error instanceof EncryptionDropped || deadline.aborted ? null : (failure = messageOf(error)),
    }).catch(async (error: unknown) => {
      if (error instanceof EncryptionDropped) throw error;
      await this.#current?.writer.flush().catch(() => undefined);
      throw incomplete(failure);
    });
    const { writer } = this.#current as Current;
    const timeline = await this.#listTimeline(writer).catch((error: unknown) => {
      throw incomplete(messageOf(error));
    });
    if (reachOf(timeline) < writer.stored.index) {
      (this.#current as Current).isRestorable = false;
      throw incomplete('it has no complete snapshot for its latest writes; start it again');
    }
    await this.#feed
      ?.report({ index: writer.stored.index, timeMs: writer.completeMs })
      .catch(() => undefined);
  }

  /** Waits for the background tasks. */
  async settled(): Promise<void> {
    while (this.#tasks.size > 0) await Promise.all(this.#tasks.values());
  }

  async #flush(writer: TimelineWriter): Promise<void> {
    this.#hasFailedUpload = true;
    await writer.flush().catch((error: unknown) => this.#freeSpace(error));
    this.#hasFailedUpload = false;
    this.#uploadedMs = writer.end.timeMs;
  }

  /** A failed write can mean that the storage is full of expired objects. */
  #freeSpace(error: unknown): never {
    if (performance.now() - this.#freedMs >= MAINTENANCE_MS) {
      this.#freedMs = performance.now();
      this.#collectGarbage();
    }
    throw error;
  }

  async #read(): Promise<{ feed: Feed; current: Current; isCaughtUp: boolean }> {
    const feed = (this.#feed ??= await this.#options.connect(this.#options.deadline));
    const current =
      this.#current?.writer.id.clusterId === feed.clusterId ? this.#current : await this.#resume(feed);
    const { writer } = current;
    try {
      while (!writer.isFull) {
        const page = await feed.readLog(writer.end);
        await this.#recordDescent(feed, current, page.state?.version ?? writer.end.version, page.timeMs);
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
      const next = await this.#begin(feed);
      await this.#recordDescent(feed, next, next.writer.end.version, next.writer.end.timeMs);
      return { feed, current: next, isCaughtUp: true };
    }
  }

  /** A restore into the cluster gives it an ancestor, and raises its version. No restored data is stored before that is recorded. */
  async #recordDescent(feed: Feed, current: Current, version: number, nowMs: number): Promise<void> {
    if (current.recordedVersion !== null && version < current.recordedVersion + MARGIN) return;
    const { writer } = this.#options;
    const [descent, { lineage }] = await Promise.all([feed.descent(nowMs), writer.read(feed.clusterId)]);
    await writer.record(descent, lineage).catch((error: unknown) => this.#freeSpace(error));
    current.recordedVersion = version;
  }

  /** Continues the newest timeline of the cluster, if it has one. */
  async #resume(feed: Feed): Promise<Current> {
    const timeline = (await this.#options.writer.read(feed.clusterId)).timelines.findLast(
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
    this.#readMs = performance.now();
    // The lag counts from here, even if nothing is ever stored.
    this.#start(REPORT_FAILED, () => feed.report({ index, timeMs: 0 }));
    this.#options.reporter.info(
      `backing up cluster ${feed.clusterId} to ${this.#options.writer.storage.prefix || '.'}`,
    );
    return this.#use(feed, randomId(), { index, term, timeMs, version: state?.version ?? 0 });
  }

  async #use(feed: Feed, timeline: string, stored: Mark): Promise<Current> {
    const { clusterId } = feed;
    const host = await feed.ownHost();
    const writer = new TimelineWriter(this.#options.writer, { clusterId, timeline }, stored);
    const maintained = { timeMs: 0, bytes: 0, delayMs: 0 };
    return (this.#current = {
      writer,
      host,
      isRestorable: false,
      reportedMs: 0,
      reportedIndex: 0,
      maintained,
      failures: 0,
      recordedVersion: null,
      notes: new Map(),
      sent: new Map(),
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
        return feed.report({ index: stored.index, timeMs: current.isRestorable ? writer.completeMs : 0 });
      });
    const unsent = [...current.notes.values()].filter(
      (note) => !isDeepStrictEqual(note, current.sent.get(note.topic)),
    );
    if (unsent.length > 0)
      this.#start('the cluster did not record the state of the backup', async () => {
        for (const note of unsent) await feed.note(note).then(() => current.sent.set(note.topic, note));
      });
    const merge = writer.takeMerge();
    if (merge !== null)
      this.#start('small log segments were not merged', () => merge().finally(() => this.#collectGarbage()));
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
      this.#collectGarbage();
      // `--discontinue` clears the notes, and the cluster version can have risen.
      current.sent.clear();
      current.maintained = {
        timeMs: writer.end.timeMs,
        bytes: writer.storedBytes,
        delayMs: Math.min(delayMs, MAINTENANCE_MS),
      };
    }
  }

  async #needsSnapshot(current: Current): Promise<boolean> {
    const { writer, snapshotEveryMs, keepMs, reporter } = this.#options;
    const { storage } = writer;
    const { stored, end } = current.writer;
    const timeline = await this.#listTimeline(current.writer);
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

  async #listTimeline({ id, stored }: TimelineWriter): Promise<Timeline | undefined> {
    const list = async (): Promise<Timeline | undefined> =>
      (await readInventory(this.#options.writer.storage)).timelines.find(
        ({ timeline }) => timeline === id.timeline,
      );
    const timeline = await list();
    // A listing can miss the segments that are merged meanwhile.
    return reachOf(timeline) < stored.index ? list() : timeline;
  }

  async #takeSnapshot(writer: TimelineWriter): Promise<void> {
    const { connect, signal, reporter } = this.#options;
    await using feed = await connect(signal);
    if (feed.clusterId !== writer.id.clusterId) throw new KvraftError('WRONG_CLUSTER', REPLACED);
    const name = await feed.readSnapshot((snapshot, chunks) => writer.writeSnapshot(snapshot, chunks));
    reporter.info(`stored the snapshot ${this.#options.writer.storage.prefix}${name}`);
  }

  #collectGarbage(): void {
    this.#needsCollection = true;
    this.#start(COLLECTION_FAILED, async () => {
      while (this.#needsCollection && this.#current !== null && !this.#options.signal.aborted) {
        this.#needsCollection = false;
        await this.#collect(this.#current);
      }
    });
  }

  async #collect({ writer: { id, end }, host, notes }: Current): Promise<void> {
    const { writer, keepMs, signal, reporter } = this.#options;
    // One wrong clock, the cluster's or this machine's, must not expire everything.
    const nowMs = Math.min(end.timeMs + performance.now() - this.#readMs, Date.now());
    const collection = { clusterId: id.clusterId, retention: { cutoffMs: nowMs - keepMs }, nowMs, signal };
    const { leftovers, inventory, expired } = await collect(writer.storage, collection);
    if (leftovers.objects > 0) reporter.warn(leftoversText(leftovers));
    notes.set('garbage', { topic: 'garbage', number: leftovers.objects, text: leftovers.cause });
    const { timeline, start } =
      inventory.timelines
        .filter((each) => each.timeline === id.timeline)
        .flatMap(periodsOf)
        .at(-1) ?? {};
    const first = timeline?.snapshots.find(
      ({ name, index }) => index >= (start?.index ?? 0) && !expired.has(name),
    );
    if (first !== undefined)
      notes.set('period', {
        topic: 'period',
        number: first.timeMs,
        text: publicLocation(writer.storage, host),
      });
  }

  /** Reports each kind of failure at most once a minute. */
  #warn(failure: string, error: unknown): void {
    const nowMs = performance.now();
    if (this.#options.signal.aborted || nowMs - (this.#warnedMs.get(failure) ?? -Infinity) < MINUTE_MS)
      return;
    this.#warnedMs.set(failure, nowMs);
    // The client's own advice, to create a new client, is what the next attempt does.
    const cause = hasCode(error, 'WRONG_CLUSTER') ? REPLACED : messageOf(error);
    this.#options.reporter.warn(`${failure}: ${cause}`);
  }
}

/** The last index that can be restored from the newest snapshot, or -1 without one. */
function reachOf(timeline: Timeline | undefined): number {
  const snapshot = timeline?.snapshots.at(-1);
  if (timeline === undefined || snapshot === undefined) return -1;
  return (chainAfter(timeline.segments, snapshot.index).at(-1) ?? snapshot).index;
}
