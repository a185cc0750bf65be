import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import type { ServerStatus } from '#dist/server/status/status.js';
import { commandIn, kvraftIn, Program, withoutDelayNotices } from '../../support/command.ts';
import { run } from '../../support/installed.ts';
import { freePorts } from '../../support/ports.ts';
import { executableOf, until } from '../../support/processes.ts';
import { programFile, whyWithout } from '../../support/programs.ts';
import { root } from '../../support/root.ts';

/** An empty temporary working directory. */
class TempDirectory {
  readonly path = mkdtempSync(join(tmpdir(), 'kvraft-test-'));

  [Symbol.dispose](): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}

async function greeted(program: Program): Promise<string> {
  await until('the greeting is printed', async () => {
    assert.equal(program.process.exitCode, null, program.stderr);
    return /Ctrl-C stops/.test(program.stdout);
  });
  return program.stdout;
}

async function stop(program: Program): Promise<void> {
  program.process.kill('SIGINT');
  const { code, stderr } = await program.ended();
  assert.deepEqual([code, withoutDelayNotices(stderr)], [0, '']);
}

/** Runs the commands from the startup message, with the build under test in place of `npx kvraft`. */
async function paste(greeting: string, cwd: string): Promise<string> {
  const [, servers = ''] = /^ {2}export KVRAFT_SERVERS=(localhost:\d+)$/m.exec(greeting) ?? [];
  const [, words = ''] = /^ {2}npx kvraft (.+)$/m.exec(greeting) ?? [];
  const [, url = ''] = /^ {2}curl (\S+)$/m.exec(greeting) ?? [];
  const { code, stderr } = await kvraftIn({ cwd, env: { KVRAFT_SERVERS: servers } }, ...words.split(' '));
  assert.equal(code, 0, stderr);
  return (await fetch(url)).text();
}

/** Runs the other clients' commands from the startup message and returns them. The test itself plays redis-cli. */
async function pasteOthers(greeting: string, visits = 1): Promise<string> {
  const [etcdctl = '', options = ''] = /^ {2}etcdctl (.+)$/m.exec(greeting) ?? assert.fail(greeting);
  if (whyWithout('etcdctl') === false)
    assert.equal(await run('.', programFile('etcdctl'), options.split(' ')), 'greeting\nhello\n');
  const [redisCli = '', port] =
    /^ {2}redis-cli -p (\d+) incr visits$/m.exec(greeting) ?? assert.fail(greeting);
  using redis = new RawRedis(Number(port));
  await redis.expect([['incr', 'visits'], `:${visits}`]);
  const [, url = ''] = /^The web console is at (\S+)$/m.exec(greeting) ?? assert.fail(greeting);
  assert.match(await (await fetch(url, { headers: { accept: 'text/html' } })).text(), /<html/);
  return etcdctl + redisCli;
}

/** Listens on a port, unless another process already does. */
async function occupy(port: number): Promise<Server> {
  const server = createServer().unref();
  await new Promise<void>((resolve) =>
    server.once('error', () => resolve()).listen(port, '127.0.0.1', resolve),
  );
  return server;
}

test('without a configuration, commands reach a development server on its default port', async (t) => {
  using directory = new TempDirectory();
  const surroundings = {
    cwd: directory.path,
    env: { HOME: directory.path, KVRAFT_SERVERS: '', KVRAFT_CONFIG: '' },
  };
  using dev = commandIn(surroundings, 'dev');
  // Never send a command to a server that this test did not start.
  if (!(await greeted(dev)).includes('running at localhost:8000,')) return t.skip('port 8000 is in use');
  const put = await kvraftIn(surroundings, 'put', 'k', 'v');
  assert.equal(put.stdout, 'OK 1\n');
  assert.match(put.stderr, /^kvraft: no cluster specified, trying localhost:8000; /);
  assert.match(
    (await kvraftIn(surroundings, 'status', '--json')).stderr,
    /^\{"notice":"no cluster specified.*\}\n$/,
  );
  const withToken = await kvraftIn(
    { ...surroundings, env: { ...surroundings.env, KVRAFT_TOKEN: 't' } },
    'get',
    'k',
  );
  writeFileSync(join(directory.path, '.kvraft_credentials'), '* ada secret\n', { mode: 0o600 });
  for (const { code, stderr } of [withToken, await kvraftIn(surroundings, 'get', 'k')]) {
    assert.equal(code, 2);
    assert.match(stderr, /credentials are sent only to a server that you name/);
  }
  await stop(dev);
});

test('the printed commands work with an awkward path, a cluster secret and a host that already has servers', async () => {
  using directory = new TempDirectory();
  const cwd = directory.path;
  const config = "it's a config.json";
  const shell = (line: string): string[] => [
    '-c',
    line.trim().replace(/(npx )?kvraft /, `exec "${process.execPath}" "${executableOf(root)}" `),
  ];
  const start = (line: string): Program => new Program('-e', shell(line), { cwd, runtime: 'sh' });
  const made = await kvraftIn({ cwd }, 'init', '--config', config);
  const ports = await freePorts(7);
  const text = readFileSync(join(cwd, config), 'utf8');
  writeFileSync(
    join(cwd, config),
    text.replaceAll(/(?<=Port": )\d+/g, () => String(ports.pop())),
  );
  using cluster = start(made.stdout.trimEnd().split('\n').at(-1) ?? '');
  for (const line of (await greeted(cluster)).match(/^ {2}npx kvraft .*/gm) ?? assert.fail())
    await run(cwd, 'sh', shell(line));

  const add = (...options: string[]) =>
    kvraftIn({ cwd }, 'member', 'add', '1', 'localhost', '--config', config, ...options);
  const [, taken = ''] = /"ClientPort": (\d+)/.exec(readFileSync(join(cwd, config), 'utf8')) ?? [];
  const refused = await add('--client-port', taken);
  assert.match(
    refused.stderr,
    /already uses port \d+ on localhost: choose other ports, for example with --client-port \d+\n$/,
  );
  const added = await add('--client-port', String(ports.pop()), '--log-port', String(ports.pop()));
  using joined = start(
    /^ {2}KVRAFT_CLUSTER_SECRET_FILE=.*/m.exec(added.stdout)?.[0] ?? assert.fail(added.stdout),
  );
  await until('the new server has caught up', async () => {
    assert.equal(joined.process.exitCode, null, joined.stderr);
    return joined.stderr.includes('"reachable ');
  });
  cluster.process.kill('SIGINT');
  await cluster.ended();
});

test('a development server can grow into a cluster and keep its data', async () => {
  using directory = new TempDirectory();
  const cwd = directory.path;
  const others = await Promise.all([8_000, 2_379, 6_379].map(occupy));
  using dev = commandIn({ cwd }, 'dev');
  using second = commandIn({ cwd, env: { KVRAFT_PATH: 'second' } }, 'dev');
  const [first, further] = await Promise.all([greeted(dev), greeted(second)]);
  assert.equal(await paste(first, cwd), 'hello');
  assert.equal(await paste(further, cwd), 'hello');
  assert.notEqual(await pasteOthers(first), await pasteOthers(further));
  assert.match(first, new RegExp(`data in ${cwd}/data\\.`));
  assert.match(further, new RegExp(`data in ${cwd}/second\\.`));
  await Promise.all([stop(dev), stop(second)]);

  const made = await kvraftIn({ cwd }, 'init', '--servers', '3');
  assert.equal(made.stdout, 'config.json defines 3 servers on this machine. Run:\n  npx kvraft cluster\n');
  const file = join(cwd, 'config.json');
  const ports = await freePorts(15);
  const text = readFileSync(file, 'utf8').replaceAll(
    /(Port": )\d+/g,
    (_, head: string) => `${head}${ports.pop()}`,
  );
  writeFileSync(file, text);
  using cluster = commandIn({ cwd }, 'cluster', '--default-ports');
  await pasteOthers(await greeted(cluster), 2);
  assert.equal((await kvraftIn({ cwd }, 'get', 'greeting')).stdout, 'hello');
  // The greeting waits until the new servers know the leader, which is before they are promoted.
  await until('all servers vote', async () => {
    const { stdout } = await kvraftIn({ cwd }, 'status', '--json');
    const [row] = (JSON.parse(stdout) as { servers: Partial<ServerStatus>[] }).servers;
    return row?.voters?.length === 3;
  });
  await stop(cluster);
  for (const other of others) other.close();

  const { code, stderr } = await kvraftIn({ cwd }, 'dev');
  assert.equal(code, 2);
  assert.match(
    stderr,
    /data\/server-0 belongs to a cluster with the servers 0, 1, 2: start them with their conf/,
  );
});

test('init writes a readable configuration and overwrites it only with --force', async () => {
  using directory = new TempDirectory();
  const cwd = directory.path;
  const file = join(cwd, 'config.json');
  const { stdout } = await kvraftIn({ cwd }, 'init', 'kv-0.example', 'kv-1.example');
  assert.equal(
    stdout,
    `config.json defines 2 servers. Copy this file and cluster-secret to each machine, and run:
  kvraft server 0   # on kv-0.example
  kvraft server 1   # on kv-1.example
The cluster starts once all of them are running.
Commands with both files can use it at once. Other clients must be on localhost until you create users:
  echo "$PASSWORD" | kvraft user add admin --role admin
  KVRAFT_USER=admin KVRAFT_PASSWORD="$PASSWORD" kvraft auth on
`,
  );
  const text = readFileSync(file, 'utf8');
  assert.equal(
    text,
    `{
  "path": "./data",
  "clusterSecretFile": "cluster-secret",
  "founding": "all",
  "servers": [
    { "Id": 0, "Hostname": "kv-0.example", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100 },
    { "Id": 1, "Hostname": "kv-1.example", "ClientPort": 8000, "LogPort": 9000, "HttpPort": 8100 }
  ]
}
`,
  );
  const refused: [string[], RegExp][] = [
    [[], /^kvraft: config\.json already exists: use --force to overwrite it\n$/],
    [['a:8000', '--force'], /Hostname: expected a host name or IP address, got "a:8000"/],
    [
      ['a', 'b', '--servers', '3', '--force'],
      /--servers 3 does not match 2 hosts: specify one host per server, or none/,
    ],
    [['--servers', '10', '--force'], /a cluster must have 1 to 9 servers/],
  ];
  for (const [words, message] of refused) {
    const { code, stderr } = await kvraftIn({ cwd }, 'init', ...words);
    assert.equal(code, 2);
    assert.match(stderr, message);
    assert.equal(readFileSync(file, 'utf8'), text);
  }
  const secret = join(cwd, 'cluster-secret');
  const made = readFileSync(secret, 'utf8');
  assert.match(made, /^[\w+/]{43}=\n$/);
  assert.equal(statSync(secret).mode & 0o777, 0o600);
  assert.equal((await kvraftIn({ cwd }, 'init', '--force')).code, 0);
  assert.equal(readFileSync(secret, 'utf8'), made, 'the secret is kept, because running servers may use it');
  assert.match(readFileSync(file, 'utf8'), /^ {4}\{ "Id": 0, "Hostname": "localhost", [^\n]+ \}\n {2}\]$/m);
});

test('a server takes its settings and its ID from the environment', async () => {
  using directory = new TempDirectory();
  const cwd = directory.path;
  const [a, b, c, d] = await freePorts(4);
  const servers = [
    { Id: 0, Hostname: 'localhost', ClientPort: a, LogPort: b },
    { Id: 7, Hostname: 'localhost', ClientPort: c, LogPort: d },
  ];
  writeFileSync(join(cwd, 'all.json'), JSON.stringify({ servers }));
  const env = { KVRAFT_CONFIG: 'all.json', KVRAFT_ID: '7', KVRAFT_PATH: 'state', KVRAFT_LOG_LEVEL: '' };
  using server = commandIn({ cwd, env }, 'server');
  await until('the server is listening', async () => server.stderr.includes('"msg":"listening"'));
  assert.match(server.stderr, /^\{.*"server":7,"variables":\["KVRAFT_PATH"\]/);
  assert.ok(readFileSync(join(cwd, 'state', 'server-7', 'identity.json')).length > 0);
  server.process.kill('SIGTERM');
  await server.ended();
  const wrong = await kvraftIn({ cwd, env: { ...env, KVRAFT_KEY_BYTES_MAX: 'many' } }, 'server');
  assert.deepEqual(
    [wrong.code, wrong.stderr],
    [2, 'kvraft: KVRAFT_KEY_BYTES_MAX: must be a size such as 500, 64KiB, 1.5GiB or 20GB, got "many"\n'],
  );
});
