import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Problem } from '#dist/api/http/problems.js';
import { Command, kvraft, kvraftIn, type CommandResult } from '../../support/command.ts';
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
