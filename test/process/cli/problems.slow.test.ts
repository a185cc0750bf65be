import assert from 'node:assert/strict';
import { mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from 'kvraft';
import type { ClusterState } from '#dist/api/http/cluster.js';
import type { Problem } from '#dist/api/http/problems.js';
import { Command, kvraft, kvraftIn, type CommandResult } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const run = (cluster: ProcessCluster, ...args: string[]): Promise<CommandResult> =>
  kvraft(...args, '--config', cluster.configFile);

const codesOf = (problems: readonly Problem[] = []): string => problems.map(({ code }) => code).join();

/** Waits until `kvraft status` lists exactly these problems. */
const listed = (
  cluster: ProcessCluster,
  codes: string,
): Promise<{ code: number | null; problems: Problem[] }> =>
  until(`the status lists "${codes}"`, async () => {
    const { code, stdout } = await run(cluster, 'status', '--json');
    const { problems } = JSON.parse(stdout) as { problems: Problem[] };
    return codesOf(problems) === codes && { code, problems };
  });

test('the command and the overview list a server that is down, one without data and a lost quorum', async () => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({ HttpPort: ports[id] }));
  const inOverview = (problems: readonly Problem[]): Promise<boolean> =>
    until('the overview lists the same problems', async () => {
      const response = await fetch(`http://127.0.0.1:${ports[0]}/v1/cluster`);
      return JSON.stringify(((await response.json()) as ClusterState).problems) === JSON.stringify(problems);
    });
  cluster.startAll();
  assert.equal((await run(cluster, 'put', 'a', '1')).code, 0);
  await cluster.converged();
  const healthy = await run(cluster, 'status');
  assert.deepEqual([healthy.code, healthy.stdout.split('\n').at(-2)], [0, 'no problems found']);
  await inOverview([]);

  await cluster.kill('SIGTERM', 2);
  const down = await listed(cluster, 'server-down');
  assert.deepEqual([down.code, down.problems[0]?.servers], [0, [2]]);
  await inOverview(down.problems);

  rmSync(join(cluster.folder, 'data', 'server-2'), { recursive: true });
  cluster.start(2);
  const emptied = await listed(cluster, 'server-without-data');
  assert.equal(emptied.code, 3);
  assert.match(
    (await run(cluster, 'status')).stdout,
    /^critical \[server-without-data\]\n {2}server 2 has no data .*\n {2}next: .*kvraft server 2 --rebuild/m,
  );

  await cluster.kill('SIGKILL', 1);
  const lost = await listed(cluster, 'no-quorum,server-without-data,server-down');
  assert.equal(lost.code, 1);
  await inOverview(lost.problems);

  await cluster.kill('SIGTERM', 2);
  cluster.start(1);
  await cluster.leader();
  cluster.startRebuild(2);
  assert.equal((await listed(cluster, '')).code, 0);
});

test('the status lists a full quota and the writes that it refuses', async () => {
  await using cluster = await ProcessCluster.create(1);
  cluster.startAll();
  await using client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
  assert.equal((await run(cluster, 'quota', 'set', 'jobs/', '--keys', '1')).code, 0);
  await listed(cluster, '');
  await client.put('jobs/1', 'x');
  await assert.rejects(client.put('jobs/2', 'x'), { code: 'QUOTA_EXCEEDED' });
  const { code, problems } = await listed(cluster, 'quota-nearly-used,requests-refused');
  assert.equal(code, 0);
  assert.match(problems[0]?.summary ?? '', /"jobs\/" is used up: 1 of 1 keys/);
  assert.match(problems[1]?.nextStep ?? '', /^`kvraft top --config .*` names the client/);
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
  assert.equal((await run(cluster, 'backup', '--discontinue')).code, 0);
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
