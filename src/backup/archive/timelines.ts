/**
 * The objects of a continuous backup, the periods that they can restore, and their retention. All of that follows from their names,
 * because the command that writes them has no key to read them. See docs/internals/backup-format.md.
 */
import { randomBytes } from 'node:crypto';

const NAME =
  /^kvraft-(\w+)-([\da-f]{8})-(\d{16})-t(\d+)-v(\d+)-(\d{4})(\d\d)(\d\dT\d\d)(\d\d)(\d\d\.\d{3}Z)-[\da-f]{8}\.(?:snapshot|(\d+)\.log)(?:\.age)?$/;

/** The state of a cluster after a log entry. */
export interface Mark {
  readonly index: number;
  readonly term: number;
  /** The store's version, or a lower one if it is unknown. */
  readonly version: number;
  /** A wall-clock time at which the state was current. */
  readonly timeMs: number;
}

/** A timeline is an uninterrupted part of a cluster's log. A gap starts a new one. */
export interface TimelineId {
  readonly clusterId: string;
  readonly timeline: string;
}

/** A snapshot of the state at its mark, or a segment of the log that ends there. */
export interface ArchiveObject extends TimelineId, Mark {
  readonly name: string;
  readonly bytes: number;
  /** The index before a segment's first entry. Null for a snapshot. */
  readonly after: number | null;
}

export type Segment = ArchiveObject & { readonly after: number };

export interface Timeline extends TimelineId {
  /** Ordered by index. */
  readonly snapshots: readonly ArchiveObject[];
  /** Ordered by their first entry, and the longest first. They can overlap. */
  readonly segments: readonly Segment[];
  /** The newest object. */
  readonly end: ArchiveObject;
}

/** A time span in which every state can be restored. */
export interface Period {
  readonly timeline: Timeline;
  readonly start: ArchiveObject;
  readonly end: ArchiveObject;
}

export const randomId = (): string => randomBytes(4).toString('hex');

export const timeText = (timeMs: number): string => new Date(timeMs).toISOString();

export const markText = ({ timeMs, version }: Pick<Mark, 'timeMs' | 'version'>): string =>
  `${timeText(timeMs)} (version ${version})`;

/** The start of the names of all objects that end at this index. */
export const namePrefix = ({ clusterId, timeline }: TimelineId, index: number): string =>
  `kvraft-${clusterId}-${timeline}-${String(index).padStart(16, '0')}-`;

/** Generates a unique name, so that no object is ever replaced. */
export function objectName(id: TimelineId, mark: Mark, after: number | null, isEncrypted: boolean): string {
  const time = timeText(mark.timeMs).replaceAll(/[-:]/g, '');
  const suffix = `${after === null ? 'snapshot' : `${after}.log`}${isEncrypted ? '.age' : ''}`;
  return `${namePrefix(id, mark.index)}t${mark.term}-v${mark.version}-${time}-${randomId()}.${suffix}`;
}

/** Returns null for a name that `objectName` has not generated. */
export function parseName(name: string, bytes = 0): ArchiveObject | null {
  const [
    ,
    clusterId = '',
    timeline = '',
    index,
    term,
    version,
    year,
    month,
    dayAndHour,
    minute,
    second,
    after,
  ] = NAME.exec(name) ?? [];
  const timeMs = Date.parse(`${year}-${month}-${dayAndHour}:${minute}:${second}`);
  if (Number.isNaN(timeMs)) return null;
  const mark = { index: Number(index), term: Number(term), version: Number(version), timeMs };
  return { name, bytes, clusterId, timeline, ...mark, after: after === undefined ? null : Number(after) };
}

const inLogOrder = (a: Mark, b: Mark): number => a.index - b.index || a.timeMs - b.timeMs;

/** Separates the segments of a timeline whose entries are all in another one. Every command picks the same one of two copies. */
export function withoutCovered(
  objects: readonly ArchiveObject[],
): Record<'kept' | 'covered', ArchiveObject[]> {
  const result = { kept: objects.filter(({ after }) => after === null), covered: [] as ArchiveObject[] };
  let reached = -1;
  for (const segment of objects.filter(isSegment).sort(inChainOrder)) {
    result[segment.index > reached ? 'kept' : 'covered'].push(segment);
    reached = Math.max(reached, segment.index);
  }
  return result;
}

const isSegment = (object: ArchiveObject): object is Segment => object.after !== null;
const inChainOrder = (a: Segment, b: Segment): number =>
  a.after - b.after || inLogOrder(b, a) || (a.name < b.name ? -1 : 1);

/** The objects must be of one timeline, and there must be some. */
export function timelineOf(objects: ArchiveObject[]): Timeline {
  const end = objects.sort(inLogOrder).at(-1) as ArchiveObject;
  return {
    clusterId: end.clusterId,
    timeline: end.timeline,
    snapshots: objects.filter(({ after }) => after === null),
    segments: objects.filter(isSegment).sort(inChainOrder),
    end,
  };
}

/** Returns the segments that continue the log after an index, up to the first missing entry. */
export function chainAfter(segments: readonly Segment[], index: number): Segment[] {
  const chain: Segment[] = [];
  for (const segment of segments) {
    const reached = chain.at(-1)?.index ?? index;
    if (segment.after > reached) break;
    if (segment.index > reached) chain.push(segment);
  }
  return chain;
}

/** A timeline has more than one period only if objects are missing. */
export function periodsOf(timeline: Timeline): Period[] {
  const periods: { timeline: Timeline; start: ArchiveObject; end: ArchiveObject }[] = [];
  for (const snapshot of timeline.snapshots) {
    const last = periods.at(-1);
    if (last === undefined || snapshot.index > last.end.index)
      periods.push({
        timeline,
        start: snapshot,
        end: chainAfter(timeline.segments, snapshot.index).at(-1) ?? snapshot,
      });
    else if (inLogOrder(snapshot, last.end) > 0) last.end = snapshot;
  }
  return periods;
}

/** Names the segment that should follow this index. Returns null if the log ends there. */
export function missingAfter(timeline: Timeline, index: number, prefix: string): string | null {
  const next = timeline.segments.find(({ after }) => after > index);
  if (next === undefined) return null;
  return `${prefix}${namePrefix(timeline, next.after)}*.log is missing (log entries ${index + 1} to ${next.after})`;
}

/**
 * Returns the objects that no state from `cutoffMs` on needs, in an order in which removing them leaves no hole. The last state of
 * each cluster always stays, because nothing shows whether its successor has all of its data.
 */
export function expiredObjects(timelines: readonly Timeline[], cutoffMs: number): ArchiveObject[] {
  const restorable = timelines.filter(({ snapshots }) => snapshots.length > 0);
  const lastOf = new Map(
    restorable.filter(({ end }) => end.version > 0).map((each) => [each.clusterId, each]),
  );
  const newestOf = new Map(restorable.map((each) => [each.clusterId, each]));
  const kept = [...newestOf.values(), ...lastOf.values()];
  return timelines.flatMap((timeline) => {
    const objects = [...timeline.snapshots, ...timeline.segments];
    // An object that a wrong clock has dated back is not older than those before it in the log.
    const neededIndex = objects.reduce(
      (min, { timeMs, index }) => (timeMs > cutoffMs ? Math.min(min, index) : min),
      Infinity,
    );
    if (neededIndex === Infinity && !kept.includes(timeline)) return objects;
    const base = timeline.snapshots.findLast(({ index }) => index < neededIndex);
    return base === undefined
      ? []
      : objects.filter((object) => object !== base && object.index <= base.index);
  });
}
