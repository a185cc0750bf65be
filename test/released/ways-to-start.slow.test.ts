/** Every way to start a server continues in a directory of the newest release, and leaves the same files there. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { kvraftIn, Program } from '../support/command.ts';
import { freePorts } from '../support/ports.ts';
import { executableOf, until } from '../support/processes.ts';
import { newestRelease, releasedBuild, whyNotBuildable } from '../support/released.ts';
import { root } from '../support/root.ts';

const skip = whyNotBuildable(newestRelease.commit);
const parent = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(parent, { recursive: true }));
const env = { KVRAFT_FINISH_UPGRADE: 'manual' };

/** Starts a server in `cwd`, and resolves when its output matches `ready`. Disposal stops it. */
async function start(build: string, cwd: string, words: string, ready = /"listening"/, variables = {}) {
  const program = new Program(executableOf(build), words.split(' '), { cwd, env: { ...env, ...variables } });
  const [, captured = ''] = await until(`kvraft ${words} is ready`, async () => {
    assert.equal(program.process.exitCode, null, program.stderr);
    return ready.exec(program.stdout + program.stderr);
  });
  return {
    captured,
    async [Symbol.asyncDispose](): Promise<void> {
      program.process.kill('SIGTERM');
      assert.equal((await program.ended()).code, 0, program.stderr);
    },
  };
}

/** Several servers that stop together. */
class Servers {
  readonly #started: AsyncDisposable[] = [];

  async start(...parts: Parameters<typeof start>): Promise<AsyncDisposable> {
    const server = await start(...parts);
    this.#started.push(server);
    return server;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#started.map((server) => server[Symbol.asyncDispose]()));
  }
}

async function run(cwd: string, words: string): Promise<string> {
  const { code, stdout, stderr } = await kvraftIn({ cwd }, ...words.split(' '));
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

test('dev gains a configuration and a secret, and can be rolled back', { skip }, async () => {
  const cwd = mkdtempSync(join(parent, 'dev-'));
  const released = await releasedBuild(newestRelease.commit);
  const ready = /running at (localhost:\d+)/;
  {
    await using server = await start(released, cwd, 'dev', ready);
    await run(cwd, `put key value --servers ${server.captured}`);
  }
  {
    await using server = await start(root, cwd, 'dev', ready);
    for (const option of ['--config data/single-server/config.json', `--servers ${server.captured}`]) {
      assert.equal(await run(cwd, `get key ${option}`), 'value');
      await run(cwd, `status ${option}`);
    }
  }
  for (const file of ['single-server/cluster-secret', 'server-0/cluster-record.json'])
    assert.ok(existsSync(join(cwd, 'data', file)), file);
  await using server = await start(released, cwd, 'dev', ready);
  assert.equal(await run(cwd, `get key --servers ${server.captured}`), 'value');
});

test('a server joins dev only with its secret', async () => {
  const [cwd, other] = ['dev-', 'joining-'].map((name) => mkdtempSync(join(parent, name))) as [
    string,
    string,
  ];
  const [client, log] = await freePorts(2);
  await using server = await start(root, cwd, 'dev', /running at (localhost:\d+)/);
  const advice = await run(
    other,
    `member add 1 localhost --client-port ${client} --log-port ${log} --servers ${server.captured}`,
  );
  assert.match(advice, /--join/);
  assert.match(advice, /KVRAFT_CLUSTER_SECRET_FILE/);
  const words = `server 1 --join ${server.captured}`;
  assert.match(
    (await kvraftIn({ cwd: other }, ...words.split(' '))).stderr,
    /the cluster secret is required/,
  );
  await using _ = await start(root, other, words, undefined, {
    KVRAFT_CLUSTER_SECRET_FILE: join(cwd, 'data', 'single-server', 'cluster-secret'),
  });
  await run(other, `put key value --servers localhost:${client}`);
});

test('redis-server keeps its data and its token, and can be rolled back', { skip }, async () => {
  const cwd = mkdtempSync(join(parent, 'redis-'));
  const released = await releasedBuild(newestRelease.commit);
  const [port] = await freePorts(1);
  for (const [at, build] of [released, root, released].entries()) {
    await using _ = await start(
      build,
      cwd,
      `redis-server --bind 127.0.0.1 --port ${port}`,
      /Ready to accept/,
    );
    assert.match(await run(cwd, 'incr starts'), new RegExp(`^${at + 1}\\b`));
  }
  assert.ok(existsSync(join(cwd, 'kvraft', 'server-0', 'cluster-record.json')));
});

test('servers and commands find members that no configuration lists', { skip }, async () => {
  const released = await releasedBuild(newestRelease.commit);
  const [first = '', second = '', third = ''] = [0, 1, 2].map((id) => join(parent, `machine-${id}`));
  for (const cwd of [first, second, third]) mkdirSync(cwd);
  const [ClientPort, LogPort] = await freePorts(2);
  const entry = { Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort };
  writeFileSync(join(first, 'config.json'), JSON.stringify({ servers: [entry] }));
  const add = (id: number): Promise<string> =>
    run(first, `member add ${id} 127.0.0.${id + 1} --client-port ${ClientPort} --log-port ${LogPort}`);
  const joining = (id: number): string => `server ${id} --join 127.0.0.1:${LogPort}`;
  {
    await using servers = new Servers();
    await servers.start(released, first, 'server');
    await run(first, 'put key value');
    await add(1);
    await servers.start(released, second, joining(1));
    await run(first, 'status --wait');
  }
  await using servers = new Servers();
  const founder = await servers.start(root, first, 'server');
  await servers.start(root, second, 'server 1');
  await add(2);
  await servers.start(root, third, joining(2));
  await run(first, 'status --wait');
  await founder[Symbol.asyncDispose]();

  // The file lists only the server that has stopped.
  assert.equal(await run(first, 'get key'), 'value');
  await servers.start(root, first, 'server 0 --rebuild');
  await run(first, 'status --wait');
});
