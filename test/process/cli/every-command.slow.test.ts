import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'kvraft/client';
import { Authority } from '../../support/common/tls/authority.ts';
import {
  allCommands,
  invocations,
  productionCommands,
  type Invocation,
} from '../../support/command-table.ts';
import { kvraft } from '../../support/command.ts';
import { inProcess } from '../../support/in-process.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, ProcessCluster } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
const volume = join(directory, 'volume');
mkdirSync(volume);
chmodSync(directory, 0o755);
chmodSync(volume, 0o777);
const clusters: ProcessCluster[] = [];
after(async () => {
  for (const cluster of clusters) await cluster[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true, force: true });
});

let files = 0;
function configFile(config: object): string {
  const file = join(directory, `config-${files++}.json`);
  writeFileSync(file, JSON.stringify(config));
  chmodSync(file, 0o644);
  return file;
}

/** Starts a cluster of one server with every port. */
async function startServer(settings: object = {}) {
  const [HttpPort, EtcdPort, RedisPort] = await freePorts(3);
  const ports = { HttpPort, EtcdPort, RedisPort };
  const cluster = await ProcessCluster.create(1, settings, () => ports);
  clusters.push(cluster);
  cluster.startAll();
  const { ClientPort, LogPort } = cluster.address(0);
  const at = (port: number | undefined): string => `127.0.0.1:${port}`;
  return {
    ...{ cluster, client: at(ClientPort), peer: at(LogPort), etcd: at(EtcdPort), redis: at(RedisPort) },
    configWith: (fields: object = {}) => configFile({ servers: cluster.servers, ...fields }),
  };
}
type Server = Awaited<ReturnType<typeof startServer>>;

const SECRET = 's'.repeat(32);
const hosts = ['127.0.0.1'];
const trusted = await (await Authority.create(join(directory, 'trusted'))).issue('server', { hosts });
const foreign = await (await Authority.create(join(directory, 'foreign'))).issue('server', { hosts });
const tls = { ...trusted, clientCertAuth: true };
const [plain, other, secure] = [
  await startServer(),
  await startServer(),
  await startServer({ tls, clusterSecret: SECRET }),
];

/** Enables authentication on the secure server, and returns an administrator's token. */
async function protect(): Promise<string> {
  const options = { servers: secure.client, tls: trusted, connectTimeout: 60_000, timeout: 60_000 };
  await using anonymous = await connect(options);
  await anonymous.access.setUser('root', { roles: ['admin'] });
  const { token } = await anonymous.access.createToken('root');
  await using admin = await connect({ ...options, token });
  await admin.access.enable();
  return token;
}
const adminToken = await protect();

// The other server is the source of imports, and of a backup for commands that never get as far as restoring it.
await kvraft('redis', 'SET', 'imported', 'v', '--servers', other.client, '--timeout', '60s');
await kvraft('put', 'k', 'v', '--servers', other.client);
const backupOfOther = join(directory, 'backup');
assert.equal((await kvraft('backup', backupOfOther, '--servers', other.client)).code, 0);

const [port0, port1, ...ports] = await freePorts(7);
const ownServers = [{ Id: 0, Hostname: '127.0.0.1', ClientPort: ports[0], LogPort: ports[1] }];
const values = {
  ...{ volume, port0, port1, otherEtcd: other.etcd, otherRedis: other.redis, token: 'unknown' },
  config: plain.configWith(),
  clusterConfig: configFile({ path: join(volume, 'cluster'), servers: ownServers }),
  podTemplate: configFile({ path: join(volume, 'pod'), founding: 'all', servers: ownServers }),
  monitorConfig: configFile({
    ...{ path: join(volume, 'monitor'), engine: 'primary-backup', servers: ownServers },
    monitors: [{ Id: 0, Hostname: '127.0.0.1', Port: ports[2] }],
  }),
};

const fill = (text: string, more: object): string =>
  text.replaceAll(/\{(\w+)\}/g, (_, name: string) => String(Reflect.get({ ...values, ...more }, name)));

/** `location` has the options that name the cluster. */
function argsOf({ name, args, port }: Invocation, location: readonly string[], more: object): string[] {
  const words = args === '' ? [] : args.split(' ').map((word) => fill(word, more));
  const timeout = port === 'client' || port === 'etcd' ? ['--timeout', '20s'] : [];
  return [...name.split(' '), ...(port === null || port === 'join' ? [] : location), ...timeout, ...words];
}

const inputOf = ({ input = '' }: Invocation, backup: string): string | Buffer =>
  input === '{backup}' ? readFileSync(backup) : input;

const titleOf = ({ name, args }: Invocation): string => `kvraft ${name} ${args.slice(0, 40)}`;

/** The shortest timeout of an administrative request is 800 ms, and cannot be configured. */
const PAUSE_MS_MIN = 500;
const ATTEMPTS_MAX = 4;

/** Returns the faults that a check finds. A check that fails is repeated only if the machine paused while it ran. */
async function faultsOf(check: () => Promise<string | null>): Promise<string[]> {
  for (let attempt = 1; ; attempt++) {
    let tickMs = performance.now();
    let hasPaused = false;
    const tick = (): boolean => {
      const lastMs = tickMs;
      tickMs = performance.now();
      return (hasPaused ||= tickMs - lastMs >= PAUSE_MS_MIN);
    };
    const timer = setInterval(tick, 50);
    const fault = await check().finally(() => clearInterval(timer));
    if (fault === null) return [];
    if (!tick() || attempt === ATTEMPTS_MAX) return [fault];
  }
}

test('the table of invocations has every command, and none that does not exist', async () => {
  const names = new Set([...invocations.map(({ name }) => name), ...productionCommands]);
  assert.deepEqual([...names].sort(), [...(await allCommands()).keys()].sort());
});

/** Options for a process without a passwd entry. Unless the tests can switch to such a user, Node.js is made to behave as for one. */
function stranger(): { readonly ids: object; readonly flags: readonly string[] } {
  const ids = { uid: 54_321, gid: 54_321 };
  if (spawnSync(process.execPath, [executableOf(root), '-v'], ids).status === 0) return { ids, flags: [] };
  const script = `import os from 'node:os'; import { syncBuiltinESMExports } from 'node:module';
    os.homedir = os.userInfo = () => { throw new Error('no passwd entry'); }; syncBuiltinESMExports();`;
  return { ids: {}, flags: ['--import', `data:text/javascript,${encodeURIComponent(script)}`] };
}

test(
  'every command works without a home directory, a temporary directory or an environment',
  { skip: process.platform !== 'linux' && 'containers run Linux' },
  async () => {
    const { ids, flags } = stranger();
    const faults: string[] = [];
    await plain.cluster.leader();
    const more = { peer: plain.peer, token: '' };
    const check = async (invocation: Invocation): Promise<string | null> => {
      const { env = {}, until } = invocation;
      const args = argsOf(invocation, ['--config', values.config], more);
      const variables = Object.entries(env).map(([name, value]) => [name, fill(value, more)]);
      // Not even root can create a file in these two directories.
      const child = spawn(process.execPath, [...flags, executableOf(root), ...args], {
        ...ids,
        cwd: '/proc',
        env: { TMPDIR: '/dev/null/tmp', ...Object.fromEntries(variables) },
        timeout: 120_000,
      });
      let output = '';
      for (const stream of [child.stdout, child.stderr]) {
        stream.on('data', (chunk: Buffer) => {
          output += chunk.toString();
          if (!child.killed && until?.test(output) === true) child.kill('SIGTERM');
        });
      }
      child.stdin.on('error', () => undefined).end(inputOf(invocation, join(volume, 'backup')));
      const [code, signal] = (await once(child, 'close')) as [number | null, string | null];
      const isDone =
        until === undefined ? code === 0 : until.test(output) && (code === 0 || signal === 'SIGTERM');
      if (invocation.name === 'token create') more.token = output.trim();
      return isDone ? null : `${titleOf(invocation)} ended with ${code ?? signal}: ${output}`;
    };
    for (const invocation of invocations) faults.push(...(await faultsOf(() => check(invocation))));
    assert.deepEqual(faults, []);
  },
);

interface Refusal {
  readonly server: Server;
  /** The options that name the cluster. */
  readonly location: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly affects: (invocation: Invocation) => boolean;
  readonly reason: RegExp;
  /** The possible exit codes. */
  readonly codes?: readonly number[];
}

const OUTAGE = /unreachable|not respond|no server|majority|no leader|\bdown\b|timed out/i;

/** Runs all affected commands, and checks that each names the reason and reports no outage. */
async function assertRefused(
  t: TestContext,
  { server, location, env, affects, reason, codes = [2] }: Refusal,
): Promise<void> {
  const run = inProcess(t, {
    KVRAFT_PATH: join(directory, 'joining'),
    HOME: directory,
    EDITOR: 'true',
    ...env,
  });
  const faults: string[] = [];
  const faultOf = async (invocation: Invocation): Promise<string | null> => {
    const args = argsOf(invocation, location, { peer: server.peer, volume: directory });
    const { code, output } = await run(args, inputOf(invocation, backupOfOther));
    // A slow machine may cause a notice before the server answers.
    const said = output.replaceAll(/^.*(retrying|waiting for a leader).*\n/gm, '');
    const isRefused = codes.includes(code ?? 0) && reason.test(said) && !OUTAGE.test(said);
    return isRefused ? null : `${titleOf(invocation)} ended with ${code}: ${said}`;
  };
  const check = async (invocation: Invocation): Promise<void> => {
    faults.push(...(await faultsOf(() => faultOf(invocation))));
  };
  const affected = invocations.filter(affects);
  assert.ok(affected.length > 0);
  // Clients retry for a second before they give up, so let them overlap. The shell must run alone, because it sets `process.exitCode`.
  const retries = ({ name, port }: Invocation): boolean =>
    name !== 'shell' && (port === 'client' || port === 'etcd');
  await Promise.all(
    affected.filter(retries).map((invocation, at) => sleep(30 * at).then(() => check(invocation))),
  );
  for (const invocation of affected) if (!retries(invocation)) await check(invocation);
  assert.deepEqual(faults, []);
}

const onPorts =
  (...ports: Invocation['port'][]) =>
  ({ port }: Invocation): boolean =>
    ports.includes(port);
const login = { KVRAFT_TOKEN: adminToken };
const secret = { KVRAFT_CLUSTER_SECRET: SECRET };
const wrongSecret = { KVRAFT_CLUSTER_SECRET: 'w'.repeat(32) };

type Files = Partial<typeof trusted>;
const byOptions = ({ client }: Server, files: Files): string[] => [
  ...['--servers', client],
  ...Object.entries(files).flatMap(([name, file]) => [`--${name}`, file]),
];
const tlsVariables = (files: Files): Record<string, string> =>
  Object.fromEntries(Object.entries(files).map(([name, file]) => [`KVRAFT_TLS_${name.toUpperCase()}`, file]));

const tlsRefusals: Record<string, [server: Server, files: Files, reason: RegExp]> = {
  'the command does not use TLS': [secure, {}, /requires TLS/],
  'the server does not use TLS': [plain, trusted, /does not use TLS/],
  "the server's certificate is from another CA": [
    secure,
    { ...trusted, ca: foreign.ca },
    /not from a trusted CA/,
  ],
  "the command's certificate is from another CA": [
    secure,
    { ...foreign, ca: trusted.ca },
    /(client|local) certificate/,
  ],
};

for (const [what, [server, files, reason]] of Object.entries(tlsRefusals)) {
  const env = { ...login, ...(server === secure && secret) };
  test(`every command says that ${what}, with a configuration`, (t) =>
    assertRefused(t, {
      ...{ server, reason, affects: ({ port }) => port !== null },
      location: [
        '--config',
        server.configWith(files.ca === undefined ? {} : { tls: { ...files, clientCertAuth: true } }),
      ],
      env: { ...env, ...tlsVariables(files) },
    }));
  test(`every administrative command says that ${what}, with --servers`, (t) =>
    assertRefused(t, {
      server,
      reason,
      env,
      location: byOptions(server, files),
      affects: onPorts('status', 'peer'),
    }));
}

test('every command says that it has no client certificate', (t) =>
  assertRefused(t, {
    ...{ server: secure, location: byOptions(secure, { ca: trusted.ca }), env: { ...login, ...secret } },
    ...{ affects: onPorts('client', 'status', 'peer'), reason: /client certificate/ },
  }));

const byConfig = ['--config', secure.configWith({ tls })];

for (const [what, env, reason] of [
  ['missing', {}, /the cluster secret is required.*KVRAFT_CLUSTER_SECRET_FILE/],
  ['wrong', wrongSecret, /the cluster secrets differ/],
] as const) {
  const refusal = { server: secure, reason, env: { ...login, ...env, ...tlsVariables(trusted) } };
  test(`every command says that the cluster secret is ${what}, with a configuration`, (t) =>
    assertRefused(t, { ...refusal, location: byConfig, affects: onPorts('status', 'peer', 'join') }));
  test(`an administrator's command succeeds with --servers if the cluster secret is ${what}`, async (t) => {
    const run = inProcess(t, { HOME: directory, ...refusal.env });
    for (const line of ['leader transfer 0', 'upgrade --finish', 'slow-requests']) {
      const { code, output } = await run([...line.split(' '), ...byOptions(secure, trusted)], '');
      assert.equal(code ?? 0, 0, output);
    }
  });
}

for (const [what, env, reason] of [
  ['missing', secret, /authentication required.*KVRAFT_USER/s],
  ['wrong', { ...secret, KVRAFT_TOKEN: `${adminToken}x` }, /invalid.* token|token.* (invalid|not valid)/],
] as const) {
  const refusal = { server: secure, reason, env };
  test(`every command says that the login is ${what}, with a configuration`, (t) =>
    assertRefused(t, { ...refusal, location: byConfig, affects: onPorts('client', 'etcd') }));
  test(`every administrative command says that the login is ${what}, with --servers`, (t) =>
    assertRefused(t, {
      ...refusal,
      location: byOptions(secure, trusted),
      affects: onPorts('status', 'peer'),
    }));
}

test('delete removes the keys with a prefix, and all keys only with --all', async () => {
  await using client = await connect({ servers: other.client });
  for (const key of ['tmp/a', 'tmp/b', 'tmp0']) await client.put(key, 'v');
  const remove = (...args: string[]) => kvraft('delete', '--servers', other.client, ...args);
  for (const args of [['--prefix', ''], ['tmp0', '--prefix', 'tmp/'], []])
    assert.equal((await remove(...args)).code, 2);
  assert.equal((await remove('--prefix', 'tmp/')).stdout, 'DELETED 2\n');
  assert.notEqual(await client.get('tmp0'), null);
  assert.match((await remove('--all', '--json')).stdout, /^\{"deleted":\d+\}\n$/);
  assert.equal((await client.status()).keys, 0);
});
