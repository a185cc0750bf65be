import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type * as Servers from '#dist/cli/connection/servers.js';
import type * as History from '#dist/cli/shell/shell-history.js';
import type * as OwnId from '#dist/operations/config/own-id.js';
import type * as Config from '#dist/server/config/config.js';
import { moduleOf } from '../../support/built-module.ts';
import { AMPLE_MEMORY, settingsOf } from './configuration.ts';
import type { Interface } from './interface.ts';

type Environment = Readonly<Record<string, string>>;

const server = '{ "Id": 0, "ClientPort": 8000, "LogPort": 9000 }';

/** How the CLI interprets environment variables. */
export const environment: Interface<Environment> = {
  name: 'environment',
  users: 'scripts and services that set environment variables',
  requests: () => [
    { KVRAFT_SERVERS: 'a:1,b:2' },
    { KVRAFT_HISTORY: 'history' },
    { KVRAFT_SERVERS: 'a:1', KVRAFT_CA: 'ca.pem', KVRAFT_CERT: 'cert.pem', KVRAFT_KEY: 'key.pem' },
    { KVRAFT_ID: '7' },
    {
      KVRAFT_PATH: '/state',
      KVRAFT_KEY_BYTES_MAX: '300',
      KVRAFT_REQUEST_TIMEOUT_MS: '20s',
      KVRAFT_HTTP_HOSTS: 'a,b',
      KVRAFT_TLS_CERT: '/cert.pem',
      KVRAFT_TLS_KEY: '/key.pem',
      KVRAFT_TLS_CA: '/ca.pem',
      KVRAFT_TLS_CLIENT_CERT_AUTH: 'true',
      KVRAFT_TLS_MODE: 'prefer',
      KVRAFT_MEMORY_BYTES_MAX: '4GiB',
      KVRAFT_SCRUB_INTERVAL_MS: '1h',
      KVRAFT_ETCD_MEMBER_PREFIX: 'etcd-',
      KVRAFT_REDIS_VERSION: '7.4.0',
      KVRAFT_REDIS_ANNOUNCE: '0=a:1,b',
      KVRAFT_SENTINEL_ANNOUNCE: 'c:2',
      KVRAFT_INITIAL_USERS_FILE: '/users.json',
      KVRAFT_REDIS_MASTER_NAME: 'mymaster',
      KVRAFT_PUBLIC_SENTINEL: 'true',
      KVRAFT_LEASE_READS: 'true',
    },
  ],
  async open({ build, cluster }) {
    const { findCluster } = await moduleOf<typeof Servers>(build, 'cli/connection/servers.js');
    const { ShellHistory } = await moduleOf<typeof History>(build, 'cli/shell/shell-history.js');
    return {
      async answer({ KVRAFT_HISTORY, ...variables }) {
        if ('KVRAFT_SERVERS' in variables) return findCluster({}, variables);
        if ('KVRAFT_ID' in variables) {
          const { ownId } = await moduleOf<typeof OwnId>(build, 'operations/config/own-id.js');
          return ownId('server', [], variables);
        }
        if (KVRAFT_HISTORY === undefined) {
          const { parseConfig } = await moduleOf<typeof Config>(build, 'server/config/config.js');
          const surroundings = { environment: { ...AMPLE_MEMORY, ...variables } };
          return settingsOf(parseConfig(`{ "servers": [${server}] }`, 'config.json', surroundings));
        }
        const file = join(cluster.folder, KVRAFT_HISTORY);
        writeFileSync(file, 'get a\n');
        return new ShellHistory({ KVRAFT_HISTORY: file }).load();
      },
    };
  },
};
