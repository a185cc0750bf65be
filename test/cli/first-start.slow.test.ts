import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { commandIn, kvraftIn, type Program } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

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
  assert.deepEqual([code, stderr], [0, '']);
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

test('a development server can grow into a cluster and keep its data', async () => {
  using directory = new TempDirectory();
  const cwd = directory.path;
  // Occupy the default port, unless another process already has it.
  const other = createServer().unref();
  await new Promise<void>((resolve) => {
    other.once('error', () => resolve());
    other.listen(8_000, '127.0.0.1', resolve);
  });
  using dev = commandIn({ cwd }, 'dev');
  using second = commandIn({ cwd, env: { KVRAFT_PATH: 'second' } }, 'dev');
  const [first, further] = await Promise.all([greeted(dev), greeted(second)]);
  assert.equal(await paste(first, cwd), 'hello');
  assert.equal(await paste(further, cwd), 'hello');
  const [redisUrl, otherUrl] = [first, further].map((text) => /redis:\/\/localhost:\d+/.exec(text)?.[0]);
  assert.ok(redisUrl !== undefined && otherUrl !== undefined && redisUrl !== otherUrl);
  assert.match(first, new RegExp(`data in ${cwd}/data\\.`));
  assert.match(further, new RegExp(`data in ${cwd}/second\\.`));
  await Promise.all([stop(dev), stop(second)]);
  other.close();

  const made = await kvraftIn({ cwd }, 'init', '--servers', '3');
  assert.equal(made.stdout, 'config.json defines 3 servers on this machine. Run:\n  npx kvraft cluster\n');
  const file = join(cwd, 'config.json');
  const ports = await freePorts(9);
  const text = readFileSync(file, 'utf8').replaceAll(
    /(Port": )\d+/g,
    (_, head: string) => `${head}${ports.pop()}`,
  );
  writeFileSync(file, text);
  using cluster = commandIn({ cwd }, 'cluster');
  await greeted(cluster);
  assert.equal((await kvraftIn({ cwd }, 'get', 'greeting')).stdout, 'hello');
  await stop(cluster);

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
`,
  );
  const text = readFileSync(file, 'utf8');
  assert.equal(
    text,
    `{
  "path": "./data",
  "clusterSecretFile": "cluster-secret",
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
    [2, 'kvraft: KVRAFT_KEY_BYTES_MAX: expected an integer, got "many"\n'],
  );
});
