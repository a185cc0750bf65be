/**
 * Whose backups a location holds, and which cluster has replaced which (docs/adr/0073-a-location-knows-its-clusters.md). Records are
 * small hidden objects whose names say everything, so a listing is enough to read them.
 */
import { MARGIN } from '../api/version-margin.ts';
import { invalid, type KvraftError } from '../common/errors.ts';
import { markText } from './archive/timelines.ts';

const RECORD = /^\.kvraft-(\w+)-(\d+)\.from-(\w+)$/;
const NOTHING = 'nothing';

/** Where a running cluster's data comes from. */
export interface Descent {
  readonly clusterId: string;
  /** The clusters that it was restored or recovered from. */
  readonly ancestors: readonly string[];
  /** When it got that data, or else the present, on its own clock. */
  readonly sinceMs: number;
}

export interface LineageRecord {
  readonly clusterId: string;
  readonly sinceMs: number;
  /** Null for a cluster that had no ancestor when it first used the location. */
  readonly ancestor: string | null;
}

export const recordName = ({ clusterId, sinceMs, ancestor }: LineageRecord): string =>
  `.kvraft-${clusterId}-${Math.floor(sinceMs)}.from-${ancestor ?? NOTHING}`;

export function parseRecord(name: string): LineageRecord | null {
  const [, clusterId, sinceMs, ancestor = ''] = RECORD.exec(name) ?? [];
  if (clusterId === undefined) return null;
  return { clusterId, sinceMs: Number(sinceMs), ancestor: ancestor === NOTHING ? null : ancestor };
}

/** A state that a cluster has stored. */
export interface Trace {
  readonly clusterId: string;
  readonly timeMs: number;
  readonly version: number;
  readonly isEncrypted: boolean;
}

export interface KnownCluster {
  readonly clusterId: string;
  /** False if only versions before 0.5.0 have stored its backups. */
  readonly isRecorded: boolean;
  /** Its recorded ancestors, and theirs. */
  readonly ancestors: ReadonlySet<string>;
  /** When it got its data. */
  readonly sinceMs: number;
  /** The time of its last stored state, whether that is encrypted, and its highest version. */
  readonly last: Trace;
}

export class Lineage {
  /** Those that have stored a state, ordered by the last one. */
  readonly clusters: readonly KnownCluster[];
  readonly #records: readonly LineageRecord[];

  readonly #claimants: ReadonlySet<string>;

  /** A cluster that cannot list the location writes no records, but it is among the `claimants` of single backups. */
  constructor(records: readonly LineageRecord[], traces: readonly Trace[], claimants: ReadonlySet<string>) {
    this.#claimants = claimants;
    this.#records = records;
    const sorted = traces.toSorted((a, b) => a.timeMs - b.timeMs);
    this.clusters = [...new Set(sorted.map(({ clusterId }) => clusterId))]
      .map((id) => this.#describe(sorted.filter(({ clusterId }) => clusterId === id)))
      .sort((a, b) => a.last.timeMs - b.last.timeMs);
  }

  cluster(id: string): KnownCluster | undefined {
    return this.clusters.find(({ clusterId }) => clusterId === id);
  }

  /** The records that the location lacks of a running cluster. */
  missingRecords({ clusterId, ancestors, sinceMs }: Descent): LineageRecord[] {
    const own = this.#records.filter((record) => record.clusterId === clusterId);
    const first = this.cluster(clusterId)?.sinceMs ?? sinceMs;
    if (ancestors.length === 0) return own.length > 0 ? [] : [{ clusterId, sinceMs: first, ancestor: null }];
    return ancestors
      .filter((ancestor) => own.every((record) => record.ancestor !== ancestor))
      .map((ancestor) => ({ clusterId, sinceMs, ancestor }));
  }

  /** The cluster that has taken over from this one, if any. */
  successorOf(cluster: KnownCluster, atMs = Infinity): KnownCluster | undefined {
    return this.#withData(atMs).findLast((other) => replaces(other, cluster));
  }

  /** The clusters with data that nothing had replaced at a time. Several are a fork. */
  heads(atMs = Infinity): KnownCluster[] {
    return this.#withData(atMs).filter((cluster) => this.successorOf(cluster, atMs) === undefined);
  }

  /** Throws unless it is clear whose state of this time is wanted. `prefix` is that of the storage. */
  requireOneHead(prefix: string, atMs = Infinity): KnownCluster | undefined {
    const heads = this.heads(atMs);
    if (heads.length > 1)
      throw ambiguous(
        heads.map(({ last }) => last),
        prefix,
      );
    return heads[0];
  }

  #withData(atMs: number): KnownCluster[] {
    return this.clusters.filter(({ last, sinceMs }) => last.version > 0 && sinceMs <= atMs);
  }

  #describe(traces: readonly Trace[]): KnownCluster {
    const last = traces.at(-1) as Trace;
    const { clusterId } = last;
    const own = this.#records.filter((record) => record.clusterId === clusterId);
    const inherited = own.filter(({ ancestor }) => ancestor !== null).map(({ sinceMs }) => sinceMs);
    const first = traces.find(({ version }) => version > 0) ?? last;
    const ancestors = new Set([clusterId]);
    for (const id of ancestors)
      for (const record of this.#records)
        if (record.clusterId === id && record.ancestor !== null) ancestors.add(record.ancestor);
    ancestors.delete(clusterId);
    return {
      clusterId,
      isRecorded: own.length > 0 || this.#claimants.has(clusterId),
      ancestors,
      sinceMs:
        inherited.length > 0
          ? Math.max(...inherited)
          : Math.min(first.timeMs, ...(first === traces[0] ? own.map(({ sinceMs }) => sinceMs) : [])),
      last: { ...last, version: traces.reduce((max, { version }) => Math.max(max, version), 0) },
    };
  }
}

/** Whether a cluster got the data of the other, or of a common ancestor, after the other had stored its last state. */
export function replaces(later: KnownCluster, earlier: KnownCluster): boolean {
  if (later === earlier || later.sinceMs < earlier.last.timeMs || later.last.timeMs <= earlier.last.timeMs)
    return false;
  if ([earlier.clusterId, ...earlier.ancestors].some((id) => later.ancestors.has(id))) return true;
  // Without records, the only sign of a restore is that it has raised the versions.
  const gain = later.last.version - earlier.last.version;
  return earlier.isRecorded ? later.ancestors.size === 0 && gain >= MARGIN : gain >= 0;
}

export function ambiguous(ends: readonly Omit<Trace, 'isEncrypted'>[], prefix: string): KvraftError {
  const clusters = ends.map((end) => `${end.clusterId} until ${markText(end)}`).join(', and ');
  return invalid(
    `${prefix || '.'} has backups of several clusters: ${clusters}; select one with --from-cluster`,
  );
}
