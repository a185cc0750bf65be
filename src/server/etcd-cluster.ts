import { KvraftError } from '../base/errors.ts';
import type { EtcdCluster, EtcdMember, EtcdMemberChange } from '../protocols/etcd/etcd-cluster.ts';
import type { ServerEndpoints } from '../net/server-address.ts';
import type { ListenerContext } from './listener-context.ts';
import { askForChange, askForRemoval } from './members/ask-leader.ts';
import { placeOf, type NamedServer } from './configured-address.ts';
import { programVersion } from './program-version.ts';

/** The members of the cluster for etcd's clients, and what these may change of them: through the leader, as the command line does. */
export function etcdCluster(context: ListenerContext): EtcdCluster {
  const { directory, own, replicator, status, config, measured } = context;
  const url = (host: string, port: number): string => {
    const scheme = config.tls === null ? 'http' : 'https';
    return `${scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`;
  };
  const memberOf = ({ id, hostname, logPort, listeners }: NamedServer): EtcdMember => {
    const etcd = listeners.find(({ protocol }) => protocol === 'etcd');
    return {
      id,
      peerUrl: url(hostname, logPort),
      clientUrl: etcd === undefined ? null : url(hostname, etcd.port),
      isLearner: status().learners.includes(id),
    };
  };

  /** A new server has the ports of this one, unless etcd's clients say another: they know of no others. */
  const placeFor = (host: string, logPort: number, { listeners }: NamedServer): ServerEndpoints =>
    placeOf({ hostname: host, logPort, clientPort: own.clientPort, listeners });

  async function change(wanted: EtcdMemberChange): Promise<number> {
    if (config.engine !== 'raft') {
      const reason = 'with the engine primary-backup, only the configuration can change the members';
      throw new KvraftError('INVALID_ARGUMENT', reason);
    }
    const { servers } = directory;
    const addresses = servers.flatMap(({ id }) => {
      const [address] = directory.peers.get(id) ?? [];
      return address === undefined ? [] : [{ id, ...address }];
    });
    switch (wanted.kind) {
      case 'remove':
        await askForRemoval(wanted.server, addresses);
        return wanted.server;
      case 'transfer':
        await askForChange(wanted, addresses);
        return wanted.server;
      case 'move': {
        const { server, host, logPort } = wanted;
        const known = servers.find(({ id }) => id === server) ?? own;
        await askForChange({ kind: 'move', server, place: placeFor(host, logPort, known) }, addresses);
        return server;
      }
      case 'add': {
        const { host, logPort, copy } = wanted;
        const server = 1 + Math.max(...servers.map(({ id }) => id));
        await askForChange({ kind: 'add', server, place: placeFor(host, logPort, own), copy }, addresses);
        return server;
      }
    }
  }

  return {
    serverId: own.id,
    program: programVersion,
    members: () => directory.servers.map(memberOf),
    standing() {
      const { clusterId, leaderId, term, commitIndex, lastApplied, refusal } = status();
      return {
        clusterId,
        leaderId,
        term,
        commitIndex,
        lastApplied,
        refusal,
        bytesOnDisk: measured().store.bytesOnDisk,
      };
    },
    change(wanted, done) {
      change(wanted).then(done, (error: unknown) => {
        if (!(error instanceof KvraftError)) throw error;
        done(error);
      });
    },
    holdState: (stale, deadlineMs, done) => replicator.holdState(stale, deadlineMs, done),
  };
}
