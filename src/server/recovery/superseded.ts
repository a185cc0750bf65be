/** A recovered cluster supersedes the cluster that it came from, whose other members may still return. */
import { REBUILD_OPTION } from '../../common/rebuild-option.ts';
import type { ServerStatus } from '../status/status.ts';

type Lineage = Pick<ServerStatus, 'clusterId' | 'formerClusterIds'>;

/** Finds a server of a cluster that supersedes this one. */
export const successorOf = <Status extends Lineage>(
  clusterId: string,
  statuses: readonly Status[],
): Status | undefined => statuses.find(({ formerClusterIds }) => formerClusterIds?.includes(clusterId));

/** Leaves out the servers whose cluster is superseded by that of another one in the list. */
export const withoutSuperseded = <Status extends Lineage>(statuses: readonly Status[]): Status[] =>
  statuses.filter(({ clusterId }) => successorOf(clusterId, statuses) === undefined);

/**
 * Returns a function to call when a peer of another cluster connects. It asks the other servers whether this server's
 * cluster is superseded. If so, it calls `onSuperseded`, once, with what the server is then waiting for.
 */
export function successorCheck(
  askOthers: () => Promise<readonly ServerStatus[]>,
  onSuperseded: (waiting: string) => void,
): (ownClusterId: string) => void {
  let state: 'idle' | 'asking' | 'superseded' = 'idle';
  const check = async (ownClusterId: string): Promise<void> => {
    state = 'asking';
    const successor = successorOf(ownClusterId, await askOthers());
    state = successor === undefined ? 'idle' : 'superseded';
    if (successor !== undefined)
      onSuperseded(
        `to be rebuilt with ${REBUILD_OPTION}: kvraft recover has replaced its cluster with that of server ${successor.id}`,
      );
  };
  return (ownClusterId) => {
    if (state === 'idle') void check(ownClusterId);
  };
}
