/** What `kvraft init --secure` and `kvraft cert` print as the next steps. It names the files with tokens, and shows none. */
import { addressText } from '../../client/address.ts';
import { REDIS_MASTER_NAME } from '../../server/config/config.ts';
import type { PlainServer } from '../../server/config/plain-config.ts';
import { counted } from '../../base/counted.ts';
import { shellWord } from '../terminal/printed-commands.ts';
import {
  authorityDirectory,
  clientDirectory,
  serverDirectory,
  unitName,
  type Server,
} from './cluster-directory.ts';
import { BACKUP_UNIT } from './units.ts';

const enable = (unit: string): string => `sudo systemctl enable --now /etc/${unit}/${unit}.service`;

/** How to start a server on its machine. */
export function startStep(root: string, server: Server, all: readonly Server[]): string {
  const unit = unitName(server, all);
  return `Copy ${serverDirectory(root, server.id)} to ${server.hostname} as /etc/${unit}, and run there:\n  ${enable(unit)}`;
}

export function firstSteps(root: string, entries: readonly PlainServer[]): string {
  const servers = entries.map(({ Id: id, Hostname: hostname }) => ({ id, hostname }));
  return `Created ${root} for ${counted(servers.length, 'server')} with TLS and the users admin, app and backup.
Keep ${authorityDirectory(root)} off the servers: its key can issue certificates for any of them.

${servers.map((server) => startStep(root, server, servers)).join('\n')}
Copy ${clientDirectory(root, 'backup')} to the machine for backups as /etc/${BACKUP_UNIT}, and run there:
  ${enable(BACKUP_UNIT)}

To run commands as the administrator:
  cd ${shellWord(clientDirectory(root, 'admin'))} && set -a && . ./environment && set +a
  kvraft status

Give applications the files in ${clientDirectory(root, 'app')}. In that directory, they connect as follows.

${connectionSettings(entries)}`;
}

function connectionSettings(entries: readonly PlainServer[]): string {
  const addresses = (name: 'ClientPort' | 'EtcdPort' | 'RedisPort'): string[] =>
    entries.map((entry) => addressText({ host: entry.Hostname, port: entry[name] ?? 0 }));
  const sentinels = entries.map(
    ({ Hostname, RedisPort, SentinelPort = RedisPort }) =>
      `      { host: '${Hostname}', port: ${SentinelPort} },`,
  );
  const endpoints = addresses('EtcdPort').map((address) => `https://${address}`);
  const [{ Hostname: host, RedisPort: port }] = entries as [PlainServer];
  return `BullMQ and ioredis:
  const token = readFileSync('token', 'utf8');
  const tls = { ca: readFileSync('ca.pem') };
  const connection = {
    name: '${REDIS_MASTER_NAME}',
    sentinels: [
${sentinels.join('\n')}
    ],
    username: 'app', password: token, tls,
    sentinelUsername: 'app', sentinelPassword: token, sentinelTLS: tls,
    enableTLSForSentinelMode: true, failoverDetector: true, sentinelCommandTimeout: 1000,
  };

Other Redis clients, at any server:
  REDISCLI_AUTH="$(cat token)" redis-cli -h ${host} -p ${port} --tls --cacert ca.pem --user app ping

etcd clients:
  ETCDCTL_USER="app:$(cat token)" etcdctl --endpoints ${shellWord(endpoints.join(','))} --cacert ca.pem get greeting

The typed client:
  const db = await connect({
    servers: '${addresses('ClientPort').join(',')}',
    tls: { ca: 'ca.pem' },
    token: readFileSync('token', 'utf8'),
  });`;
}
