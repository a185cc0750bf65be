import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { commandIn, kvraftIn, type Program } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

const asAda = { KVRAFT_USER: 'ada', KVRAFT_PASSWORD: 'word' };

test("joining servers get the cluster's settings, and can start when authentication is required", async () => {
  const auditLog = { file: 'audit.log', writes: ['secrets/'] };
  await using cluster = await ProcessCluster.create(1, { auditLog, publicMetrics: true });
  cluster.startAll();
  await cluster.leader();
  const { ClientPort, LogPort } = cluster.address(0);
  const [httpPort = 0] = await freePorts(1);
  const [atClientPort, atLogPort] = [`127.0.0.1:${ClientPort}`, `127.0.0.1:${LogPort}`];

  const done = async (words: string): Promise<string> => {
    const env = { ...asAda, KVRAFT_SERVERS: atClientPort };
    const result = await kvraftIn({ env }, ...words.split(' '));
    assert.equal(result.code, 0, `${words}: ${result.stderr}`);
    return result.stdout;
  };
  const folderOf = (id: number): string => join(cluster.folder, `machine-${id}`);
  const expect = async (id: number): Promise<void> => {
    mkdirSync(folderOf(id));
    const ports = `--client-port ${ClientPort} --http-port ${httpPort}`;
    const output = await done(`member add ${id} 127.0.0.${id + 1} ${ports} --copy`);
    assert.ok(output.includes(`kvraft server ${id} --join ${atLogPort}`), output);
  };
  /** Starts a server with a home directory that has no credentials file. */
  const start = (id: number, target: string | null, env: Readonly<Record<string, string>> = {}): Program => {
    const cwd = folderOf(id);
    const surroundings = { cwd, env: { HOME: cwd, USERPROFILE: cwd, ...env } };
    const program = commandIn(
      surroundings,
      'server',
      String(id),
      ...(target === null ? [] : ['--join', target]),
    );
    return cluster.adopt(program);
  };
  const urlOf = (id: number): string => `http://127.0.0.${id + 1}:${httpPort}`;
  const shownToAll = (id: number): Promise<unknown> =>
    until(`server ${id} serves public metrics`, async () => {
      const response = await fetch(`${urlOf(id)}/metrics`).catch(() => null);
      await response?.text();
      return response?.status === 200;
    });

  const db = await connect({ servers: atClientPort });
  await db.access.setUser(asAda.KVRAFT_USER, { password: asAda.KVRAFT_PASSWORD, roles: ['admin'] });
  await db.close();
  await expect(1);
  const first = start(1, atLogPort);
  await shownToAll(1);
  await until('a write through the new server succeeds', async () => {
    const response = await fetch(`${urlOf(1)}/v1/keys/secrets/a`, { method: 'PUT', body: 'x' });
    await response.text();
    return response.ok;
  });
  const log = join(folderOf(1), 'audit.log');
  await until(
    'the write is in the audit log',
    async () => existsSync(log) && readFileSync(log, 'utf8').includes('"target":"secrets/a"'),
  );

  await done('auth on');
  first.process.kill('SIGTERM');
  await first.ended();
  const again = start(1, atClientPort);
  await shownToAll(1);
  assert.match(again.stderr, /starting with the cached cluster configuration: .*authentication required/);

  again.process.kill('SIGTERM');
  await again.ended();
  const bare = start(1, null);
  await shownToAll(1);

  // The systemd unit names a configuration file, and passes the ID in a variable.
  bare.process.kill('SIGTERM');
  await bare.ended();
  const unit = { cwd: folderOf(1), env: { HOME: folderOf(1), KVRAFT_ID: '1' } };
  cluster.adopt(commandIn(unit, 'server', '--config', join(folderOf(1), 'config.json')));
  await shownToAll(1);

  await expect(2);
  const stranger = await start(2, atClientPort).ended();
  assert.equal(stranger.code, 2, stranger.stderr);
  assert.match(
    stranger.stderr,
    /pass a server's LogPort .* requires only the cluster secret\n.*KVRAFT_TOKEN/,
  );
  start(2, atClientPort, asAda);
  await shownToAll(2);
  await expect(3);
  start(3, atLogPort);
  await shownToAll(3);
});

test('a start at which every write fails empties no file of a joined server', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await cluster.leader();
  const { ClientPort, LogPort } = cluster.address(0);
  const add = `member add 1 127.0.0.2 --client-port ${ClientPort} --read-replica`.split(' ');
  assert.equal((await kvraftIn({}, ...add, '--config', cluster.configFile)).code, 0);
  const cwd = join(cluster.folder, 'machine-1');
  mkdirSync(cwd);
  const serveAndStop = async (...args: string[]): Promise<void> => {
    const server = cluster.adopt(commandIn({ cwd }, 'server', '1', ...args));
    await until('the joined server accepts a write', async () => {
      assert.equal(server.process.exitCode, null, server.stderr);
      return (await kvraftIn({}, 'put', 'k', 'v', '--servers', `127.0.0.2:${ClientPort}`)).code === 0;
    });
    server.process.kill('SIGTERM');
    await server.ended();
  };
  const withContents = (): string[] =>
    readdirSync(cwd, { recursive: true, encoding: 'utf8' }).filter(
      (name) => statSync(join(cwd, name)).size > 0,
    );
  await serveAndStop('--join', `127.0.0.1:${LogPort}`);
  const before = withContents();
  const cached = join(
    cwd,
    before.find((name) => name.endsWith('joined.json'))!,
  );
  // The copy differs from the cluster's configuration, so the server tries to update it.
  writeFileSync(cached, `${readFileSync(cached, 'utf8')}\n`);
  const limited = ['--fsize=0', process.execPath, join(root, 'bin', 'kvraft.js'), 'server', '1'];
  const { stderr } = spawnSync('prlimit', limited, { cwd, encoding: 'utf8', timeout: 60_000 });
  assert.deepEqual(
    before.filter((name) => statSync(join(cwd, name), { throwIfNoEntry: false })?.size === 0),
    [],
  );
  assert.match(stderr, /cannot update the cached cluster configuration/);
  await serveAndStop();

  writeFileSync(cached, '');
  assert.match((await kvraftIn({ cwd }, 'server', '1')).stderr, /joined\.json is empty: .* --join/);
  await serveAndStop('--join', `127.0.0.1:${LogPort}`);
  await serveAndStop();
});
