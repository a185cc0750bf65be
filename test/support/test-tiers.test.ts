import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { parse } from 'yaml';
import { root } from './root.ts';

type Pass = { name: string; includes: (file: string) => boolean; env?: object; node?: string };

const script = (name: string) => import(pathToFileURL(join(root, 'scripts', 'tests', name)).href);
const { jobsOf, NAMED_FILES, soakPasses, testFiles, tiers } = await script('tiers.mjs');
const { affectedBy, AREAS, outdates } = await script('affected.mjs');
const { longestFirst, shardsOf } = await script('durations.mjs');
const { runQueue } = await script('queue.mjs');
const passes: Pass[] = tiers.full.passes;
const files: string[] = testFiles();

test('the full tier runs every test file', () => {
  for (const file of files)
    assert.ok(
      passes.some(({ includes }) => includes(file)),
      file,
    );
  for (const { name, includes } of passes) assert.ok(files.some(includes), `${name} has no files`);
});

test('exactly one pass sets each switch that a test file reads', () => {
  const switches: [Pass[], string, RegExp][] = [
    [passes, 'KVRAFT_TEST_FULL', /\bfull \?|!full\b|byTier\(|'only in the full/],
    [soakPasses, 'KVRAFT_TEST_SOAK', /\bsoak \?|!soak\b|byTier\(|'only in the soak/],
  ];
  for (const file of files.filter((each) => join(root, each) !== import.meta.filename)) {
    const text = readFileSync(join(root, file), 'utf8');
    for (const [all, variable, use] of switches) {
      assert.ok(!text.includes(variable), `${file} must use test/support/full.ts`);
      if (use.test(text))
        assert.equal(
          all.filter(({ env = {}, includes }) => variable in env && includes(file)).length,
          1,
          file,
        );
    }
  }
});

test('every file and area that the runner names exists', () => {
  for (const path of [...NAMED_FILES, ...Object.keys(AREAS)]) assert.ok(existsSync(join(root, path)), path);
});

test('the daily workflow runs every pass of the full tier and of the soak, with all its shards', () => {
  const { jobs } = parse(readFileSync(join(root, '.github', 'workflows', 'daily.yml'), 'utf8'));
  const runs: string[] = jobs.tests.strategy.matrix.run.map((run: string) =>
    run.replace(/ --minutes \d+$/, ''),
  );
  const partsOf = (name: string) => (name === 'clusters' ? [1, 2, 3].map((n) => ` --shard ${n}/3`) : ['']);
  assert.deepEqual(runs, [
    ...passes.flatMap(({ name }) => partsOf(name).map((shard) => `test:full -- --pass ${name}${shard}`)),
    ...soakPasses.map(({ name }: Pass) => `soak -- --pass ${name}`),
  ]);
});

type Job = { pass: Pass; seconds?: number; needs: { cores: number; disk: number; isBackground?: boolean } };
const fullJobs: Job[] = passes.flatMap((pass) => jobsOf(pass, files));
const sum = (numbers: number[]): number => numbers.reduce((total, each) => total + each, 0);

test('the longest recorded job starts first, and shards share all jobs evenly', () => {
  const jobs = fullJobs.filter((job) => job.seconds !== undefined);
  const longest = Math.max(...jobs.map((job) => job.seconds!));
  assert.equal(longestFirst(jobs)[0].seconds, longest);
  const shards: Job[][] = shardsOf(jobs, 3);
  assert.deepEqual(new Set(shards.flat()), new Set(jobs));
  assert.equal(shards.flat().length, jobs.length);
  const seconds = shards.map((shard) => sum(shard.map((job) => job.seconds!)));
  assert.ok(Math.max(...seconds) - Math.min(...seconds) <= longest);
});

for (const cores of [1, 2, 8])
  test(`the queue runs each job once, within ${cores} cores and one disk`, async () => {
    const running = new Set<Job>();
    const started: Job[] = [];
    let filledIdleTime = 0;
    const run = async (job: Job): Promise<void> => {
      started.push(job);
      running.add(job);
      const foreground = [...running].filter(({ needs }) => !needs.isBackground);
      if (foreground.length > 1) assert.ok(sum(foreground.map(({ needs }) => needs.cores)) < cores + 0.01);
      assert.ok(sum([...running].map(({ needs }) => needs.disk)) < 1.01);
      assert.ok(running.size - foreground.length <= cores);
      if (job.needs.isBackground && foreground[0]?.needs.cores === Infinity) filledIdleTime++;
      for (let turn = 0; turn < (job.seconds ?? 1); turn += 10) await setImmediate();
      running.delete(job);
    };
    await runQueue(longestFirst(fullJobs), cores, run, () => false);
    assert.deepEqual(new Set(started), new Set(fullJobs));
    assert.equal(started.length, fullJobs.length);
    if (cores <= 2) assert.ok(filledIdleTime > 0);
  });

test("the image's Node.js runs the gate with default settings", () => {
  const onImage = passes.filter(({ node, env }) => node !== undefined && env === undefined);
  for (const file of [tiers.quick, tiers.smoke].flatMap((tier) => files.filter(tier.passes[0].includes)))
    assert.ok(
      onImage.some(({ includes }) => includes(file)),
      file,
    );
});

test('the release check keeps a result only if nothing but other tests has changed', () => {
  const job = { files: ['dist/test/process/cluster/crashes.slow.test.js'] };
  const other = 'test/browser/console.slow.test.ts';
  assert.equal(outdates(job, [other, 'src/storage/wal/crash.slow.test.ts']), false);
  for (const change of [
    'test/process/cluster/crashes.slow.test.ts',
    'test/support/slow-values.ts',
    'test/third-party/platforms/package-lock.json',
    'src/web/console/new.tsx',
    'docs/tutorial.md',
    'deploy/Dockerfile',
  ])
    assert.equal(outdates(job, [other, change]), true, change);
});

test('a change selects the tests that import it, run it or read it', () => {
  const tests = [
    'storage/wal/crash',
    'test/process/cluster/crashes',
    'test/browser/console',
    'test/process/docs/tutorial',
  ].map((name) => `dist/${name}.slow.test.js`);
  const [wal, crashes, browser, tutorial] = tests;
  const selected = (change: string) => affectedBy([change], tests);
  assert.deepEqual(selected('src/storage/wal/format.ts'), tests);
  assert.deepEqual(selected('package-lock.json'), tests);
  assert.deepEqual(selected('src/server/runtime/server.ts'), [crashes, browser, tutorial]);
  assert.deepEqual(selected('src/storage/wal/crash.slow.test.ts'), [wal]);
  assert.deepEqual(selected('docs/tutorial.md'), [tutorial]);
  assert.deepEqual(affectedBy(['src/web/console/new.tsx'], [wal, crashes, browser]), [browser]);
});
