import { memberIdOf, revisionOf, type EtcdBackend } from '../protocols/etcd/etcd-backend.ts';
import { etcdCluster } from './etcd-cluster.ts';
import type { ListenerContext } from './listener-context.ts';

/** The number of hexadecimal digits of the cluster id that fit into a safe integer. */
const ID_DIGITS = 13;

/** Creates the backend that serves the etcd API. */
export function etcdBackend(context: ListenerContext): EtcdBackend {
  const { clock, machine, service, replicator, own, config } = context;
  const memberId = memberIdOf(own.id);
  /** 0 until the cluster is bootstrapped. */
  let clusterId = 0;
  return {
    ...{ clock, service, requestTimeoutMs: config.requestTimeoutMs },
    compacts: config.etcdCompacts,
    cluster: etcdCluster(context),
    header(revision = revisionOf(machine.version)) {
      if (clusterId === 0)
        clusterId = Number.parseInt(replicator.status().clusterId.slice(0, ID_DIGITS) || '0', 16);
      return { cluster_id: clusterId, member_id: memberId, revision, raft_term: replicator.term };
    },
  };
}
