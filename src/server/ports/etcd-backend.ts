import {
  memberIdOf,
  revisionOf,
  type EtcdBackend,
  type EtcdCluster,
} from '../protocols/etcd/etcd-backend.ts';
import { EtcdError } from '../protocols/etcd/etcd-error.ts';
import { endpointsOf } from '../config/configured-address.ts';
import { bytesInUse } from '../space/disk-usage.ts';
import { statusOf, visibleStatus } from '../status/status.ts';
import type { ListenerContext } from './listener-context.ts';
import { programVersion } from '../../common/program-version.ts';

/** The number of hexadecimal digits of the cluster id that fit into a safe integer. */
const ID_DIGITS = 13;

/** Clients poll the members and the status, so these calls read no field that they do not show. */
const STATUS_FIELDS = [
  ...(['id', 'leaderId', 'term', 'commitIndex', 'lastApplied', 'voters', 'learners'] as const),
  ...(['places', 'arePlacesReplicated', 'refusal', 'refusesNewData', 'diskFreeBytes', 'alarms'] as const),
];

/** Creates the backend that serves the etcd API. */
export function etcdBackend(context: ListenerContext): EtcdBackend {
  const { clock, machine, service, replicator, own } = context;
  const memberId = memberIdOf(own.id);
  /** 0 until the cluster is bootstrapped. */
  let clusterId = 0;
  return {
    clock,
    service,
    settings: service.settings.requests,
    cluster: etcdCluster(context),
    header(revision = revisionOf(machine.version)) {
      if (clusterId === 0) clusterId = Number.parseInt(replicator.clusterId.slice(0, ID_DIGITS) || '0', 16);
      return { cluster_id: clusterId, member_id: memberId, revision, raft_term: replicator.node.term };
    },
  };
}

/** Connects the etcd API's cluster methods to the administrative requests. */
const etcdCluster = ({ admin, config, measured, replicator }: ListenerContext): EtcdCluster => ({
  async status(caller) {
    const read = () => visibleStatus(statusOf(measured(), STATUS_FIELDS), caller.principal);
    const { places: known, ...status } = await admin.partOfStatus(read, caller);
    // Until a server is added or moved, the addresses are those of the configuration, which outlasts a removal.
    const members = [...status.voters, ...status.learners];
    const isExact = status.arePlacesReplicated || config.engine !== 'raft';
    const places = isExact ? known : known.filter(({ id }) => members.includes(id));
    const removed = config.servers
      .filter((server) => !places.some(({ id }) => id === server.id))
      .map((server) => ({ id: server.id, at: endpointsOf(server) }));
    const parts = measured();
    return {
      ...status,
      places,
      removed,
      bytesOnDisk: parts.store.bytesOnDisk,
      bytesInUse: bytesInUse(parts),
    };
  },
  authorize: (action, caller) => admin.request('authorize', { action }, caller),
  change: (change, caller) => admin.request('cluster-change', { change, isTrial: false }, caller),
  async defragment() {
    const failure = await admin.space.defragment();
    if (failure !== null) throw new EtcdError('resourceExhausted', `kvraft: ${failure}`);
  },
  program: programVersion,
  memberPrefix: config.etcdMemberPrefix,
  clusterId: () => replicator.clusterId,
});
