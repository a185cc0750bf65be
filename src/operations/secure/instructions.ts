/** What the commands that write directories print as the next steps. It names the files with tokens, and shows none. */
import { counted } from '../../base/counted.ts';
import { addressText } from '../../client/address.ts';
import { REDIS_MASTER_NAME } from '../../server/config/settings.ts';
import type { NamedServer } from '../../server/config/configured-address.ts';
import type { Protocol } from '../../server/config/listeners.ts';
import { shellWord } from '../../base/shell-word.ts';
import { authorityDirectory, clientDirectory, serverDirectory, serversText } from './cluster-directory.ts';

/** The command that installs a bundle on a machine. */
export const installStep = (directory: string, host: string): string =>
  `tar -cC ${shellWord(directory)} . | ssh ${host} sudo kvraft install -`;

/** Follows the steps that use sudo. */
export const SUDO_ADVICE =
  'If sudo cannot find kvraft or node in /usr/local/bin, first link that program: sudo ln -s /usr/local/bin/kvraft /usr/bin/';

export const firstSteps = (root: string, servers: readonly NamedServer[]): string =>
  `Created ${root} for ${counted(servers.length, 'server')} with TLS and the users admin, app and backup.
Keep it, and keep ${authorityDirectory(root)} off the servers: its key can issue certificates for any of them.

Install the servers, and the backup on any machine:
${servers.map(({ id, hostname }) => `  ${installStep(serverDirectory(root, id), hostname)}`).join('\n')}
  ${installStep(clientDirectory(root, 'backup'), '<host>')}
${SUDO_ADVICE}

To run commands as the administrator, from any directory:
  kvraft context add production ${shellWord(root)}
  kvraft status --wait

Give applications the files in ${clientDirectory(root, 'app')}, or their own from kvraft app add. In that directory, they connect as follows.

${connectionSettings(servers, { user: 'app' })}`;

interface Application {
  readonly user: string;
  /** The keys to which it is confined. */
  readonly db?: number | undefined;
  readonly prefix?: string;
}

/** The settings for the kinds of clients that can reach the application's keys. */
export function connectionSettings(
  servers: readonly NamedServer[],
  { user, db, prefix = '' }: Application,
): string {
  const addresses = (...protocols: Protocol[]): { readonly host: string; readonly port: number }[] =>
    servers.flatMap(({ hostname: host, listeners }) =>
      protocols
        .flatMap((wanted) => listeners.filter(({ protocol }) => protocol === wanted))
        .slice(0, 1)
        .map(({ port }) => ({ host, port })),
    );
  const sentinels = addresses('sentinel', 'redis').map(
    ({ host, port }) => `      { host: '${host}', port: ${port} },`,
  );
  const endpoints = addresses('etcd').map((address) => `https://${addressText(address)}`);
  const [{ host, port } = { host: '<host>', port: '<RedisPort>' }] = addresses('redis');
  const redis = `BullMQ and ioredis:
  const token = readFileSync('token', 'utf8');
  const tls = { ca: readFileSync('ca.pem') };
  const connection = {
    name: '${REDIS_MASTER_NAME}',
    sentinels: [
${sentinels.join('\n')}
    ],
    username: '${user}', password: token, tls,${db === undefined ? '' : ` db: ${db},`}
    sentinelUsername: '${user}', sentinelPassword: token, sentinelTLS: tls,
    enableTLSForSentinelMode: true, failoverDetector: true, sentinelCommandTimeout: 1000,
  };${db === undefined || prefix === '' ? '' : `\n  const prefix = ${JSON.stringify(`${prefix}bull`)}; // Pass it to each Queue and Worker, beside connection.`}

Other Redis clients, at any server:
  REDISCLI_AUTH="$(cat token)" redis-cli -h ${host} -p ${port} --tls --cacert ca.pem --user ${user}${db === undefined ? '' : ` -n ${db}`} ping`;
  const others = `etcd clients:
  ETCDCTL_USER="${user}:$(cat token)" etcdctl --endpoints ${shellWord(endpoints.join(','))} --cacert ca.pem get ${shellWord(`${prefix}greeting`)}

The typed client:
  const db = await connect({
    servers: '${serversText(servers)}',
    tls: { ca: 'ca.pem' },
    token: readFileSync('token', 'utf8'),
  });`;
  if (db !== undefined) return redis;
  return prefix === '' ? `${redis}\n\n${others}` : others;
}
