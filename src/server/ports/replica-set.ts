import type { ReplicaSet } from '../protocols/redis/cluster-view.ts';
import type { ListenerContext } from './listener-context.ts';

/** The members, as the Redis ports of `redis-server` see them. */
export function replicaSet({ directory, own, measured }: ListenerContext): ReplicaSet {
  return {
    replicasMin: () => directory.replicasMin,
    goodReplicas() {
      const { replica, transport } = measured();
      if (replica.engine.voters.members.length === 1) return 0;
      let count = 0;
      for (const { id } of directory.servers) if (id !== own.id && transport.connected(id)) count++;
      return count;
    },
  };
}
