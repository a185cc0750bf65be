/** Adopts running servers on the loopback interface. `test/process/docs/` does so with `kvraft install`, on separate machines. */
import assert from 'node:assert/strict';
import { copyFileSync, cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { dirname, join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { Redis, type RedisOptions } from 'ioredis';
import { connect } from 'kvraft/client';
import type { Problem } from '#dist/api/http/problems.js';
import type { Adoption } from '#dist/operations/install/adoption-file.js';
import type { StatusRow } from '#dist/server/status/status.js';
import { commandIn, type CommandResult, type Program } from '../../support/command.ts';
import { Authority } from '../../support/common/tls/authority.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import {
  launchMember,
  PASSWORD,
  replicaFlags,
  untilMembers,
  untilReply,
  type Member,
} from '../../support/redis-replicas.ts';
import { newDirectory, PATIENCE_MS, RedisService } from '../../support/redis-service.ts';

const HOSTS = ['127.0.0.1', '127.0.0.2', '127.0.0.3'];

/** An administrator's machine, and the servers that run from its bundles. */
class Adopter {
  readonly home = newDirectory();
  readonly root = join(this.home, 'kvraft-cluster');
  readonly #t: TestContext;

  constructor(t: TestContext) {
    this.#t = t;
  }

  start(args: readonly string[], env = {}): Program {
    const program = commandIn(
      { cwd: this.home, env: { HOME: this.home, KVRAFT_TIMEOUT: '60s', ...env } },
      ...args,
    );
    this.#t.after(() => program[Symbol.dispose]());
    return program;
  }

  try(line: string, env = {}): Promise<CommandResult> {
    return this.start(line.split(' '), env).ended(PATIENCE_MS);
  }

  async run(line: string, env = {}): Promise<string> {
    const { code, stdout, stderr } = await this.try(line, env);
    assert.equal(code, 0, `${line}\n${stdout}${stderr}`);
    return stdout;
  }

  read(file: string): string {
    return readFileSync(join(this.root, file), 'utf8');
  }

  /** Does what `kvraft install` would, once the earlier process has stopped. */
  install(id: number): Program {
    const machine = newDirectory();
    cpSync(join(this.root, `server-${id}`), machine, { recursive: true });
    const isNew = !existsSync(join(machine, 'adoption.json'));
    const { dataDirectory, files } = isNew
      ? { dataDirectory: join(machine, 'data/new'), files: {} }
      : (JSON.parse(readFileSync(join(machine, 'adoption.json'), 'utf8')) as Adoption);
    for (const [name, path] of Object.entries(files)) copyFileSync(path, join(machine, name));
    return this.start(['server', String(id), '--config', join(machine, 'config.json')], {
      KVRAFT_PATH: dirname(dataDirectory),
    });
  }

  async status(): Promise<{ servers: StatusRow[]; problems: Problem[] }> {
    const { stdout } = await this.try('status --json --context production');
    return { servers: [], problems: [], ...(JSON.parse(stdout || '{}') as object) };
  }

  reports(code: string, summary: RegExp): Promise<Problem> {
    const find = async () =>
      (await this.status()).problems.find((each) => each.code === code && summary.test(each.summary));
    return until(`status reports ${code} with ${summary}`, find, PATIENCE_MS);
  }

  async isSecured(voters: number): Promise<void> {
    const check = async (): Promise<boolean> => {
      const { servers } = await this.status();
      return (
        servers.length === voters &&
        servers.every((row) => row.up && row.voters.length === voters && row.tls?.mode === 'require')
      );
    };
    await until('all servers vote, and require TLS', check, PATIENCE_MS);
  }

  /** The reply to a command on a new connection, or the message of the error. */
  async redis(options: RedisOptions, name: string, ...args: string[]): Promise<unknown> {
    const redis = new Redis({
      host: HOSTS[0],
      retryStrategy: () => null,
      enableReadyCheck: false,
      ...options,
    });
    redis.on('error', () => undefined);
    return redis
      .call(name, ...args)
      .catch((error: Error) => error.message)
      .finally(() => redis.disconnect());
  }

  /** The TLS and login of `clients/app`. */
  app(username = 'app'): RedisOptions {
    return {
      username,
      password: this.read('clients/app/token'),
      tls: { ca: this.read('clients/app/ca.pem') },
    };
  }
}

async function portOptions(): Promise<{ text: string; http: number; redis: number }> {
  const [client, log, http = 0, etcd, redis = 0] = await freePorts(5);
  return {
    text: `--client-port ${client} --log-port ${log} --http-port ${http} --etcd-port ${etcd} --redis-port ${redis}`,
    http,
    redis,
  };
}

const configOf = ({ directory }: RedisService): string =>
  `--config ${join(directory, 'kvraft/single-server/config.json')}`;

const CLOSED = /Connection is closed/;

test('a Redis keeps its data, users and clients, until the operator shuts the old ones out', async (t) => {
  const [adopter, service, ports] = [new Adopter(t), await RedisService.create(t), await portOptions()];
  const { port } = service;
  const users = [
    '--requirepass',
    'old',
    '--user',
    'app',
    'on',
    '>own',
    '~jobs:*',
    '+@all',
    '--maxmemory',
    '64mb',
    ...'--user admin on >old-admin ~* &* +@all'.split(' '),
  ];
  const old = await service.start('kvraft', ...users);
  const connected = service.client({ password: 'old' });
  await connected.set('jobs:1', 'kept');
  const adopt = `adopt ${HOSTS.join(' ')} ${configOf(service)} ${ports.text}`;

  assert.match(
    await adopter.run(`${adopt} --dry-run`),
    /would create the users kvraft-admin, kvraft-app, backup\n/,
  );
  assert.deepEqual(readdirSync(adopter.home), []);
  assert.doesNotMatch((await service.kvraft('user', 'list')).stdout, /backup/);

  await adopter.run(adopt);
  // As after an interruption between the changes to the cluster and the bundles.
  const progress = join(adopter.root, 'adoption-progress.json');
  writeFileSync(
    progress,
    JSON.stringify({ ...JSON.parse(readFileSync(progress, 'utf8')), written: undefined }),
  );
  rmSync(join(adopter.root, 'server-2'), { recursive: true });
  const steps = await adopter.run(adopt);
  assert.match(steps, /has the users kvraft-admin, kvraft-app, backup\.[^]*server-2 \. \| ssh 127\.0\.0\.3/);
  assert.equal(await connected.get('jobs:1'), 'kept');

  // New servers that start early cannot found a cluster of their own.
  for (const id of [1, 2]) adopter.install(id);
  await old.stop();
  adopter.install(0);
  await adopter.isSecured(3);
  assert.match(
    (
      await adopter.try(
        `${adopt.replace(configOf(service), '--context production')} --dir other --name other`,
      )
    ).stderr,
    /already managed/,
  );

  const typo = await adopter.try(adopt.replace(HOSTS[2]!, '127.0.0.9'));
  assert.match(typo.stderr, /nothing was changed: .*server 2 at 127\.0\.0\.3.*member replace/);

  const app = { port, ...adopter.app('kvraft-app') };
  for (const host of HOSTS)
    for (const login of [
      { password: 'old' },
      { username: 'app', password: 'own' },
      app,
      { tls: app.tls, password: 'old' },
    ])
      assert.equal(await adopter.redis({ ...login, port, host }, 'get', 'jobs:1'), 'kept');
  assert.match(String(await adopter.redis({ port }, 'get', 'jobs:1')), /^NOAUTH/);
  assert.deepEqual(await adopter.redis({ port, password: 'old' }, 'config', 'get', 'maxmemory'), [
    'maxmemory',
    String(64 << 20),
  ]);
  // The ports that are new accept neither plaintext nor the shared password.
  await assert.rejects(fetch(`http://${HOSTS[0]}:${ports.http}/health`));
  const asDefault = await adopter.try('get a --context production', {
    KVRAFT_USER: 'default',
    KVRAFT_PASSWORD: 'old',
  });
  assert.match(asDefault.stderr, /works only on a Redis port/);

  const lingering = service.client({ password: 'old' });
  await lingering.ping();
  await adopter.reports(
    'legacy-clients',
    /127\.0\.0\.1 \(redis\) without TLS and as the user default \(users: app\)/,
  );
  assert.match(
    (await adopter.try('adopt --finish')).stderr,
    /nothing was changed: these clients still lack.*127\.0\.0\.1/,
  );
  assert.match(
    await adopter.run('adopt --finish --force --dry-run'),
    /would take the role admin from the user default/,
  );
  assert.equal(await lingering.get('jobs:1'), 'kept');
  await adopter.run('adopt --finish --force');
  await assert.rejects(lingering.get('jobs:1'), /NOAUTH|Connection is closed/);
  assert.match(String(await adopter.redis({ port, password: 'old' }, 'ping')), CLOSED);
  assert.match(
    String(await adopter.redis({ port, tls: app.tls, password: 'old' }, 'get', 'a')),
    /WRONGPASS|NOAUTH/,
  );
  assert.equal(
    await adopter.redis({ port, tls: app.tls, username: 'app', password: 'own' }, 'get', 'jobs:1'),
    'kept',
  );
  const listed = JSON.parse(await adopter.run('user list --json')) as {
    users: { name: string; roles: string[] }[];
  };
  assert.deepEqual(
    listed.users.flatMap(({ name, roles }) => (roles.includes('admin') ? name : [])),
    ['kvraft-admin'],
  );

  // Repeating the first command admits no client again, but the advice of the status does.
  assert.equal((await adopter.run(adopt)).split('\n').at(-2), steps.split('\n').at(-2));
  const { nextStep } = await adopter.reports('legacy-client-refused', /\(redis\) without TLS/);
  await adopter.run(/`kvraft (settings set \S+ 1)/.exec(nextStep)?.[1] ?? assert.fail(nextStep));
  await until(
    'the client is admitted',
    async () => (await adopter.redis({ port, password: 'old' }, 'get', 'jobs:1')) === 'kept',
  );
});

test('a Redis with only TLS keeps its port and certificate, and gets no port without a login', async (t) => {
  const [adopter, service, ports] = [new Adopter(t), await RedisService.create(t), await portOptions()];
  const files = await (await Authority.create(service.directory)).issue('redis', { hosts: ['127.0.0.1'] });
  const tlsFlags = [
    '--tls-port',
    String(service.port),
    '--tls-cert-file',
    files.cert,
    '--tls-key-file',
    files.key,
  ];
  const old = await service.start('kvraft', '--port', '0', ...tlsFlags, '--tls-ca-cert-file', files.ca);
  const tls = Object.fromEntries(
    Object.entries(files).map(([name, path]) => [name, readFileSync(String(path))]),
  );
  const legacy = { port: service.port, tls };
  assert.equal(await adopter.redis(legacy, 'set', 'a', 'kept'), 'OK');
  await adopter.run(`adopt ${configOf(service)} ${ports.text}`);
  await old.stop();
  adopter.install(0);
  await adopter.isSecured(1);
  const modern = { ...adopter.app(), host: 'localhost', port: ports.redis };
  assert.deepEqual(
    [await adopter.redis(legacy, 'get', 'a'), await adopter.redis(modern, 'get', 'a')],
    ['kept', 'kept'],
  );
  assert.match(String(await adopter.redis({ ...legacy, tls: { ca: tls['ca'] } }, 'get', 'a')), CLOSED);
  assert.match(String(await adopter.redis({ ...modern, username: '', password: '' }, 'get', 'a')), /^NOAUTH/);
  assert.match(String(await adopter.redis({ port: ports.redis }, 'get', 'a')), CLOSED);
});

test('a Unix socket is not dropped silently', async (t) => {
  const [adopter, service] = [new Adopter(t), await RedisService.create(t)];
  await service.start('kvraft', '--unixsocket', 'redis.sock');
  assert.match(
    (await adopter.try(`adopt ${configOf(service)}`)).stderr,
    /nothing was changed: .*redis\.sock.*--without-socket/,
  );
  assert.deepEqual(readdirSync(adopter.home), []);
  await adopter.run(`adopt ${configOf(service)} --without-socket`);
});

for (const variant of ['without TLS', 'with its own CA'] as const)
  test(`a cluster ${variant} serves its anonymous clients throughout, and each server restarts once`, async (t) => {
    const adopter = new Adopter(t);
    const [ClientPort = 0, LogPort, MemcachedPort = 0, RedisPort = 0, HttpPort, EtcdPort] =
      await freePorts(6);
    const files =
      variant === 'without TLS'
        ? undefined
        : await (await Authority.create(newDirectory())).issue('all', { hosts: HOSTS });
    const entries = HOSTS.map((Hostname, Id) => ({
      Id,
      Hostname,
      ClientPort,
      LogPort,
      MemcachedPort,
      RedisPort,
      HttpPort,
      EtcdPort,
    }));
    const config = join(newDirectory(), 'config.json');
    writeFileSync(
      config,
      JSON.stringify({ clusterSecret: 's'.repeat(32), tls: files, servers: entries, keyBytesMax: 777 }),
    );
    const old = [0, 1, 2].map((id) => adopter.start(['server', String(id), '--config', config]));
    await adopter.run(`status --wait 2m --config ${config}`);
    await adopter.run(`upgrade --finish --config ${config}`);
    const servers = HOSTS.map((host) => `${host}:${ClientPort}`);
    await using db = await connect({
      servers,
      timeout: PATIENCE_MS,
      ...(files && { tls: { ca: files.ca } }),
    });
    let [count, isWriting] = [0, true];
    const writer = (async () => {
      // oxlint-disable-next-line no-unmodified-loop-condition -- The test changes it.
      for (; isWriting; count++) await db.append('log', 'x');
    })();

    await adopter.run(`adopt --config ${config}`);
    assert.notEqual((await adopter.try('adopt --finish')).code, 0);
    assert.ok([0, 1, 2].every((id) => adopter.read(`server-${id}/adoption.json`) !== ''));
    const installed: Program[] = [];
    for (const [id, program] of old.entries()) {
      program.process.kill('SIGTERM');
      await program.ended();
      installed.push(adopter.install(id));
      await until('the server has started', async () => installed[id]?.stderr.includes('"listening"'));
      const before = count;
      await Promise.race([writer, until('the client writes', async () => count > before + 20, PATIENCE_MS)]);
    }
    await adopter.isSecured(3);
    isWriting = false;
    await writer;
    assert.equal((await adopter.run('get log')).length, count);
    assert.match(await adopter.run('settings list'), /keyBytesMax +777/);
    await adopter.reports('legacy-clients', /\(rpc\) .*without a password/);

    if (files === undefined) {
      const headers = {
        'Content-Type': 'application/json',
        Connection: 'close',
        Authorization: `Basic ${btoa('proxy:password')}`,
      };
      assert.equal(await adopter.redis({ port: RedisPort }, 'set', 'a', 'b'), 'OK');
      assert.equal((await fetch(`http://${HOSTS[1]}:${HttpPort}/v1/keys/log`, { headers })).status, 200);
      const range = await fetch(`http://${HOSTS[1]}:${EtcdPort}/v3/kv/range`, {
        method: 'POST',
        body: '{"key":"bG9n"}',
        headers,
      });
      assert.match(await range.text(), /"count":"1"/);
      const login = `app ${adopter.read('clients/app/token')}`;
      for (const [port, line, reply] of [
        [MemcachedPort, `set login 0 0 ${login.length}\r\n${login}\r\n`, /^STORED/],
        [MemcachedPort, 'get login\r\n', /^END/],
        [MemcachedPort, 'set m 0 0 1\r\nv\r\n', /^STORED/],
        [ClientPort, 'get m\r\n', /^VALUE/],
      ] as const) {
        const socket = createConnection(port, HOSTS[0]);
        socket.write(line);
        assert.match(String(await new Promise((resolve) => socket.once('data', resolve))), reply);
        socket.destroy();
      }
      // The peer ports no longer accept the old configuration, although it has the secret.
      assert.notEqual((await adopter.try(`status --config ${config}`)).code, 0);
    } else await adopter.run('cert rotate-ca --finish');
    await adopter.run('secret rotate');
    await db.close();
    // A client that has moved is no obstacle, however often it connects.
    const finish = adopter.start(['adopt', '--finish']);
    while (finish.process.exitCode === null)
      assert.equal(await adopter.redis({ port: RedisPort, ...adopter.app() }, 'set', 'a', 'c'), 'OK');
    assert.equal((await finish.ended()).code, 0, finish.stderr);
    assert.match(
      String(await adopter.redis({ port: RedisPort, tls: adopter.app().tls }, 'get', 'a')),
      /^NOAUTH/,
    );
    assert.equal(await adopter.redis({ port: RedisPort, ...adopter.app() }, 'set', 'a', 'c'), 'OK');
    assert.deepEqual(
      installed.map(({ process }) => process.exitCode),
      [null, null, null],
    );
  });

for (const count of [2, 3])
  test(`${count} servers that replicaof has joined are installed one at a time, and keep serving`, async (t) => {
    const [adopter, ports] = [new Adopter(t), await portOptions()];
    const members: Member[] = [];
    for (const host of HOSTS.slice(0, count)) {
      const flags = ['--replica-announce-ip', host, ...(members[0] ? replicaFlags(members[0].service) : [])];
      members.push(await launchMember(t, flags));
      await untilReply(members.at(-1)!, 'INCR joined', /^\d+$/);
    }
    await untilMembers(members[0]!, count === 3 ? 3 : 1, count === 3 ? 0 : 1);
    const options = `${configOf(members[1]!.service)} ${ports.text}`;
    const { stderr } = await adopter.try(`adopt ${HOSTS[0]} 127.0.0.8 127.0.0.9 ${options}`);
    assert.match(stderr, /reach server 1 at 127\.0\.0\.2.*#continue-with-one-server/);

    await adopter.run(`adopt ${HOSTS.join(' ')} ${options}`);
    const logins = members.map(({ service: { port } }, id) => ({
      host: HOSTS[id],
      port,
      password: PASSWORD,
    }));
    for (const [id, member] of members.entries()) {
      await member.process.stop();
      adopter.install(id);
      for (const login of logins)
        await until(
          `${login.host} accepts writes after the installation of server ${id}`,
          async () => (await adopter.redis(login, 'set', 'installed', String(id))) === 'OK',
        );
    }
    if (count === 2) adopter.install(2);
    await adopter.isSecured(3);
    const [row] = (await adopter.status()).servers;
    assert.deepEqual(row?.up && row.places?.map(({ voting }) => voting), [undefined, undefined, undefined]);
    await adopter.run('adopt --finish --force --context production');
    for (const login of logins) {
      assert.equal(await adopter.redis({ ...login, ...adopter.app() }, 'get', 'joined'), String(count));
      assert.notEqual(await adopter.redis(login, 'get', 'joined'), String(count));
    }
  });
