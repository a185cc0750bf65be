/** Decides from the responses of the other members whether a server should be recovered. */
import { isVoter } from '../../replication/raft/confchange/apply.ts';
import { jointVoteResult } from '../../replication/raft/quorum.ts';
import { serverOf, type MemberId } from '../../replication/raft/types.ts';
import { successorOf } from '../../server/recovery/superseded.ts';
import type { Survivor } from '../../server/recovery/survivor.ts';
import type { MonitorStatus } from '../../server/status/member-status.ts';
import type { ServerStatus } from '../../server/status/status.ts';

/** A server that responds. */
export interface Peer extends Pick<
  ServerStatus,
  'id' | 'clusterId' | 'formerClusterIds' | 'commitIndex' | 'lastApplied' | 'integrity' | 'places'
> {
  /** Whether it has passed a read barrier. */
  readonly isServing: boolean;
  /** Null if it has reported its status, but not its log, as during a restart. */
  readonly survivor: Survivor | null;
}

export interface Survey {
  readonly own: Survivor;
  /** Includes the server itself if it is running. */
  readonly peers: readonly Peer[];
  readonly monitors: readonly Pick<
    MonitorStatus,
    'clusterId' | 'role' | 'primary' | 'backup' | 'inSync' | 'waiting'
  >[];
  /** The ids of the other servers that do not respond. */
  readonly silent: readonly number[];
}

/** Whether the server depends on no other server, as after a recovery. */
export const isAlone = ({ member, conf, firstView }: Survivor): boolean =>
  firstView !== null ||
  (conf.voters.length > 0 && [...conf.voters, ...conf.votersOutgoing].every((voter) => voter === member));

/** Returns why the server must not be recovered, or null. */
export function objectionTo(survey: Survey): string | null {
  const { own } = survey;
  const id = serverOf(own.member);
  const successor = successorOf(own.clusterId, survey.peers);
  if (successor !== undefined)
    return `the cluster was already recovered, and server ${successor.id} belongs to the new one: start server ${id} with --rebuild to join it`;
  const peers = survey.peers.filter(({ clusterId }) => clusterId === own.clusterId);
  const objection = objectionAmong(peers, survey);
  const damaged = peers.find((peer) => peer.id !== id && isDamaged(peer));
  if (objection === null || damaged === undefined) return objection;
  return `${objection}. However, server ${damaged.id} is damaged: if it cannot repair itself, see docs/recovery.md#a-majority-is-damaged`;
}

const isDamaged = ({ integrity }: Peer): boolean =>
  integrity.damage !== '' && integrity.fatalRequest === undefined;

/** Whether a server's log can have writes that the survivor lacks. */
const hasNewerWrites = (peer: Peer, own: Survivor): boolean =>
  compareLogs(logOf(peer, own), own) > 0 &&
  (own.lastWrite === undefined || peer.survivor?.lastWrite !== own.lastWrite);

/** Of the running servers of one cluster, the one that has all writes and has applied the most. */
export function bestForSkip(peers: readonly Peer[]): Peer | undefined {
  const lacksWrites = ({ survivor }: Peer): boolean =>
    survivor === null || peers.some((other) => hasNewerWrites(other, survivor));
  const rank = (peer: Peer): number => 2 * Number(isDamaged(peer)) + Number(lacksWrites(peer));
  return peers.toSorted((a, b) => rank(a) - rank(b) || b.lastApplied - a.lastApplied || a.id - b.id)[0];
}

/** Returns why the server must not be recovered without requests from the entry `index` on, or null. */
export function objectionToSkip({ own, peers: all }: Survey, index: number): string | null {
  const id = serverOf(own.member);
  const successor = successorOf(own.clusterId, all);
  if (successor !== undefined)
    return `the cluster was already recovered, and server ${successor.id} belongs to the new one`;
  const peers = all.filter((peer) => peer.clusterId === own.clusterId && peer.id !== id);
  const serving = peers.find(({ isServing }) => isServing);
  if (serving !== undefined)
    return `server ${serving.id} has applied the whole log, so the others copy its data and no request needs to be skipped: see kvraft status`;
  const ahead = peers.find((peer) => peer.lastApplied >= index && !isDamaged(peer));
  if (ahead !== undefined)
    return `server ${ahead.id} has applied log entry ${index}: start the servers that are down, or recover server ${ahead.id} instead`;
  const newer = peers.find((peer) => hasNewerWrites(peer, own));
  if (newer === undefined) return null;
  return `server ${newer.id} has a newer log than server ${id}: repeat the command without an id, or stop it to give up its newer writes`;
}

/** `peers` are the servers of the survivor's own cluster. */
function objectionAmong(peers: readonly Peer[], survey: Survey): string | null {
  const { own } = survey;
  const id = serverOf(own.member);
  const serving = peers.find(({ isServing }) => isServing);
  if (serving !== undefined) return `the cluster needs no recovery: server ${serving.id} reaches a quorum`;
  const isRunning = peers.some((peer) => peer.id === id);
  if (canElect(own, peers) || canStartView(survey, isRunning)) {
    const advice = isRunning ? 'check that they can reach each other' : `start server ${id}`;
    return `enough members have survived to continue without losing a write: ${advice}`;
  }
  const [newest] = peers
    .filter((peer) => peer.id !== id && compareLogs(logOf(peer, own), own) > 0)
    .toSorted((a, b) => compareLogs(logOf(b, own), logOf(a, own)));
  if (newest === undefined) return null;
  return `server ${newest.id} has a newer log than server ${id}: recover server ${newest.id} instead, or stop it to give up its newer writes`;
}

/** Whether one of the survivors would win an election, by the configuration in its own log. */
function canElect(own: Survivor, peers: readonly Peer[]): boolean {
  const survivors = [own, ...peers.flatMap(({ survivor }) => survivor ?? [])].filter(
    ({ isExcluded }) => isExcluded !== true,
  );
  // A server whose log is unknown may vote for any candidate.
  const unknown = peers.flatMap(({ id, survivor }) => (survivor === null ? id : []));
  const hasVote = (voter: MemberId, candidate?: Survivor): boolean =>
    unknown.includes(serverOf(voter)) ||
    survivors.some((each) => each.member === voter && compareLogs(each, candidate ?? each) <= 0);
  // A leader stays a candidate until its own removal is committed, because the others can need its log.
  const isCandidate = ({ member, conf, commitIndex, lastIndex }: Survivor): boolean =>
    isVoter(conf, member) ||
    (commitIndex < lastIndex && survivors.some((each) => isVoter(each.conf, member)));
  const wins = (candidate: Survivor): boolean =>
    isCandidate(candidate) && hasMajority(candidate.conf, (voter) => hasVote(voter, candidate));
  return hasMajority(own.conf, hasVote) && (unknown.length > 0 || survivors.some(wins));
}

/** The servers of a primary/backup cluster have no voters. */
const hasMajority = (conf: Survivor['conf'], survives: (voter: MemberId) => boolean): boolean =>
  conf.voters.length > 0 && jointVoteResult(conf, survives) === 'won';

/** Whether the view service has a primary, or would appoint this server if it were running. */
function canStartView(
  { own: { member, clusterId, isExcluded }, monitors }: Survey,
  isRunning: boolean,
): boolean {
  const service = monitors.find((monitor) => monitor.clusterId === clusterId && monitor.role === 'leader');
  if (service === undefined) return false;
  const hasAllWrites = service.primary === member || (service.backup === member && service.inSync);
  return service.waiting === '' || (hasAllWrites && !isRunning && isExcluded !== true);
}

type LogEnd = Pick<Survivor, 'lastTerm' | 'lastIndex'>;

/** Of a server that has not described its log, only the commit index is known. */
const logOf = ({ survivor, commitIndex }: Peer, { lastTerm }: LogEnd): LogEnd =>
  survivor ?? { lastTerm, lastIndex: commitIndex };

/** Orders logs as an election does (Raft paper §5.4.1). */
const compareLogs = (a: LogEnd, b: LogEnd): number => a.lastTerm - b.lastTerm || a.lastIndex - b.lastIndex;
