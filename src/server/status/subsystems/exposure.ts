/** Servers whose data anyone on the network can reach, or that a single failure would destroy. */
import type { OpenPort } from '../../security/reach.ts';
import { groupBy, idsOf, listed, perCluster, type Facts } from '../facts.ts';
import type { Fields, Problems } from '../subsystem.ts';
import { isOfSecureCluster, type SecureFields } from './access.ts';
import type { BackupFields } from './backup.ts';
import type { StoreFields } from './store.ts';

export interface ExposureFields {
  /** The ports that admit other machines without any credentials. Absent if there are none. */
  readonly openPorts?: readonly OpenPort[];
}

export const fields: Fields<ExposureFields> = {
  openPorts: { read: ({ server: { openPorts } }) => (openPorts.length > 0 ? openPorts : undefined) },
};

const STEPS: Readonly<Record<OpenPort['kind'], (command: Facts['command']) => string>> = {
  clients: (command) =>
    `run ${command('user add <name> --role admin')}, and then ${command('auth on')} with KVRAFT_USER set to that name; or set KVRAFT_PASSWORD for the image's single server, or turn protectedMode back on`,
  'redis.conf': () => 'set requirepass or bind 127.0.0.1 in its Redis configuration, and restart it',
  peers: () => 'require a cluster secret on all servers: see docs/security.md#cluster-secret',
};

export const problems = {
  'open-to-network': {
    severity: 'warning',
    rank: 522,
    meaning: 'Other machines can read and change the data without a password or a cluster secret.',
    find: ({ running, command }) =>
      Object.entries(STEPS).flatMap(([kind, step]) =>
        groupBy(running, ({ openPorts = [] }) => {
          const ports = openPorts.flatMap((open) => (open.kind === kind ? open.port : []));
          return ports.length === 0 ? [] : [listed('port', ports)];
        }).map(([ports, servers]) => ({
          servers: idsOf(servers),
          summary: `${listed('server', idsOf(servers))} ${servers.length === 1 ? 'is' : 'are'} open to the network without a ${kind === 'peers' ? 'cluster secret' : 'password'}, on ${ports}`,
          nextStep: step(command),
        })),
      ),
  },
  'only-copy': {
    severity: 'notice',
    rank: 900,
    meaning: 'The cluster has keys, but one server and no continuous backup.',
    find: perCluster((server, { engine, command }) => {
      const { id, voters, learners, keys, backupLagMs } = server;
      const isAlone = engine === 'raft' && voters.length + learners.length === 1 && voters[0] === id;
      if (!isAlone || !(keys > 0) || backupLagMs !== null) return null;
      return {
        summary: `server ${id} holds the only copy of the data`,
        nextStep: isOfSecureCluster(server)
          ? `add two servers, each with ${command('member add <id> <host>')}`
          : `add servers and a backup with ${command('adopt <hosts>')}, or for a redis-server, start two more with replicaof`,
      };
    }),
  },
} satisfies Problems<ExposureFields & BackupFields & SecureFields & StoreFields>;
