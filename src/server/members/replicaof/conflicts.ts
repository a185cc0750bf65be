/** How a server describes what only an operator can settle, and what `kvraft settle` would do about it. */
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { Settlement } from '../../protocols/redis/replication.ts';
import type { Decision } from '../joiner/decide.ts';
import type { Answer, Local } from '../joiner/standing.ts';

export type Described = Pick<Settlement, 'cause' | 'remedy' | 'gives'>;

const HERE = "in this server's container or directory";

const settledBy = (gives: Described['gives'], cause: string, effect: string): Described => ({
  cause,
  remedy: `to ${effect}, run kvraft settle ${HERE}`,
  gives,
});

const settledThere = (cause: string): Described => ({
  cause,
  remedy: "run kvraft settle in that server's container or directory",
  gives: null,
});

export const textOf = ({ cause, remedy }: Described): string => `${cause}: ${remedy}`;

/** `files` describes how Redis has changed them. Returns null if there is no conflict. */
export function describeConflict(decision: Decision, own: Local, files: string): Described | null {
  if (decision.step !== 'refuse' && (decision.step !== 'stay' || decision.rival === undefined)) return null;
  const { rival } = decision;
  const other = rival === undefined ? 'its primary' : `the server at ${addressText(rival.address)}`;
  const giveWay = (cause: string): Described =>
    settledBy('data', cause, `move this server's data aside and join ${other}`);
  // Nothing shows which of two unrelated clusters has the data that counts.
  const eitherWay = (cause: string): Described => ({
    cause,
    remedy:
      'run kvraft settle in the container or directory of the server whose data does not count; it first shows the number of keys on both',
    gives: 'data',
  });
  if (decision.step === 'stay' && rival !== undefined && own.replaces.includes(rival.clusterId))
    return settledThere(`${other} belongs to the cluster that this one has replaced`);
  if (
    rival?.isUnused === true &&
    rival.isSource &&
    !own.isUnused &&
    rival.clusterId !== own.clusterId &&
    !rival.replaces.includes(own.clusterId)
  ) {
    const recover = `if most voters of this server's cluster are gone for good, run kvraft recover ${own.serverId} ${HERE}, and then `;
    return {
      cause: `${other} belongs to another cluster, which has never had a key`,
      remedy: `${own.hasLeader === true ? '' : recover}correct replicaof, or run kvraft settle in that server's container or directory to give it this data`,
      gives: null,
    };
  }
  if (decision.step === 'stay' && rival?.clusterId === own.clusterId) {
    const cause = `this server and ${other} have different histories, because one of them has continued from an older copy of the data`;
    return rival.hasSoleVoter === own.hasSoleVoter ? eitherWay(cause) : settledThere(cause);
  }
  if (decision.step === 'stay') {
    const cause = `${other} belongs to another cluster`;
    if (rival?.isSource === true) return eitherWay(cause);
    if (rival !== undefined && rival.isCaller !== true && own.members.length > 1)
      return {
        cause: `${other} belongs to another recovery of this server's cluster`,
        remedy:
          'give each server whose data does not count a replicaof that leads to the other cluster, and run kvraft settle in its container or directory',
        gives: null,
      };
    const expecting = `${cause}, but expects this server to be a member of it`;
    // With other members, this server would leave a cluster that keeps serving.
    const { remedy, gives } = own.members.length === 1 ? eitherWay(cause) : settledThere(cause);
    return {
      cause: expecting,
      remedy: `if its replicaof is wrong, correct that; otherwise ${remedy}`,
      gives,
    };
  }
  switch (decision.conflict) {
    case 'removed':
      return giveWay(
        'the cluster no longer accepts this server, and cannot show that it has all of its writes',
      );
    case 'superseded':
      return giveWay(
        "another cluster has replaced this server's, and cannot show that it has all writes that this one has acknowledged",
      );
    case 'diverged': {
      if (own.hasLeader === true)
        return giveWay(
          'this server has continued from a copy of its data from before its cluster had more voters',
        );
      const { remedy, ...rest } = giveWay(
        "this server's cluster has continued from an older copy, which lacks writes that this server has",
      );
      return { ...rest, remedy: `to keep them, see docs/recovery.md#a-server-has-diverged; ${remedy}` };
    }
    case 'other-cluster':
      return eitherWay(`this server has data of its own, and ${other} belongs to another cluster`);
    case 'changed-files':
      return settledBy(
        'files',
        files,
        'choose between them and the cluster (on the primary first, if it reports this too)',
      );
    case 'lost-majority':
      return {
        cause: 'most voters have lost their data, so this server can lack acknowledged writes',
        remedy: `start every server that still has its volume, and if that does not help, run kvraft recover ${own.serverId} ${HERE}`,
        gives: null,
      };
  }
}

/** For an empty server without `replicaof`, which cannot join the cluster that has invited it. */
export const describeInvitation = (obstacle: string, inviter: Answer | undefined): Described =>
  inviter !== undefined
    ? {
        cause: obstacle,
        remedy: `the server at ${addressText(inviter.address)} has the data, so run kvraft status in its container or directory; to start without that data, stop that server first`,
        gives: null,
      }
    : settledBy('invitation', obstacle, 'give that cluster up instead');
