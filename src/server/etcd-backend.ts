import { memberIdOf, revisionOf, type EtcdBackend } from '../protocols/etcd/etcd-backend.ts';
import { etcdCluster } from './etcd-cluster.ts';
import type { ListenerContext } from './listener-context.ts';

/** Hexadecimal digits of the cluster's id that fit into a number. */
const ID_DIGITS = 13;

/** What the clients of etcd get their answers from. */
export function etcdBackend(context: ListenerContext): EtcdBackend {
  const { clock, machine, service, replicator, own, config } = context;
  const memberId = memberIdOf(own.id);
  /** 0 as long as the cluster is not founded. */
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
