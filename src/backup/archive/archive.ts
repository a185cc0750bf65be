/** Reads a continuous backup. */
import { buffer } from 'node:stream/consumers';
import type { Decrypter } from 'age-encryption';
import { hasCode, invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { entryIndexOf, skipReportLines, type RequestPosition } from '../../common/fatal-request.ts';
import type { Progress, Reporter } from '../../common/reporter.ts';
import { DamagedBackup } from '../blocks.ts';
import { decrypted, NoMatchingKey } from '../encryption.ts';
import { readInventory, type Inventory } from '../inventory.ts';
import type { Chunks, Storage } from '../storage/storage.ts';
import { DeletionFinder, type Deletion } from './deletions.ts';
import { decodeObject, type OpenObject } from './object-format.ts';
import type { Replay } from './replay.ts';
import {
  endOf,
  planFor,
  refuseSkippedVersion,
  select,
  timelinesOf,
  unrestorable,
  type Plan,
  type Point,
  type PointSelection,
} from './selection.ts';
import {
  chainAfter,
  missingAfter,
  periodsOf,
  type ArchiveObject,
  type Period,
  type Segment,
} from './timelines.ts';

/** The number and total size of the segments that are downloaded ahead. */
const AHEAD_COUNT = 16;
const AHEAD_BYTES = 32 * 1024 * 1024;
/** A step shows its progress once it has taken this long. */
const SILENT_MS = 2_000;
/** By default, deletions are searched for in this much of the end of the backup. */
const DELETIONS_MS = 60 * 60 * 1_000;

export interface ReplayOptions extends PointSelection {
  /** Reads all objects of the backup, and fails on any fault that a restore would work around. */
  readonly verify?: true | undefined;
  /** Only warns if the replayed state differs from the server's. */
  readonly ignoreStateHash?: true | undefined;
  /** The requests to leave out. */
  readonly skipEntry?: readonly RequestPosition[] | undefined;
  readonly reporter: Reporter;
}

const isAbsent = (error: unknown): boolean => hasCode(error, 'NOT_FOUND') || hasCode(error, 'ENOENT');
const isUnusable = (error: unknown): boolean =>
  isAbsent(error) || hasCode(error, 'STORE_DAMAGED') || error instanceof NoMatchingKey;
const causeOf = (error: unknown): string => (error instanceof DamagedBackup ? error.fault : messageOf(error));

export class Archive {
  readonly #storage: Storage;
  readonly #decrypter: Decrypter | null;
  readonly #signal: AbortSignal;
  readonly inventory: Inventory;

  private constructor(
    storage: Storage,
    decrypter: Decrypter | null,
    signal: AbortSignal,
    inventory: Inventory,
  ) {
    this.#storage = storage;
    this.#decrypter = decrypter;
    this.#signal = signal;
    this.inventory = inventory;
  }

  static async open(storage: Storage, decrypter: Decrypter | null, signal: AbortSignal): Promise<Archive> {
    const list = async (): Promise<Archive> =>
      new Archive(storage, decrypter, signal, await readInventory(storage));
    const archive = await list();
    // A listing can miss the segments that are merged meanwhile.
    return archive.holes.length > 0 ? list() : archive;
  }

  get periods(): Period[] {
    return this.inventory.timelines.flatMap(periodsOf);
  }

  /** The periods of the clusters whose IDs start with this text. */
  periodsOf(cluster = ''): Period[] {
    return this.periods.filter(({ timeline }) => timeline.clusterId.startsWith(cluster));
  }

  /** An error for each missing part of the log. */
  get holes(): KvraftError[] {
    return this.#holesIn(this.periods);
  }

  #holesIn(periods: readonly Period[]): KvraftError[] {
    return periods.flatMap(({ timeline, end }) => {
      const missing = missingAfter(timeline, end.index, this.#storage.prefix);
      return missing === null ? [] : [unrestorable(missing, end)];
    });
  }

  get highestVersion(): number {
    return this.inventory.lineage.clusters.reduce((max, { last }) => Math.max(max, last.version), 0);
  }

  /** Rebuilds the selected state in a temporary directory. */
  async replay(options: ReplayOptions): Promise<Replay> {
    const plan = select(this.inventory, options, this.#storage.prefix);
    const { skipEntry = [], reporter } = options;
    const index = Math.min(...skipEntry.map(entryIndexOf));
    const snapshots = plan.snapshots.filter((snapshot) => snapshot.index < index);
    if (snapshots.length === 0) throw invalid(`--skip-entry needs a snapshot from before log entry ${index}`);
    let state = await this.#run({ ...plan, snapshots }, options);
    if (state.overshotFrom !== null) {
      // The version lies inside a transaction. As in the history, it refers to the state before that transaction.
      await state[Symbol.asyncDispose]();
      refuseSkippedVersion(plan.to, state.overshotFrom, state.reached.version);
      state = await this.#run(
        { ...plan, snapshots, to: { by: 'version', value: state.overshotFrom } },
        options,
      );
    }
    const { skipReport } = state;
    const missed = skipEntry.find(
      (wanted) => !skipReport.skipped.some(({ position }) => position === wanted),
    );
    if (missed !== undefined) {
      await state[Symbol.asyncDispose]();
      throw invalid(`--skip-entry ${missed}: the replayed log has no such request`);
    }
    if (skipEntry.length > 0) for (const line of skipReportLines(skipReport)) reporter.notice(line);
    return state;
  }

  /** Replays everything after `from`, or else the last hour, and returns the flushes and mass deletions in it. */
  async deletions(from: Point | undefined, options: ReplayOptions): Promise<Deletion[]> {
    const { fromCluster = '' } = options;
    const { prefix } = this.#storage;
    // The version before a deletion in a clone would select the clone's data in a restore.
    if (fromCluster === '') this.inventory.lineage.requireOneHead(prefix);
    const periods = timelinesOf(this.inventory, fromCluster, prefix).flatMap(periodsOf);
    // A cluster that has never had keys must not hide the last hour of its predecessor.
    const endMs = periods.findLast(({ end }) => end.version > 0)?.end.timeMs ?? -Infinity;
    const since = from ?? { by: 'timeMs', value: endMs - DELETIONS_MS };
    const found = new Map<string, Deletion>();
    for (const period of periods.filter(({ end }) => end[since.by] >= since.value)) {
      const finder = new DeletionFinder(since);
      const start = { by: since.by, value: Math.max(since.value, period.start[since.by]) };
      const state = await this.#run({ ...planFor(period, start), to: endOf(period) }, options, finder);
      await state[Symbol.asyncDispose]();
      // Two commands that started at the same time have stored the same log in two timelines.
      for (const deletion of finder.finish()) found.set(`${deletion.timeMs} ${deletion.version}`, deletion);
    }
    return [...found.values()].sort((a, b) => a.timeMs - b.timeMs || a.version - b.version);
  }

  async #run(plan: Plan, options: ReplayOptions, finder?: DeletionFinder): Promise<Replay> {
    const module: { readonly Replay?: typeof Replay } = await import('./replay.ts');
    if (module.Replay === undefined)
      throw new KvraftError(
        'INVALID_CONFIG',
        'reading a continuous backup needs the kvraft package, instead of kvraft-client',
      );
    const { reporter, skipEntry: skips = [] } = options;
    const setup = { prefix: this.#storage.prefix, signal: this.#signal, reporter, skips, finder };
    const state = new module.Replay(plan, setup);
    try {
      await this.#install(state, plan, options);
      // This follows the first decryption, so that a wrong key is not reported as damage.
      if (options.verify) await this.#verifyObjects(this.periodsOf(options.fromCluster));
      await this.#applyLog(state, plan, options);
      return state;
    } catch (error) {
      await state[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Falls back to earlier snapshots. */
  async #install(state: Replay, { snapshots, period }: Plan, options: ReplayOptions): Promise<void> {
    for (const snapshot of snapshots) {
      const progress = progressOf('reading the snapshot', 'bytes', options);
      let bytes = 0;
      const chunks = observed(this.#storage.read(snapshot.name), ({ length }) =>
        progress.update((bytes += length), snapshot.bytes),
      );
      try {
        return await state.install(snapshot, await this.#open(snapshot, chunks));
      } catch (error) {
        if (!isUnusable(error)) throw error;
        if (snapshot === snapshots.at(-1))
          throw error instanceof NoMatchingKey
            ? error
            : unrestorable(causeOf(error), this.#endBefore(period));
        options.reporter.warn(`using an earlier snapshot, because ${causeOf(error)}`);
      } finally {
        progress.end();
      }
    }
  }

  async #applyLog(state: Replay, { period, to }: Plan, options: ReplayOptions): Promise<void> {
    const progress = progressOf('replaying', 'log entries', options);
    const first = state.index;
    const last =
      period.timeline.segments.find((segment) => segment[to.by] >= to.value)?.index ?? period.end.index;
    const report = (): void => progress.update(Math.min(state.index, last) - first, last - first);
    let hasDiverged = false;
    try {
      await this.#readLog(period, state, async (segment, object) => {
        await state.apply(segment, observed(object.blocks, report));
        if (hasDiverged || state.matches(segment, object.head.stateHash)) return;
        hasDiverged = true;
        const message = `after ${this.#storage.prefix}${segment.name}, the replayed state differs from the one that the server had`;
        const cause = `${message}, so that server or the snapshot was damaged`;
        if (options.ignoreStateHash) return options.reporter.warn(`${cause}: check the restored data`);
        const advice =
          'restore an earlier state with --to, or accept this one with kvraft restore --ignore-state-hash';
        throw new KvraftError('LOG_DAMAGED', `${cause}: ${advice}`);
      });
    } finally {
      progress.end();
    }
  }

  /**
   * Passes segments to `use` until the reader is done or the period ends. If a segment is unusable, this looks for another with the
   * same entries: it may have been merged, or stored twice.
   */
  async #readLog(
    { timeline, end }: Period,
    reader: Pick<Replay, 'index' | 'isDone' | 'reached'>,
    use: (segment: Segment, object: OpenObject) => Promise<void>,
  ): Promise<void> {
    const unusable = new Set<string>();
    let downloads = this.#download(chainAfter(timeline.segments, reader.index));
    let failure = '';
    while (!reader.isDone && reader.index < end.index) {
      const next = downloads.next().value;
      if (next === undefined) throw unrestorable(failure, reader.reached);
      try {
        await use(next.segment, await this.#open(next.segment, next.chunks));
      } catch (error) {
        if (!isUnusable(error)) throw error;
        failure = causeOf(error);
        unusable.add(next.segment.name);
        const { timelines } = await readInventory(this.#storage, unusable);
        const { segments = [] } = timelines.find((each) => each.timeline === timeline.timeline) ?? {};
        downloads = this.#download(chainAfter(segments, reader.index));
      }
    }
  }

  /** Downloads ahead, because a request takes longer than replaying a small segment. */
  *#download(segments: readonly Segment[]): Generator<{ segment: Segment; chunks: Chunks }, undefined> {
    const started: { segment: Segment; chunks: Chunks }[] = [];
    for (const segment of segments) {
      started.push({ segment, chunks: prefetched(this.#storage.read(segment.name)) });
      while (
        started.length >= AHEAD_COUNT ||
        started.reduce((sum, each) => sum + each.segment.bytes, 0) > AHEAD_BYTES
      )
        yield* started.splice(0, 1);
    }
    yield* started;
    return undefined;
  }

  async #verifyObjects(periods: readonly Period[]): Promise<void> {
    const [hole] = this.#holesIn(periods);
    if (hole !== undefined) throw hole;
    const read = async ({ blocks }: OpenObject): Promise<void> => {
      for await (const _ of blocks) this.#signal.throwIfAborted();
    };
    for (const period of periods) {
      const reader = { index: period.start.index, isDone: false, reached: period.start };
      await this.#readLog(period, reader, async (segment, object) => {
        await read(object);
        [reader.index, reader.reached] = [segment.index, segment];
      });
      for (const snapshot of planFor(period, endOf(period)).snapshots) {
        await this.#open(snapshot)
          .then(read)
          .catch((error: unknown) => {
            throw isUnusable(error) && snapshot === period.start
              ? unrestorable(causeOf(error), this.#endBefore(period))
              : error;
          });
      }
    }
  }

  #endBefore({ start }: Period): ArchiveObject | undefined {
    return this.periods.findLast(({ end }) => end.timeMs < start.timeMs)?.end;
  }

  #open({ name }: ArchiveObject, chunks = this.#storage.read(name)): Promise<OpenObject> {
    const { prefix } = this.#storage;
    return decodeObject(decrypted(chunks, prefix + name, this.#decrypter), prefix, name);
  }
}

function progressOf(what: string, unit: string, { reporter }: ReplayOptions): Progress {
  const progress = reporter.progress(what, unit);
  const shownFromMs = performance.now() + SILENT_MS;
  return {
    update(done, total) {
      if (performance.now() >= shownFromMs) progress.update(done, total);
    },
    end: () => progress.end(),
  };
}

/** Calls `onUsed` after each chunk has been consumed. */
async function* observed(chunks: Chunks, onUsed: (chunk: Uint8Array) => void): Chunks {
  for await (const chunk of chunks) {
    yield chunk;
    onUsed(chunk);
  }
}

function prefetched(chunks: Chunks): Chunks {
  const bytes = buffer(chunks);
  // Prevent an unhandled rejection. The error is thrown when the result is read.
  bytes.catch(() => undefined);
  return (async function* () {
    yield await bytes;
  })();
}
