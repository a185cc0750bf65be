/**
 * Decides how a server comes to belong to a cluster (docs/adr/0087-one-joiner.md).
 *
 * A server gives up data by itself only with proof that no acknowledged write goes with it. Time only ever delays a decision, and an
 * address only ever shows that a volume is lost.
 */
import { isSameEndpoints } from '../../../replication/net/server-address.ts';
import { voteResult } from '../../../replication/raft/quorum.ts';
import { serverOf } from '../../../replication/raft/types.ts';
import { isLaterIncarnation } from '../../../replication/replica/members/membership.ts';
import { contradicts, holds, type LogPosition } from '../../../replication/replica/members/timeline.ts';
import { hasCluster, type Answer, type Local, type Roster, type Standing } from './standing.ts';

/** What the source of a server's settings allows. */
export interface Permissions {
  /** Whether an empty server replaces the member that had its id. */
  readonly rejoins: boolean;
  /** Whether a server gives up its data when it has proof that this loses nothing. */
  readonly rebuilds: boolean;
  /** Whether it must be a member of another server's cluster. */
  readonly followsOnly?: boolean;
  /** Whether it founds a cluster from its own data when the other volumes are lost, and no write can be missing or matter. */
  readonly recovers?: boolean;
}

/** Only an operator can settle these. */
export type Conflict =
  /** The cluster has removed or replaced this server. */
  | 'removed'
  /** A recovery or a load has replaced its cluster. */
  | 'superseded'
  /** Its history differs from its cluster's, because one of them has continued from an older copy of the data. */
  | 'diverged'
  /** Its source leads to another cluster, which also has data. */
  | 'other-cluster'
  | 'changed-files'
  /** So many voters have returned empty that the rest has no quorum. */
  | 'lost-majority';

export type Decision =
  /** It continues in its cluster. A `rival` belongs to another one, or to another history, although both have been configured as one. */
  | { readonly step: 'stay'; readonly rival?: Answer | undefined }
  /** It becomes the only member of a new cluster, with the data that it has. */
  | { readonly step: 'found' }
  /** It has no data, and asks for an identity. Without an `inviter`, it uses an earlier invitation. */
  | { readonly step: 'join'; readonly inviter?: Answer | undefined }
  /** It gives up its data, to join the cluster of `successor`. If it `keeps` the data, that is moved aside. */
  | {
      readonly step: 'rebuild';
      readonly reason: 'unused' | 'stalled' | 'removed' | 'superseded' | 'cache';
      readonly successor?: Answer | undefined;
      readonly keeps: boolean;
    }
  /** It has no data, and has found no cluster that it is allowed to join. */
  | { readonly step: 'wait' }
  /** It keeps its data, but does not serve it. */
  | { readonly step: 'refuse'; readonly conflict: Conflict; readonly rival?: Answer | undefined };

export type Rebuild = Extract<Decision, { step: 'rebuild' }>;

const refuse = (conflict: Conflict, rival?: Answer): Decision => ({ step: 'refuse', conflict, rival });

const rebuild = (reason: Rebuild['reason'], successor?: Answer): Decision => ({
  step: 'rebuild',
  reason,
  successor,
  keeps: reason === 'superseded' || reason === 'cache',
});

export const isEmpty = ({ isUnused, hasPendingEntries }: Local): boolean => isUnused && !hasPendingEntries;

const hasQuorumWithout = ({ electorates }: Standing, isMissing: (id: number) => boolean): boolean =>
  electorates?.every((voters) => voteResult(voters, (id) => !isMissing(id)) === 'won') === true;

export function decide(own: Local, answers: readonly Answer[], permissions: Permissions): Decision {
  const current = answers.filter(({ clusterId }) => !answers.some((each) => replaces(each, clusterId)));
  if (own.stage === 'waiting') return withoutData(own, current, permissions);
  const fellows = answers.filter(({ clusterId }) => clusterId === own.clusterId);
  const strangers = current.filter(({ clusterId }) => clusterId !== own.clusterId);
  const decision =
    whenUnused(own, strangers, permissions) ??
    whenSuperseded(own, answers, permissions) ??
    whenDiverged(own, fellows, permissions) ??
    whenRemoved(own, fellows, permissions) ??
    whenVolumesAreLost(own, fellows, answers, permissions) ??
    besideOthers(own, strangers, answers, permissions);
  return decision.step === 'stay' && hasStalled(own, fellows) ? rebuild('stalled') : decision;
}

/** Whether a joining server has no data yet, and has been without a leader for a long time. */
export const isJoinOverdue = (own: Local): boolean =>
  own.stage === 'joining' && own.isOutageLasting === true && isEmpty(own);

/**
 * Whether a server must ask for admission again, because its cluster can be gone, or has bound its id to another data directory. Each
 * attempt takes an id, so it waits while a cluster with a leader accepts it, or has yet to meet it.
 */
function hasStalled(own: Local, fellows: readonly Answer[]): boolean {
  if (!isJoinOverdue(own)) return false;
  const led = fellows.filter(({ hasLeader }) => hasLeader === true);
  const isBound = led.some(({ roster }) => roster?.known.includes(own.member));
  return led.length === 0 || (isBound && own.isAccepted !== true);
}

const replaces = (other: Standing, clusterId: string): boolean =>
  other.clusterId !== clusterId && other.replaces.includes(clusterId);

/** Whether two servers of one cluster have different histories. */
export const isFork = (own: Pick<Standing, 'timeline'>, { timeline }: Standing): boolean =>
  own.timeline !== undefined && timeline !== undefined && contradicts(own.timeline, timeline);

function withoutData(own: Local, answers: readonly Answer[], { rejoins }: Permissions): Decision {
  if (own.hasChangedFiles === true) return refuse('changed-files');
  const clusters = answers.filter((each) => each.isSource && hasCluster(each));
  // An empty directory can be a volume that is not mounted, so replacing a member takes a permission.
  const isKnown = clusters.some(({ roster }) => roster?.known.some((id) => serverOf(id) === own.serverId));
  const inviter = clusters.find(({ hasLeader }) => hasLeader) ?? (rejoins ? clusters[0] : undefined);
  if ((isKnown && !rejoins) || (inviter === undefined && own.invitedTo === undefined))
    return { step: 'wait' };
  return { step: 'join', inviter };
}

/** A server that has never held a key goes wherever its source leads. */
function whenUnused(own: Local, strangers: readonly Answer[], { followsOnly }: Permissions): Decision | null {
  if (!isEmpty(own)) return null;
  // The cluster that a source waits for can be gone, so a server that has been admitted first tries to complete its join.
  const leads = (other: Answer): boolean =>
    hasCluster(other) ||
    (own.stage !== 'joining' &&
      other.invitedTo !== undefined &&
      ![own.clusterId, ...own.replaces].includes(other.invitedTo));
  const successor = strangers.find((each) => (each.isSource && leads(each)) || replaces(each, own.clusterId));
  const isMisplaced = own.stage === 'alone' && followsOnly === true;
  return successor !== undefined || isMisplaced ? rebuild('unused', successor) : null;
}

function whenSuperseded(own: Local, answers: readonly Answer[], { rebuilds }: Permissions): Decision | null {
  const successors = answers.filter((each) => replaces(each, own.clusterId));
  if (successors.length === 0) return own.doubt === 'superseded' ? refuse('superseded') : null;
  const hasAllWrites = ({ isChosen, continues = [], timeline }: Answer): boolean =>
    isChosen === true ||
    (continues.includes(own.clusterId) && timeline !== undefined && holds(timeline, own.lastWrite) === true);
  const heir = rebuilds ? successors.find(hasAllWrites) : undefined;
  if (heir !== undefined) return rebuild('superseded', heir);
  const cache = successors.find(({ isCache }) => isCache === true && own.isCache === true);
  return cache === undefined ? refuse('superseded', successors[0]) : rebuild('cache', cache);
}

type Led = Answer & { readonly roster: Roster };

/** Only a server that hears a leader knows the current members and history. */
const isLed = (each: Answer): each is Led => each.hasLeader === true && each.roster !== undefined;

/** Whether a quorum of other voters has applied more than this server's log has. */
function hasQuorumAhead({ serverId, logEnd, acknowledged }: Local, led: readonly Led[]): boolean {
  const isAhead = ({ roster, timeline }: Led): boolean =>
    roster.appliedIndex > (logEnd?.index ?? Infinity) &&
    (timeline === undefined || holds(timeline, acknowledged) !== false);
  const ahead = led.filter(isAhead).map((each) => each.serverId);
  const voters = led.find(({ roster }) => roster.isLeader)?.roster.voters;
  return voters !== undefined && voteResult(voters, (id) => id !== serverId && ahead.includes(id)) === 'won';
}

/** Whether a history can never hold an entry. One that only ends before it can be an outdated answer. */
function excludes({ timeline }: Answer, entry: LogPosition): boolean {
  if (timeline === undefined || holds(timeline, entry) !== false) return false;
  return timeline.lastIndex >= entry.index || (timeline.terms.at(-1)?.[0] ?? 0) > entry.term;
}

/** It withholds its history. A server of release 6 reports neither field. */
const isQuarantined = ({ logEnd, timeline }: Answer): boolean =>
  logEnd !== undefined && timeline === undefined;

const hasOtherHistory = (own: Local, other: Answer): boolean =>
  isFork(own, other) || excludes(other, own.acknowledged);

/** One side has continued from an older copy of the data, and only the other side has a leader. */
function whenDiverged(own: Local, fellows: readonly Answer[], { rebuilds }: Permissions): Decision | null {
  const led = fellows.filter(isLed);
  const diverged = (rival?: Answer): Decision =>
    isEmpty(own) && rebuilds && rival !== undefined ? rebuild('unused', rival) : refuse('diverged', rival);
  if (own.doubt === 'diverged') return diverged(led[0]);
  const rivals = led.filter((each) => hasOtherHistory(own, each));
  const side = fellows.filter((each) => each.timeline !== undefined && !hasOtherHistory(own, each));
  if (own.hasLeader === true || rivals.length === 0 || side.some(({ roster }) => roster?.isLeader))
    return null;
  // This server's own side can be holding an election.
  const isMissing = (id: number): boolean => ![own, ...side].some(({ serverId }) => serverId === id);
  if (own.members.length > 0 && hasQuorumWithout(own, isMissing)) return null;
  return diverged(rivals.find(({ roster }) => roster.isLeader) ?? rivals[0]);
}

/** The cluster has removed or replaced this server. Another history is no evidence: it can have given the id to another server. */
function whenRemoved(own: Local, fellows: readonly Answer[], { rebuilds }: Permissions): Decision | null {
  const led = fellows.filter(isLed).filter((each) => !isQuarantined(each) && !hasOtherHistory(own, each));
  if (own.hasLeader === true || led.length === 0) return null;
  const leader = led.find(({ roster }) => roster.isLeader);
  // The leader expects this id elsewhere. A server that has received nothing yet loses nothing by asking for another.
  const expectedAt = leader?.roster.entries.find(({ id }) => id === own.serverId)?.at ?? null;
  if (rebuilds && own.stage === 'joining' && own.appliedIndex === 0 && own.at !== undefined)
    if (expectedAt !== null && !isSameEndpoints(expectedAt, own.at)) return rebuild('unused', leader);
  const isReplaced =
    (own.isStale === true && hasQuorumAhead(own, led)) ||
    led.some(({ roster }) => roster.known.some((id) => isLaterIncarnation(id, own.member)));
  if (led.some(({ members }) => members?.includes(own.serverId)) && !(isReplaced && rebuilds)) return null;
  // Its state can be from before its addition.
  if (own.appliedIndex === 0 || own.stage === 'joining') {
    const isForgotten =
      leader !== undefined &&
      !(leader.roster.areReplicated && leader.roster.entries.some(({ id }) => id === own.serverId));
    if (!isForgotten && !isReplaced) return null;
    if (own.appliedIndex === 0) return rebuilds ? rebuild('unused', leader) : null;
  }
  const lacksWrites = ({ timeline }: Answer): boolean =>
    timeline !== undefined && holds(timeline, own.acknowledged) === false;
  // A server that is behind this one may not know of this one's addition yet, which can also be among its pending entries.
  const indexMin = own.appliedIndex + Number(own.hasPendingEntries);
  const informed = led.find((each) => each.roster.appliedIndex >= indexMin && !lacksWrites(each));
  if (informed === undefined) return null;
  const isHeld =
    isEmpty(own) || (informed.timeline !== undefined && holds(informed.timeline, own.acknowledged) === true);
  // Where the timeline says nothing, Raft's guarantee is the proof. That does not cover older copies, so the data is only moved aside.
  const hadQuorum = own.electorates.every((voters) => voters.length > 1);
  // The last server that is scaled away leaves a sole voter, and must be able to return below cluster version 7.
  const hasLeft = !own.members.includes(own.serverId);
  return rebuilds && (isHeld || (informed.roster.known.includes(own.member) && (hadQuorum || hasLeft)))
    ? { step: 'rebuild', reason: 'removed', successor: informed, keeps: !isHeld }
    : refuse('removed', informed);
}

/**
 * A member's volume is lost if a server of another cluster has its address. A survivor founds a new cluster only if it has heard from the
 * address of every member, so that all survivors choose the same one.
 */
function whenVolumesAreLost(
  own: Local,
  fellows: readonly Answer[],
  answers: readonly Answer[],
  { recovers }: Permissions,
): Decision | null {
  if (recovers !== true || [own, ...fellows].some(({ hasLeader }) => hasLeader)) return null;
  const survivors = [own, ...fellows];
  const isMissing = (id: number): boolean => !survivors.some(({ serverId }) => serverId === id);
  const newest = survivors.find((each) => survivors.every((other) => outranks(each, other))) ?? own;
  // This server can have missed a change of the voters.
  if (hasQuorumWithout(newest, isMissing)) return null;
  const missing = own.members.filter(isMissing);
  const occupants = new Map(missing.map((id) => [id, occupantOf(id, own, answers)]));
  if (hasQuorumWithout(own, (id) => occupants.get(id) !== undefined)) return null;
  const found = [...occupants.values()].filter((each) => each !== undefined);
  const isCache = [own, ...found].every((each) => each.isCache === true);
  const rival = found.find((each) => hasCluster(each) && !each.isUnused);
  // Two caches without a leader would otherwise yield to each other.
  const yields = isCache && (rival?.hasLeader === true || own.clusterId < (rival?.clusterId ?? ''));
  if (rival !== undefined) return yields ? rebuild('cache', rival) : refuse('other-cluster', rival);
  // Each of two voters has every acknowledged write, and no third server can have got a vote without both. But witnesses can have
  // let the lost one continue alone, so only their grant is a proof then. A newer log shows that this one is an older copy.
  const isPair = own.members.length === 2 && own.electorates.every((voters) => voters.length === 2);
  const hasAllWrites =
    isPair && own.hasWitnesses !== true && fellows.every((each) => compareLogs(own, each) >= 0);
  const isHarmless = isCache || hasAllWrites || (isEmpty(own) && fellows.length === 0);
  if (found.length < missing.length || !isHarmless) return refuse('lost-majority');
  return isBestSurvivor(own, fellows, newest) ? { step: 'found' } : null;
}

/** A survivor does not wait for a member that it does not know, so such a member must leave the choice to the others. */
function isBestSurvivor(own: Local, fellows: readonly Answer[], newest: Standing): boolean {
  const { members: current = own.members } = newest;
  // No survivor waits for a server that has been removed, and one that is still joining knows too little.
  const views = [own, ...fellows].flatMap(({ serverId, members }) =>
    current.includes(serverId) && members?.includes(serverId) ? [members] : [],
  );
  const isKnown = ({ serverId }: Standing): boolean => views.every((ids) => ids.includes(serverId));
  const candidates = fellows.filter(isKnown);
  if (!isKnown(own) && candidates.length > 0) return false;
  return (isKnown(own) ? candidates : fellows).every((other) => outranks(own, other));
}

function occupantOf(id: number, own: Local, answers: readonly Answer[]): Answer | undefined {
  const recorded = own.entries.find((entry) => entry.id === id)?.at ?? null;
  const isThere = ({ expected, at }: Answer): boolean =>
    expected === undefined
      ? recorded !== null && at !== undefined && isSameEndpoints(at, recorded)
      : expected === id;
  return answers.find((each) => each.clusterId !== own.clusterId && isThere(each));
}

/** Orders logs as an election does. A log that is not reported can be the newer one. */
const compareLogs = ({ logEnd: own }: Standing, { logEnd: other }: Standing): number =>
  own === undefined || other === undefined ? -1 : own.term - other.term || own.index - other.index;

const outranks = (own: Standing, other: Standing): boolean =>
  (compareLogs(own, other) || other.serverId - own.serverId) >= 0;

/** A cluster with a quorum keeps serving, even if another server claims its addresses. */
function besideOthers(
  own: Local,
  strangers: readonly Answer[],
  answers: readonly Answer[],
  { followsOnly }: Permissions,
): Decision {
  // Two recoveries of one cluster can know of each other only through a third server.
  const isSibling = ({ clusterId, replaces }: Answer): boolean =>
    !own.replaces.includes(clusterId) && replaces.some((id) => own.replaces.includes(id));
  // An empty server at the address of a member is about to be invited.
  const rivals = strangers.filter(
    (each) =>
      hasCluster(each) &&
      (each.isSource
        ? !each.isUnused || each.expected === undefined
        : (each.isCaller === true || isSibling(each)) && !each.isUnused),
  );
  const source = rivals.find(({ isSource }) => isSource);
  const isStranded = own.hasLeader !== true && source !== undefined;
  if (isStranded || (own.stage === 'alone' && followsOnly === true)) return refuse('other-cluster', source);
  // The peers do not compare their histories with a server that they have removed, or replaced under another id.
  const led = answers.filter(({ hasLeader }) => hasLeader === true && own.hasLeader === true);
  const forks = led.filter((each) => each.clusterId === own.clusterId && isFork(own, each));
  const larger = own.hasSoleVoter === true ? forks.find((each) => each.hasSoleVoter === false) : undefined;
  if (larger !== undefined) return refuse('diverged', larger);
  if (own.hasChangedFiles === true) return refuse('changed-files');
  const former = led.find((each) => own.replaces.includes(each.clusterId) && !each.isUnused);
  return { step: 'stay', rival: source ?? rivals[0] ?? forks[0] ?? former };
}
