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
  /** Whether it is at that address, or at one of `sentinel known-replica`. */
  readonly isConfigured: boolean;
}

/** What a Sentinel recognizes its cluster by. Another service can take over any address, so those are no part of it. */
export interface Identity {
  /** The id of a kvraft cluster. Redis changes its replication id, so it has the recent ones, and the ids of its processes. */
  readonly ids: readonly string[];
  /** Those of the clusters that have vanished, and were given up for the one at the monitored address. */
  readonly earlier: readonly string[];
}

export const NO_IDENTITY: Identity = { ids: [], earlier: [] };

const IDS_MAX = 32;

export interface Choice {
  /** For the next choice. */
  readonly identity: Identity;
  /** One observation for each server of the cluster. */
  readonly members: readonly Observation[];
  /** Null if the members name none. */
  readonly master: string | null;
}

/** A server that has not joined yet has a cluster of its own, which says nothing. */
export const isWaiting = ({ report }: Observation): boolean =>
  report.cluster !== '' && !report.isMaster && !report.isLinkUp && report.priority === 0;

/** This is how a first server looks that has returned empty. */
const isAlone = (servers: readonly Observation[]): boolean =>
  servers.every(({ report }) => report.isMaster && report.replicas.length === 0 && !report.hasOthers);

/** A master that shows no sign of ever having replicated. Redis keeps its former replication id after a promotion. */
export const isSingle = (server: Observation): boolean =>
  isAlone([server]) && server.report.ids.length + server.report.formerIds.length <= 1;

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

export const isSameServer = (a: Observation, b: Observation): boolean =>
  a.address === b.address || (a.report.runId !== '' && a.report.runId === b.report.runId);

/** A server can also respond at the address of a load balancer. This keeps the address by which the others know it. */
function distinct(all: readonly Observation[], listed: ReadonlySet<string>): Observation[] {
  return all.flatMap((each) => {
    const aliases = all.filter((other) => isSameServer(each, other));
    if (each !== best(aliases, ({ address, isMonitored }) => [+listed.has(address), +isMonitored])) return [];
    const isConfigured = aliases.some((alias) => alias.isConfigured);
    return { ...each, isMonitored: isAtMonitored(aliases), isConfigured };
  });
}

type Servers = readonly Observation[];

const idsOf = ({ report }: Observation): readonly string[] =>
  report.cluster === '' && report.runId !== '' ? [...report.ids, report.runId] : report.ids;

const overlap = (a: readonly string[], b: readonly string[]): boolean => a.some((id) => b.includes(id));

const joined = (old: readonly string[], added: readonly string[]): string[] =>
  [...new Set([...old, ...added])].slice(-IDS_MAX);

const isServing = (servers: Servers): boolean =>
  servers.some(({ report }) => report.isMaster || report.isLinkUp);
const isKvraft = (servers: Servers): boolean => servers.some(({ report }) => report.cluster !== '');
const isAtMonitored = (servers: Servers): boolean => servers.some(({ isMonitored }) => isMonitored);
const hasReplaced = (servers: Servers, ids: readonly string[]): boolean =>
  servers.some(({ report }) => overlap(report.formerIds, ids));

function membersOf(servers: Servers, known: Identity): Omit<Choice, 'master'> {
  const withAny = (ids: readonly string[]): Servers => servers.filter((each) => overlap(idsOf(each), ids));
  const clusters = servers.flatMap((each) => (isWaiting(each) ? [] : [withAny(idsOf(each))]));
  const bestOf = (matches: (cluster: Servers) => boolean): Servers | undefined =>
    best(clusters.filter(matches), (cluster) => [
      +(isKvraft(cluster) || isServing(cluster)),
      +!isAlone(cluster),
      +isAtMonitored(cluster),
      cluster.length,
    ]);
  const follow = (members: Servers, earlier: readonly string[], kept: readonly string[] = []) => ({
    members,
    identity: { ids: joined(kept, members.flatMap(idsOf)), earlier },
  });
  // A server that is alone can be waiting for the others, so the Sentinel does not commit to it.
  const adopt = (members: Servers): Omit<Choice, 'master'> =>
    isAlone(members) ? { members, identity: known } : follow(members, joined(known.earlier, known.ids));

  if (known.ids.length === 0) {
    // A `known-replica` that has yet to be made a replica does not have the data.
    const guides = servers.filter((each) => each.isMonitored || (each.isConfigured && !isSingle(each)));
    const leadsTo = ({ address }: Observation): boolean =>
      guides.some((each) => [each.address, each.follows].includes(address));
    return adopt(bestOf((cluster) => cluster.some(leadsTo)) ?? []);
  }
  // A master of Redis that has restarted is recognized by the replicas that have taken its new id.
  const own = withAny(withAny(known.ids).flatMap(idsOf));
  const isAtHome = (cluster: Servers): boolean =>
    isAtMonitored(cluster) && cluster.some(({ report }) => report.isMaster);
  // Another service has held the monitored address for a while.
  const wasOwn = (cluster: Servers): boolean =>
    overlap(cluster.flatMap(idsOf), known.earlier) || hasReplaced(cluster, known.earlier);
  const returned = bestOf((cluster) => wasOwn(cluster) && isAtHome(cluster) && !isAlone(cluster));
  if (returned !== undefined && !isAtMonitored(own)) return follow(returned, []);
  const successor = isServing(own) ? undefined : bestOf((cluster) => hasReplaced(cluster, known.ids));
  if (successor !== undefined) return follow(successor, known.earlier);
  // The replicas of Redis elect no master, and take the data of the one that returns. Those of kvraft keep theirs.
  const newcomer = isServing(own) || isKvraft(own) ? undefined : bestOf(isAtHome);
  return newcomer === undefined ? follow(own, known.earlier, known.ids) : adopt(newcomer);
}

/**
 * `known` and `current` are the identity and the master of the last choice. `listed` has the addresses that the reports name.
 *
 * The master is the one that most members name, because a leader that is cut off still calls itself the master for a moment.
 */
export function choose(
  observations: readonly Observation[],
  listed: ReadonlySet<string>,
  known: Identity,
  current: string,
): Choice {
  const { members, identity } = membersOf(distinct(observations, listed), known);
  const at = (address: string): Observation | undefined =>
    observations.find((each) => each.address === address);
  const votes = members.flatMap(({ address, report, follows }) => {
    if (report.isMaster) return address;
    if (!report.isLinkUp || follows === null) return [];
    const named = at(follows);
    if (named === undefined) return follows;
    const member = members.find((each) => isSameServer(each, named));
    return named.report.isMaster && member !== undefined ? member.address : [];
  });
  const master = best([...new Set(votes)], (address) => [
    votes.filter((vote) => vote === address).length,
    +(at(address) !== undefined),
    +(address === current),
    at(address)?.report.offset ?? 0,
  ]);
  return { identity, members, master: master ?? null };
}
