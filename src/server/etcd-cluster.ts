import type { EtcdCluster } from '../protocols/etcd/etcd-cluster.ts';
import type { ListenerContext } from './listener-context.ts';
import { programVersion } from './program-version.ts';

/** Connects the etcd API's cluster methods to the administrative requests. */
export const etcdCluster = ({ admin, config, measured, replicator }: ListenerContext): EtcdCluster => ({
  scheme: config.tls === null ? 'http' : 'https',
  async status(caller) {
    const { places = [], ...status } = await admin.request('status', {}, caller);
    return { ...status, places, bytesOnDisk: measured().store.bytesOnDisk };
  },
  authorize: (action, caller) => admin.request('authorize', { action }, caller),
  change: (change, caller) => admin.request('cluster-change', { change, isTrial: false }, caller),
  program: programVersion,
  clusterId: () => replicator.status().clusterId,
});
