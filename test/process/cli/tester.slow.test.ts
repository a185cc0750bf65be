import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { Command, kvraft, type CommandResult } from '../../support/command.ts';
import { full, soak } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';
import { root } from '../../support/root.ts';

useProductionTimeouts();

const KVRAFT = join(root, 'bin', 'kvraft.js');
const PATIENCE_MS = 180_000;
const BROKEN = join(import.meta.dirname, '..', '..', 'support', 'broken-server.js');

interface Report {
  readonly passed: number;
  readonly failed: number;
  readonly leftOut: number;
  readonly seed: number;
  readonly results: readonly { readonly name: string; readonly verdict: string; readonly message: string }[];
}

const quick = ['--patience', '30', '--silence', '0.5', '--json', '--seed', '7'];

/** Runs the tester and lets it start and kill servers with this program. */
const testStarting = (
  cluster: ProcessCluster,
  program: string,
  ...args: string[]
): Promise<CommandResult> => {
  const start = `exec ${process.execPath} ${program} server {id} --config ${cluster.configFile}`;
  const command = new Command('tester', '--config', cluster.configFile, '--start', start, ...quick, ...args);
  return command.ended(PATIENCE_MS);
};

const reportOf = ({ stdout }: CommandResult): Report => JSON.parse(stdout) as Report;

const sizes = soak ? [3, 5, 7] : [3];
const dialects = full ? ['kvraft', 'raft-golang', 'redirect', 'redirect-legacy'] : ['raft-golang'];
/** The quick run includes a check that kills servers, one that needs redirects, and one that needs neither. */
const only = full ? [] : ['--only', 'basic/cas,redirect/,failure/leader-election'];

for (const size of sizes) {
  for (const dialect of dialects) {
    test(`the tester passes ${size} servers in the dialect ${dialect}, and leaves none of them running`, async () => {
      await using cluster = await ProcessCluster.create(size, { dialect });
      const junit = join(cluster.folder, 'junit.xml');
      const result = await testStarting(cluster, KVRAFT, '--dialect', dialect, '--junit', junit, ...only);
      const report = reportOf(result);
      const failed = report.results.filter(({ verdict }) => verdict === 'failed');
      assert.deepEqual(failed, []);
      assert.equal(result.code, 0, result.stderr);
      assert.equal(report.seed, 7);
      assert.ok(report.passed >= (full ? 38 : 6));
      const xml = readFileSync(junit, 'utf8');
      assert.match(xml, /<testcase classname="failure" name="leader-election" time="[\d.]+"\/>/);
      assert.match(
        xml,
        new RegExp(`tests="${report.results.length}" failures="0" skipped="${report.leftOut}"`),
      );
      assert.deepEqual(
        await Promise.all(cluster.ids.map((id) => cluster.status(id))),
        cluster.ids.map(() => null),
      );
    });
  }
}

test('the tester asks for the monitors of the primary/backup engine, and then passes it', async () => {
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 3 });
  const refused = await testStarting(cluster, KVRAFT);
  assert.match(refused.stderr, /monitor 0 is not running.* kvraft monitor <id>/);
  cluster.monitors.startAll();
  for (const id of cluster.monitors.ids) await until('the monitor runs', () => cluster.monitors.status(id));
  const checks = 'basic/cas,failure/leader-election,majority-down,start-one-by-one';
  const { results } = reportOf(await testStarting(cluster, KVRAFT, '--only', checks));
  const namesOf = (wanted: string): string[] =>
    results.flatMap(({ name, verdict }) => (verdict === wanted ? name : []));
  assert.deepEqual(namesOf('failed'), []);
  assert.deepEqual(namesOf('left out'), ['failure/majority-down', 'failure/start-one-by-one']);
  assert.ok(namesOf('passed').includes('failure/leader-election'));
});

const allFaults: [fault: string, check: string][] = [
  ['mangles-values', 'values/binary'],
  ['loses-writes', 'basic/versions'],
  ['ignores-versions', 'basic/cas'],
  ['reads-its-own-copy', 'history/linearizable'],
  ['answers-alone', 'failure/majority-down'],
];

const faults = full ? allFaults : allFaults.slice(-1);

describe('the tester detects servers with an injected bug', { concurrency: 2 }, () => {
  for (const [fault, check] of faults) {
    test(fault, async () => {
      await using cluster = await ProcessCluster.create(3);
      const junit = join(cluster.folder, 'junit.xml');
      // A wrong reply ends the check at once, but only if it arrives within this time.
      const options = ['--silence', '20', '--only', check, '--junit', junit];
      const result = await testStarting(cluster, `${BROKEN} ${fault}`, ...options);
      assert.equal(result.code, 1, result.stdout + result.stderr);
      const [found] = reportOf(result).results;
      assert.equal(found?.name, check, found?.message);
      assert.equal(found.verdict, 'failed');
      assert.notEqual(found.message, '');
      assert.match(readFileSync(junit, 'utf8'), /failures="1"[^]*<failure message="[^"]+"\/>/);
    });
  }
});

test('the tester uses running servers and skips the checks that kill servers', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await cluster.leader();
  const ports = cluster.servers.map(({ ClientPort }) => ClientPort).join(',');
  const where = ['--host', '127.0.0.1', '--ports', ports];
  const { code, stdout } = await kvraft('tester', ...where, '--only', 'basic/cas,failure/');
  assert.equal(code, 0, stdout);
  assert.match(stdout, /^3 servers, dialect kvraft, seed \d+\nok +[\d.]+ s {2}basic\/cas /);
  assert.match(stdout, /\n1 passed, 0 failed, \d\d left out, in [\d.]+ s\n$/);
  const twice = await kvraft('tester', ...where, '--start', `exec ${process.execPath} ${KVRAFT} server {id}`);
  assert.equal(twice.code, 2, 'with --start, servers that are already running are rejected');
  assert.match(twice.stderr, /127\.0\.0\.1:\d+ is already in use: stop server 0/);
  assert.equal(cluster.running.length, 3);
});

test('the tester reports invalid arguments and unreachable servers', async () => {
  const wrong = [
    ['--ports', 'a,b'],
    ['--dialect', 'klingon', '--ports', '9000'],
    ['--start', 'server', '--ports', '9000'],
    ['--ports', '9000,9000'],
    ['--scale', '0', '--ports', '9000'],
  ];
  for (const args of wrong) {
    const { code, stderr } = await kvraft('tester', ...args);
    assert.equal(code, 2, `${args.join(' ')}: ${stderr}`);
    assert.doesNotMatch(stderr, /\n +at /);
  }
  const alone = await kvraft('tester', '--ports', '1', ...quick, '--patience', '0.2');
  assert.equal(alone.code, 1);
  assert.equal(reportOf(alone).results[0]?.name, 'system/ready');
  const [port = 0] = await freePorts(1);
  const missing = await kvraft(
    'tester',
    '--ports',
    String(port),
    '--start',
    'exec nowhere/server {id}',
    ...quick,
  );
  assert.equal(missing.code, 1);
  assert.match(reportOf(missing).results[0]?.message ?? '', /server 0 exited unexpectedly \(exit code 127\)/);
});
