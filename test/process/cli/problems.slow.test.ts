import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Problem } from '#dist/api/http/problems.js';
import { Command, commandIn, kvraft, kvraftIn, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { RawRedis } from '../../support/server/protocols/redis/redis.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const run = (cluster: ProcessCluster, ...args: string[]): Promise<CommandResult> =>
  kvraft(...args, '--config', cluster.configFile);

const codesOf = (problems: readonly Problem[]): string => problems.map(({ code }) => code).join();

/** Waits until `kvraft status` lists exactly these problems. */
const listed = (cluster: ProcessCluster, codes: string): Promise<boolean> =>
  until(`the status lists "${codes}"`, async () => {
    const { stdout } = await run(cluster, 'status', '--json');
    const { problems } = JSON.parse(stdout) as { problems: Problem[] };
    return codesOf(problems) === codes;
  });

test('the cluster records the interval of scheduled backups, until they are discontinued', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  const directory = join(cluster.folder, 'backups');
  mkdirSync(directory);
  await cluster.leader();
  using backups = new Command('backup', directory, '--every', '1h', '--config', cluster.configFile);
  const schedule = await until(
    'the backup is recorded',
    async () => (await cluster.status(0))?.backupSchedule,
  );
  assert.equal(schedule.everyMs, 3_600_000);
  await listed(cluster, '');
  backups.process.kill('SIGTERM');
  await backups.ended();

  const inThreeHours = `data:text/javascript,Date.now=()=>${schedule.takenAtMs + 3 * 3_600_000}`;
  const later = async (): Promise<string> =>
    (
      await kvraftIn(
        { env: { NODE_OPTIONS: `--import=${inThreeHours}` } },
        'status',
        '--config',
        cluster.configFile,
      )
    ).stdout;
  assert.match(await later(), /^warning \[backup-overdue\]\n.* is 3 hours old/m);
  assert.match((await run(cluster, 'backup', 'discontinue')).stdout, /no longer reports/);
  assert.match(await later(), /^no problems found$/m);
});

test('status --wait fails while a server is down, and returns once it is back', async () => {
  await using cluster = await ProcessCluster.create(3);
  const started = run(cluster, 'status', '--wait');
  cluster.startAll();
  assert.equal((await started).code, 0);
  await cluster.kill('SIGTERM', 2);
  await listed(cluster, 'server-down');
  assert.equal((await run(cluster, 'status', '--wait', '1s')).code, 1);
  const restarted = run(cluster, 'status', '--wait');
  cluster.start(2);
  assert.match((await restarted).stdout, /^no problems found$/m);
});

test('a single server that is open to the network is named, and status still succeeds', async () => {
  await using cluster = await ProcessCluster.create(1, {
    bind: '*',
    protectedMode: false,
    clusterSecret: 's'.repeat(32),
  });
  cluster.startAll();
  assert.equal((await run(cluster, 'status', '--wait')).code, 0);
  assert.equal((await run(cluster, 'put', 'key', 'value')).code, 0);
  await listed(cluster, 'open-to-network,only-copy');
  assert.equal((await run(cluster, 'status', '--wait')).code, 0);
});

test('the ports of redis-server are open while the default user has no password', async (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [port = 0] = await freePorts(1);
  const server = commandIn({ cwd }, 'redis-server', '--port', String(port), '--protected-mode', 'no');
  t.after(async () => {
    server.process.kill('SIGKILL');
    await server.ended();
    rmSync(cwd, { recursive: true });
  });
  await until('the server is ready', async () => /Ready to accept/.test(server.stdout + server.stderr));
  const open = await kvraftIn({ cwd }, 'status');
  assert.match(open.stdout, new RegExp(`without a password, on port ${port}\\n.*set requirepass`));
  assert.equal(open.code, 0);
  using redis = new RawRedis(port);
  await redis.expect(['CONFIG SET requirepass secret', '+OK']);
  assert.doesNotMatch((await kvraftIn({ cwd }, 'status')).stdout, /open-to-network/);
});
