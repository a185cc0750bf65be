/** Decides from the servers' reports which of them form the cluster, and which one is its master. */
import type { Report } from './report.ts';

/** A server that responds. Addresses are `ip:port`. */
export interface Observation {
  readonly address: string;
  readonly report: Report;
  /** The address of the master that it names, once that has been resolved. */
  readonly follows: string | null;
  /** Whether it is at the address of `sentinel monitor`. */
  readonly isMonitored: boolean;
}

export interface Choice {
  /** The cluster to prefer from now on, or an empty string. */
  readonly cluster: string;
  /** One observation for each server that belongs to it. */
  readonly members: readonly Observation[];
  /** Null if the members name none. */
  readonly master: string | null;
}

/** A server that has not joined yet has a cluster of its own, which says nothing. */
const isWaiting = ({ report }: Observation): boolean =>
  report.cluster !== '' && !report.isMaster && !report.isLinkUp && report.priority === 0;

/** This is how a first server looks that has returned empty. */
const isAlone = (servers: readonly Observation[]): boolean =>
  servers.every(({ report }) => report.isMaster && report.replicas.length === 0);

/** Returns the item whose numbers are greatest, comparing them in order. */
function best<Item>(items: readonly Item[], scoreOf: (item: Item) => readonly number[]): Item | undefined {
  const compare = (a: Item, b: Item): number => {
    const other = scoreOf(a);
    return (
      scoreOf(b)
        .map((score, at) => score - (other[at] as number))
        .find((difference) => difference !== 0) ?? 0
    );
  };
  return items.toSorted(compare)[0];
}

/** A server can also respond at the address of a load balancer. This keeps the address by which the others know it. */
function distinct(all: readonly Observation[], listed: ReadonlySet<string>): Observation[] {
  return all.filter((each) => {
    const { runId } = each.report;
    const aliases = runId === '' ? [each] : all.filter(({ report }) => report.runId === runId);
    return each === best(aliases, ({ address, isMonitored }) => [+listed.has(address), +isMonitored]);
  });
}

function membersOf(servers: readonly Observation[], known: string): readonly Observation[] {
  const inCluster = (id: string): Observation[] => servers.filter(({ report }) => report.cluster === id);
  if (known !== '' && inCluster(known).length > 0) return inCluster(known);
  const ids = new Set(servers.flatMap((each) => (isWaiting(each) ? [] : each.report.cluster)));
  const scoreOf = (members: readonly Observation[]): number[] => [
    +members.some(({ report }) => report.cluster !== '' || report.isMaster || report.isLinkUp),
    +!isAlone(members),
    +members.some(({ isMonitored }) => isMonitored),
    members.length,
  ];
  return best(Array.from(ids, inCluster), scoreOf) ?? [];
}

/**
 * `known` and `current` are the cluster and the master of the last choice. `listed` has the addresses that the reports name.
 *
 * The master is the one that most members name, because a leader that is cut off still calls itself the master for a moment.
 */
export function choose(
  observations: readonly Observation[],
  listed: ReadonlySet<string>,
  known: string,
  current: string,
): Choice {
  const members = membersOf(distinct(observations, listed), known);
  const at = (address: string): Observation | undefined =>
    observations.find((each) => each.address === address);
  const votes = members.flatMap(({ address, report, follows }) => {
    if (report.isMaster) return address;
    if (!report.isLinkUp || follows === null) return [];
    const named = at(follows)?.report;
    if (named === undefined) return follows;
    if (!named.isMaster || named.cluster !== report.cluster) return [];
    return (
      members.find((each) => each.report.runId === named.runId && named.runId !== '')?.address ?? follows
    );
  });
  const master = best([...new Set(votes)], (address) => [
    votes.filter((vote) => vote === address).length,
    +(at(address) !== undefined),
    +(address === current),
    at(address)?.report.offset ?? 0,
  ]);
  const cluster = isAlone(members) ? known : (members[0]?.report.cluster ?? known);
  return { cluster, members, master: master ?? null };
}
