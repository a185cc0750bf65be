/** Finds the snapshots from which a requested state can be replayed, or explains why there is none. */
import { KvraftError } from '../../common/errors.ts';
import { unixTimeAdvice } from '../../common/input/clock-time.ts';
import type { Inventory } from '../inventory.ts';
import { ambiguous } from '../lineage.ts';
import {
  markText,
  missingAfter,
  periodsOf,
  timeText,
  type ArchiveObject,
  type Mark,
  type Period,
  type Timeline,
} from './timelines.ts';

/** No transaction changes this many keys. */
const TRANSACTION_VERSIONS_MAX = 1e9;

/** A state, identified by the value of one field of a `Mark`. */
export interface Point {
  readonly by: 'timeMs' | 'version' | 'index';
  readonly value: number;
  /** Present if the user has specified the time as a duration before now. */
  readonly agoMs?: number;
}

export interface PointSelection {
  /** Default: the newest state. */
  readonly to?: Point | undefined;
  /** A cluster id, or the start of one. */
  readonly fromCluster?: string | undefined;
  /** The only cluster ids that count, unless `fromCluster` is present. */
  readonly ownClusters?: readonly string[];
  /** Returns the options with which the command selects another version. Default: `--to` alone. */
  readonly optionsFor?: (version: number) => string;
}

export interface Plan {
  readonly period: Period;
  readonly to: Point;
  /** If `to` is a time, the state includes this entry. */
  readonly indexMin: number;
  /** Each of these leads to the state. The first needs the least log. */
  readonly snapshots: readonly ArchiveObject[];
}

const pointText = ({ by, value }: Point): string => (by === 'timeMs' ? timeText(value) : `${by} ${value}`);

export const unrestorable = (
  cause: string,
  last: Pick<Mark, 'timeMs' | 'version'> | undefined,
): KvraftError =>
  new KvraftError(
    'STORE_DAMAGED',
    `${cause}; ${last === undefined ? 'no earlier time can be restored' : `the last restorable time before that is ${markText(last)}`}`,
  );

/** A clock that was wrong for a while has passed some times twice, so this goes by the object that is closest to the point. */
export function planFor(period: Period, to: Point): Plan {
  const { timeline, start, end } = period;
  const { index: indexMin } = [...timeline.snapshots, ...timeline.segments]
    .filter((each) => each.index >= start.index && each.index <= end.index && each[to.by] <= to.value)
    .reduce((closest, each) => (each[to.by] > closest[to.by] ? each : closest), start);
  const snapshots = timeline.snapshots.filter(({ index }) => index >= start.index && index <= indexMin);
  return { period, to, indexMin, snapshots: snapshots.reverse() };
}

export const endOf = ({ end }: Period): Point => ({ by: 'index', value: end.index });

/** `prefix` is that of the storage. */
export function select(
  { timelines: all, lineage }: Pick<Inventory, 'timelines' | 'lineage'>,
  { to, fromCluster = '', ownClusters, optionsFor = toOption }: PointSelection,
  prefix: string,
): Plan {
  const candidates = (): Timeline[] => {
    if (fromCluster === '' && ownClusters !== undefined) return ownTimelines(all, ownClusters, prefix);
    // A version belongs to one cluster of a family, but a time does not.
    const isOpen = fromCluster === '' && (to === undefined || to.by === 'timeMs');
    const head = isOpen ? lineage.requireOneHead(prefix, to?.value) : undefined;
    const wanted = (to === undefined && head?.clusterId) || fromCluster;
    return timelinesOf({ timelines: all, lineage }, wanted, prefix);
  };
  const timelines = candidates();
  return to === undefined ? selectNewest(timelines, prefix) : selectPoint(timelines, to, prefix, optionsFor);
}

const toOption = (version: number): string => `--to ${version}`;

function ownTimelines(all: readonly Timeline[], ids: readonly string[], prefix: string): Timeline[] {
  const timelines = all.filter(({ clusterId }) => ids.includes(clusterId));
  if (timelines.length > 0) return timelines;
  throw new KvraftError(
    'NOT_FOUND',
    `${prefix || '.'} has no continuous backup of this cluster; for the keys of another one, see kvraft backup list, and add --from-cluster`,
  );
}

/** Returns the timelines of the one cluster whose id starts with `cluster`, or all if that is empty. Throws if there are none. */
export function timelinesOf(
  { timelines: all, lineage }: Pick<Inventory, 'timelines' | 'lineage'>,
  cluster: string,
  prefix: string,
): Timeline[] {
  const matching = lineage.clusters.filter(({ clusterId }) => clusterId.startsWith(cluster));
  if (cluster !== '' && matching.length > 1)
    throw ambiguous(
      matching.map(({ last }) => last),
      prefix,
    );
  const timelines = all.filter(({ clusterId }) => clusterId.startsWith(cluster));
  if (timelines.length === 0) {
    const which = cluster === '' ? '' : ` of cluster ${cluster}`;
    throw new KvraftError(
      'NOT_FOUND',
      `${prefix || '.'} has no continuous backup${which}: see kvraft backup list`,
    );
  }
  return timelines;
}

function selectNewest(timelines: readonly Timeline[], prefix: string): Plan {
  const newest = timelines.at(-1) as Timeline;
  const period = periodsOf(newest).at(-1);
  if (period?.end.index === newest.end.index) return planFor(period, endOf(period));
  throw whyUnavailable(timelines, { by: 'timeMs', value: newest.end.timeMs }, prefix, toOption);
}

function selectPoint(
  timelines: readonly Timeline[],
  to: Point,
  prefix: string,
  optionsFor: typeof toOption,
): Plan {
  const periods = timelines
    .flatMap(periodsOf)
    .filter(({ start, end }) => start[to.by] <= to.value && to.value <= end[to.by]);
  const period = periods.at(-1);
  if (period === undefined) throw whyUnavailable(timelines, to, prefix, optionsFor);
  const other = periods.findLast(({ timeline }) => timeline.clusterId !== period.timeline.clusterId);
  if (other !== undefined) throw ambiguous([other.timeline.end, period.timeline.end], prefix);
  return planFor(period, to);
}

/**
 * Throws if the requested version looks like a Unix time, and is among those that a restore skipped between the versions
 * `before` and `after`.
 */
export function refuseSkippedVersion({ value }: Point, before: number, after: number): void {
  const advice = unixTimeAdvice(value);
  if (advice === '' || after - before <= TRANSACTION_VERSIONS_MAX) return;
  throw new KvraftError(
    'NOT_FOUND',
    `the continuous backup has no version ${value}, because a restore raised the version from ${before} to ${after}${advice}`,
  );
}

function whyUnavailable(
  timelines: readonly Timeline[],
  to: Point,
  prefix: string,
  optionsFor: typeof toOption,
): KvraftError {
  const { by, value } = to;
  const periods = timelines.flatMap(periodsOf);
  const before = periods.findLast(({ end }) => end[by] <= value);
  const after = periods.find(({ start }) => start[by] > value);
  const logged = timelines.findLast(
    ({ segments: [first], snapshots: [base], end }) =>
      Math.min(first?.[by] ?? Infinity, base?.[by] ?? Infinity) <= value && value <= end[by],
  );
  const missing =
    logged &&
    (before?.timeline === logged
      ? missingAfter(logged, before.end.index, prefix)
      : `${prefix}kvraft-${logged.clusterId}-${logged.timeline}-*.snapshot, the snapshot before ${pointText(to)}, is missing or was never completed`);
  if (typeof missing === 'string') return unrestorable(missing, before?.end);
  const bounds = [
    ...(before === undefined ? [] : [`; the last restorable time before it is ${markText(before.end)}`]),
    ...(after === undefined
      ? [
          `; if the backup is running, try again when it has caught up${before === undefined ? '' : `; otherwise use ${optionsFor(before.end.version)}`}`,
        ]
      : [`; the first restorable time after it is ${markText(after.start)}`]),
  ];
  return new KvraftError(
    'NOT_FOUND',
    `the continuous backup in ${prefix || '.'} does not cover ${pointText(to)}${bounds.join('')}${by === 'version' ? unixTimeAdvice(value) : ''}`,
  );
}
