import { createHash } from 'node:crypto';
import { commands, run, runForJson, type Call } from './commands.ts';
import type { Interface } from './interface.ts';
import { machine } from './machine.ts';
import { openOwnCluster, via, type Step } from './steps.ts';

const ROOT = 'kvraft-cluster';
const SERVER = `${ROOT}/server-0`;
const SECRET = 'x'.repeat(43);

/** An `initialUsersFile` as `init --secure` writes it, with known tokens. Each has the name of its user as its ID. */
const users = {
  roles: [
    { name: 'app', read: [], write: [''], deny: ['flushall', 'script|flush'] },
    { name: 'backup', read: [], write: [], backup: true },
  ],
  users: ['admin', 'app', 'backup'].map((name) => ({
    name,
    roles: [name],
    tokens: [{ id: name, hash: createHash('sha256').update(SECRET).digest('base64') }],
  })),
};

const as = (user: string, call: Call): Call => ({
  ...call,
  environment: { KVRAFT_CA: `${ROOT}/clients/${user}/ca.pem`, KVRAFT_TOKEN: `kvraft_${user}_${SECRET}` },
});

/** Every certificate is also valid for the loopback address, so the test's servers can use that of server 0. */
const settings = {
  tls: { cert: `${SERVER}/server.pem`, key: `${SERVER}/server.key`, ca: `${SERVER}/ca.pem` },
  clusterSecretFile: `${SERVER}/cluster-secret`,
  initialUsersFile: 'users.json',
};

const steps: readonly Step[] = [
  ...via(
    commands,
    run('init --secure a.example --sentinel --alt-name kv.example --days 30', 'code'),
    run('init --secure a.example', 'code'),
    run('cert server a.example', 'code'),
    run('cert server b.example', 'code'),
    run('cert server b.example --new', 'code'),
    run('cert client reports', 'code'),
  ),
  ...via(
    machine,
    { list: ROOT },
    { variables: `${ROOT}/clients/admin/environment` },
    { write: settings.initialUsersFile, json: users },
    { restart: settings },
  ),
  ...via(
    commands,
    as('admin', { ...runForJson('auth status', 'on', 'user'), until: '"on":true' }),
    as('admin', runForJson('status', 'servers[].tls.mode', 'servers[].tls.certificates[].file')),
    as('admin', run('auth off', 'code')),
    as('app', run('redis SET a a')),
    as('app', run('redis FLUSHALL', 'code')),
    as('backup', run('backup backup.kvb', 'code')),
    as('backup', run('get redis/0/a --json', 'json')),
  ),
];

/** The files that `kvraft init --secure` and `kvraft cert` write, and servers with TLS and initial users. */
export const secureCluster: Interface<Step> = {
  name: 'secure-cluster',
  users: 'scripts that set up a production cluster',
  requests: () => steps,
  open: openOwnCluster,
};
