/** kvraft's commands, the typed client and HTTP at the addresses of a `redis-server`. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import { connect } from 'kvraft/client';
import { allClientFeatures, encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { packFrame } from '#dist/common/frame.js';
import { commandIn, isHealthyStatus, type CommandResult } from '../../support/command.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { whyWithout } from '../../support/programs.ts';
import {
  askMember,
  launchMember,
  PASSWORD,
  replicaFlags,
  restart,
  startReplicas,
  untilMembers,
  untilReply,
  type Member,
} from '../../support/redis-replicas.ts';
import { newDirectory, PATIENCE_MS, RedisService } from '../../support/redis-service.ts';

const addressOf = ({ service }: Pick<Member, 'service'>): string => `127.0.0.1:${service.port}`;

/** Starts a command that has nothing but the address and a password. */
const remotely = (servers: string, args: readonly string[], env = {}) =>
  commandIn(
    { cwd: newDirectory(), env: { KVRAFT_PASSWORD: PASSWORD, ...env } },
    ...args,
    '--servers',
    servers,
  );

function outputOf({ code, stdout, stderr }: CommandResult): string {
  assert.equal(code, 0, stdout + stderr);
  return stdout + stderr;
}

/** Starts a server with these variables and an HTTP port. */
async function withHttp(t: TestContext, flags: readonly string[], variables = {}) {
  const [port] = await freePorts(1);
  const service = await RedisService.create(t);
  const all = { KVRAFT_HTTP_PORT: String(port), ...variables };
  Object.assign(process.env, all);
  const launched = launchMember(t, flags, service);
  for (const name of Object.keys(all)) delete process.env[name];
  const member = await launched;
  assert.ok(await member.process.ready(), member.process.log);
  const request = (login: string | null, path: string, init: RequestInit = {}): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}${path}`, {
      ...init,
      headers: {
        'content-type': 'application/json',
        ...(login !== null && { authorization: `Basic ${Buffer.from(login).toString('base64')}` }),
      },
    });
  return { ...member, httpPort: port!, request };
}

test('every command works through a Redis port, and a backup outlasts that server', async (t) => {
  const [primary, , last] = (await startReplicas(t, 3, '--appendonly', 'yes')) as [Member, Member, Member];
  const run = async (line: string, member = last) =>
    outputOf(await remotely(addressOf(member), line.split(' ')).ended(PATIENCE_MS));
  const [directory, localDirectory] = [newDirectory(), newDirectory()];
  assert.ok(isHealthyStatus(await run('status')));
  for (const [line, expected] of [
    ['status', /3 voters/],
    ['redis get started', /yes/],
    ['put plain 1', /OK/],
    ['history redis/0/started', /yes/],
    ['member list', /^(server \d votes.*\n){3}$/],
    ['leader transfer 0', /server 0/],
    ['upgrade --check', /all servers run/],
    ['top --once', /requests\/s/],
    ['du', /started/],
    ['slow-requests --json', /"requests"/],
    ['user list', /default/],
    ['settings set historyMsMax 2h', /historyMsMax|OK/],
    ['settings list', /historyMsMax +2 ?h.*cluster/],
    ['redis flushall', /OK/],
    ['undo --flush', /1 key/],
    ['compact --yes', /after/],
    [`backup ${directory}/first.kvb`, /backed up 2 keys/],
    [`restore ${directory}/first.kvb --yes`, /restored 2 keys/],
  ] as const)
    assert.match(await run(line), expected, line);

  for (const [line, expected] of [
    ['auth disable', /remove requirepass/],
    ['member add 7 other.example', /join by themselves/],
    ['recover', /in that server's directory or container/],
    ['settle', /in that server's directory or container/],
  ] as const)
    assert.match((await remotely(addressOf(last), line.split(' ')).ended(PATIENCE_MS)).stderr, expected);

  using backup = remotely(addressOf(last), ['backup', '--continuous', directory]);
  using local = commandIn({ cwd: last.service.directory }, 'backup', '--continuous', localDirectory);
  const has = async (location: string, version: number): Promise<boolean> => {
    const { periods } = JSON.parse(await run(`backup list ${location} --json`, primary)) as {
      periods: { lastVersion: number }[];
    };
    return periods.some(({ lastVersion }) => lastVersion >= version);
  };
  const isRestorable = (version: number) => async (): Promise<boolean> =>
    (await has(directory, version)) && has(localDirectory, version);
  await using db = await connect({ servers: addressOf(last), user: 'default', password: PASSWORD });
  await until('the backup has started', isRestorable(0), PATIENCE_MS);
  await last.process.stop('SIGKILL');
  await until(
    'the backup has a later write',
    isRestorable((await db.put('later', '1')).version),
    PATIENCE_MS,
  );
  for (const { process, stderr } of [backup, local]) assert.equal(process.exitCode, null, stderr);
  assert.match((await remotely(addressOf(primary), ['status']).ended()).stdout, /server-down/);
});

test('a Redis user who is no administrator gets the metrics with INFO, and never a key', async (t) => {
  const users = [
    'app on >pw ~* &* +@all -@admin',
    'monitor on >pw +info',
    'reader on >pw ~* +get',
    'keys on >pw ~* +@all',
    'former off >pw ~* &* +@all',
    'zoë on >pässword ~* &* +@all',
  ];
  const server = await withHttp(
    t,
    users.flatMap((user) => ['--user', ...user.split(' ')]),
  );
  await untilReply(server, 'SET kept classified; SET gone classified; DEL gone', '1');
  const statusOf = async (login: string | null, path: string, init?: RequestInit): Promise<number> =>
    (await server.request(login, path, init)).status;
  const logIn = (user: string, password: string) =>
    statusOf(null, '/v1/login', { method: 'POST', body: JSON.stringify({ user, password }) });

  for (const [login, metrics, key] of [
    [`default:${PASSWORD}`, 200, 200],
    ['zoë:pässword', 200, 200],
    ['app:pw', 200, 403],
    ['monitor:pw', 200, 403],
    ['reader:pw', 403, 403],
    ['keys:pw', 200, 403],
    ['former:pw', 401, 401],
    ['default:wrong', 401, 401],
    [null, 401, 401],
  ] as const) {
    assert.deepEqual(
      [await statusOf(login, '/metrics?queue=0/kept'), await statusOf(login, '/v1/keys/redis/0/kept')],
      [metrics, key],
      String(login),
    );
    if (login !== null) assert.equal(await logIn(...(login.split(':') as [string, string])), key, login);
  }

  const { paths } = (await (await server.request(`default:${PASSWORD}`, '/v1/openapi.json')).json()) as {
    paths: Record<string, object>;
  };
  const readable = Object.keys(paths).filter((path) => 'get' in paths[path]!);
  assert.ok(readable.length > 20);
  for (const path of readable)
    for (const key of ['redis/0/kept', 'redis/0/gone']) {
      const response = await server.request('app:pw', path.replaceAll(/\{\w+\}/g, key));
      if (!path.includes('{'))
        assert.doesNotMatch(await response.text(), /classified|redis\/0\/(kept|gone)/, path);
      else assert.doesNotMatch(await response.text(), /classified/, path);
    }

  await using db = await connect({ servers: addressOf(server), user: 'app', password: 'pw' });
  for (const attempt of [
    () => db.get('redis/0/kept'),
    () => db.put('redis/0/kept', 'other'),
    () => db.access.setUser('app', { password: 'one that works everywhere' }),
    () => db.access.createToken('app'),
  ])
    await assert.rejects(attempt(), { code: 'PERMISSION_DENIED' });

  await t.test('it opens no session, and a token of its own has its rules', async () => {
    const sessionOf = async (login: object): Promise<unknown> => {
      await using client = await connect({ servers: addressOf(server), ...login });
      return await client.put('redis/0/other', '1').then(
        () => 'OK',
        (error: Error) => error.message,
      );
    };
    assert.match(String(await sessionOf({ user: 'monitor', password: 'pw' })), /not allowed/);
    assert.doesNotMatch(
      await (await server.request(`default:${PASSWORD}`, '/v1/cluster/holders?what=sessions')).text(),
      /monitor/,
    );
    await using admin = await connect({ servers: addressOf(server), user: 'default', password: PASSWORD });
    const { token } = await admin.access.createToken('app');
    assert.equal(await sessionOf({ token }), 'OK');
  });

  await t.test('an administrator loses the keys together with its rules', async () => {
    await using admin = await connect({ servers: addressOf(server), user: 'zoë', password: 'pässword' });
    await admin.get('redis/0/kept');
    assert.equal(await askMember(server, 'ACL SETUSER zoë -@admin'), 'OK');
    await assert.rejects(admin.get('redis/0/kept'), { code: 'PERMISSION_DENIED' });
  });
});

test("a replica's own users apply too", async (t) => {
  const primary = await launchMember(
    t,
    ['--user', 'ops on >pw ~* &* +@all', '--user', 'dev on >pw ~* &* +@all'].flatMap((each) =>
      each.split(' '),
    ),
  );
  const replica = await withHttp(t, [
    ...replicaFlags(primary.service),
    ...'--user ops on >pw ~* +@read +info --rename-command FLUSHALL hidden'.split(' '),
  ]);
  await untilReply(replica, 'SET kept 1', 'OK');
  const statuses = async (path: string): Promise<string> =>
    (
      await Promise.all(
        [`default:${PASSWORD}`, 'ops:pw', 'dev:pw'].map(
          async (login) => (await replica.request(login, path)).status,
        ),
      )
    ).join();
  assert.equal(await statuses('/v1/keys/redis/0/kept'), '200,403,401');
  assert.equal(await statuses('/metrics'), '200,200,401');
  const body = JSON.stringify({ commands: [['EVAL', "return redis.call('flushall')", '0']] });
  const script = await replica.request(`default:${PASSWORD}`, '/v1/redis', { method: 'POST', body });
  assert.match(await script.text(), /not allowed to run scripts at this server/);
});

test('rename-command and min-replicas-to-write hold for an administrator', async (t) => {
  const run = async (flags: string, line: string): Promise<string> => {
    const member = await launchMember(t, flags.split(' '));
    await untilReply(member, 'EXISTS none', '0');
    const { stdout, stderr } = await remotely(addressOf(member), [
      ...line.split(' '),
      '--timeout',
      '2s',
    ]).ended();
    await member.process.stop();
    return stdout + stderr;
  };
  assert.match(
    await run('--rename-command FLUSHALL hidden', 'redis flushall'),
    /not allowed to run flushall/,
  );
  assert.match(await run('--rename-command FLUSHALL hidden', 'redis set a 1'), /^OK/m);
  assert.match(await run('--rename-command REPLCONF hidden', 'redis get a'), /not allowed to use/);

  const [primary, replica] = (await startReplicas(t, 2)) as [Member, Member];
  await replica.process.stop();
  await restart(primary, (flags) => [...flags, '--min-replicas-to-write', '1']);
  await untilReply(primary, 'SET a 1', /^NOREPLICAS/);
  await using db = await connect({
    servers: addressOf(primary),
    user: 'default',
    password: PASSWORD,
    timeout: 2_000,
  });
  assert.notEqual(await db.get('redis/0/started'), null);
  await assert.rejects(db.put('a', '1'), /NOREPLICAS/);
});

test('before its login, a client learns no addresses, and cannot send a large request', async (t) => {
  const [primary, replica] = (await startReplicas(t, 2)) as [Member, Member];
  const socket = createConnection(primary.service.port, '127.0.0.1');
  const hello = encodeHello({ version: RPC_VERSION, features: allClientFeatures, clusterId: '' });
  socket.write(Buffer.concat([RPC_PREAMBLE, hello, packFrame([Buffer.alloc(100_000)])]));
  const received = await buffer(socket);
  assert.ok(received.includes('PROTOCOL') && !received.includes('127.0.0.1'), received.toString());
  await using db = await connect({ servers: addressOf(primary), user: 'default', password: PASSWORD });
  await db.put('large', Buffer.alloc(100_000));
  assert.ok((await db.status()).servers.some(({ port }) => port === replica.service.port));
});

test('a backup with a new password waits until the primary has it, but not with a wrong one', async (t) => {
  const [primary, replica] = (await startReplicas(t, 2)) as [Member, Member];
  const withNewPassword = (flags: string[]): string[] =>
    flags.map((flag) => (flag === PASSWORD ? 'newer' : flag));
  await restart(replica, withNewPassword);
  const start = (password: string) =>
    remotely(addressOf(replica), ['backup', '--continuous', newDirectory()], { KVRAFT_PASSWORD: password });
  using backup = start('newer');
  await until(
    'the backup waits',
    async () => /waiting.*the cluster has another/.test(backup.stderr),
    PATIENCE_MS,
  );
  assert.match((await start('wrong').ended()).stderr, /^kvraft: wrong user or password/m);
  await restart(primary, withNewPassword);
  await until('the backup runs', async () => /snapshot/.test(backup.stdout + backup.stderr), PATIENCE_MS);
});

test('status --wait waits for all replicas that the primary expects', async (t) => {
  const [primary] = (await startReplicas(t, 2)) as [Member];
  process.env['KVRAFT_REPLICAS'] = '2';
  await restart(primary).finally(() => delete process.env['KVRAFT_REPLICAS']);
  using status = remotely(addressOf(primary), ['status', '--wait', '3m']);
  await until('it waits', async () => status.stderr.includes('a replica of KVRAFT_REPLICAS'), PATIENCE_MS);
  await launchMember(t, replicaFlags(primary.service));
  assert.match(outputOf(await status.ended(PATIENCE_MS)), /3 voters/);
});

test(
  'a wrong address gets its cause, without the password',
  { skip: whyWithout('redis-server') },
  async (t) => {
    const service = await RedisService.create(t);
    await service.start('redis-server', '--requirepass', PASSWORD);
    for (const command of [['status'], ['get', 'a']])
      assert.match(
        (await remotely(addressOf({ service }), command).ended()).stderr,
        /only the Redis protocol/,
      );
    const { stderr } = await remotely(`redis://:classified@${addressOf({ service })}`, ['status']).ended();
    assert.deepEqual([stderr.includes('KVRAFT_PASSWORD'), stderr.includes('classified')], [true, false]);
    assert.match((await remotely(`redis://${addressOf({ service })}/1`, ['status']).ended()).stderr, /--db/);
  },
);

test('a server that refuses data commands takes no write from another protocol', async (t) => {
  const primary = await withHttp(t, [], { KVRAFT_REPLICAS: '1' });
  await untilReply(primary, 'SET early 1', /^MASTERDOWN/);
  const { code, stderr } = await remotely(addressOf(primary), [
    'put',
    'early',
    '1',
    '--timeout',
    '1s',
  ]).ended();
  assert.deepEqual([code, /MASTERDOWN.*kvraft status/.test(stderr)], [4, true], stderr);
  const put = () => primary.request(`default:${PASSWORD}`, '/v1/keys/early', { method: 'PUT', body: '1' });
  assert.match(await (await put()).text(), /MASTERDOWN.*KVRAFT_REPLICAS/);
  const readiness = await primary.request(null, '/readyz');
  assert.deepEqual([readiness.status, (await readiness.text()).includes('KVRAFT_REPLICAS')], [503, false]);
  assert.equal((await primary.request(`default:${PASSWORD}`, '/metrics')).status, 200);

  await launchMember(t, replicaFlags(primary.service));
  await until('the primary is ready', async () => (await primary.request(null, '/readyz')).ok, PATIENCE_MS);
  assert.ok((await put()).ok);
});

test('the TLS of the Redis port applies, and a client follows servers that their certificate does not name', async (t) => {
  const authority = await Authority.create(newDirectory());
  const files = await authority.issue('redis', { hosts: ['redis.example'] });
  const ports = await freePorts(3);
  const flagsAt = (at: number): string[] => [
    ...[
      '--port',
      '0',
      '--tls-port',
      String(ports[at]),
      '--tls-replication',
      'yes',
      '--tls-ca-cert-file',
      files.ca,
    ],
    ...['--tls-cert-file', files.cert, '--tls-key-file', files.key],
    ...(at === 0 ? [] : ['--masterauth', PASSWORD, '--replicaof', '127.0.0.1', String(ports[0])]),
  ];
  const [primary, , last] = [
    await withHttp(t, flagsAt(0)),
    await launchMember(t, flagsAt(1)),
    await launchMember(t, flagsAt(2)),
  ];
  await untilMembers(primary, 3);

  const keys = ['--ca', files.ca, '--cert', files.cert, '--key', files.key];
  const status = (servers: string, args: string[]) =>
    remotely(servers, ['status', ...args]).ended(PATIENCE_MS);
  assert.match(outputOf(await status(`rediss://127.0.0.1:${ports[2]}`, keys)), /3 voters/);
  assert.match((await status(`127.0.0.1:${ports[2]}`, keys)).stderr, /redis\.example/);
  assert.notEqual((await status(`rediss://127.0.0.1:${ports[2]}`, keys.slice(0, 2))).code, 0);
  const stranger = await Authority.create(newDirectory());
  assert.notEqual(
    (await status(`rediss://127.0.0.1:${ports[2]}`, keys.with(1, join(stranger.directory, 'ca.pem')))).code,
    0,
  );

  const login = { servers: `127.0.0.1:${ports[2]}`, user: 'default', password: PASSWORD };
  await assert.rejects(connect({ ...login, tls: { checksHost: false } }), /only with your own ca/);
  await using db = await connect({ ...login, tls: { ...files, checksHost: false } });
  await last.process.stop('SIGKILL');
  await db.put('later', '1');

  const [ca, cert, key] = [files.ca, files.cert, files.key].map((file) => readFileSync(file));
  const metrics = (tls: object): Promise<number | undefined> =>
    new Promise((resolve, reject) => {
      const options = {
        port: primary.httpPort,
        path: '/metrics',
        auth: `default:${PASSWORD}`,
        servername: 'redis.example',
      };
      get({ ...options, host: '127.0.0.1', ...tls }, (response) =>
        resolve(response.resume().statusCode),
      ).once('error', reject);
    });
  assert.equal(await metrics({ ca, cert, key }), 200);
  await assert.rejects(metrics({ ca }));
  await assert.rejects(primary.request(`default:${PASSWORD}`, '/metrics'));
});

test('an invalid KVRAFT_HTTP_PORT stops the start, except for the variable of a Service', async (t) => {
  const service = await RedisService.create(t);
  t.after(() => delete process.env['KVRAFT_HTTP_PORT']);
  for (const value of ['yes', '65536', '-1', String(service.port)]) {
    process.env['KVRAFT_HTTP_PORT'] = value;
    assert.match(await service.refusal(), /KVRAFT_HTTP_PORT must/);
  }
  process.env['KVRAFT_HTTP_PORT'] = 'tcp://10.96.0.7:8100';
  await service.start('kvraft');
});

test('a limit in a variable applies to the cluster at each start, and an invalid one stops the start', async (t) => {
  const loop = 'EVAL for\ti=1,2e6\tdo\tend\treturn\t1 0';
  const service = await RedisService.create(t);
  t.after(() => delete process.env['KVRAFT_REDIS_WORK_MS_BASE']);
  for (const [value, expected] of [
    ['10ms', /redisWorkMsBase is 10$/],
    ['5s', /^1$/],
  ] as const) {
    process.env['KVRAFT_REDIS_WORK_MS_BASE'] = value;
    const server = await service.start('kvraft');
    assert.match(String(await service.ask(loop)), expected);
    await server.stop();
  }
  for (const value of ['1ms', 'soon']) {
    process.env['KVRAFT_REDIS_WORK_MS_BASE'] = value;
    assert.match(await service.refusal(), /KVRAFT_REDIS_WORK_MS_BASE is/);
  }
});
