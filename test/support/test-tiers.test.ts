import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { parse } from 'yaml';
import { root } from './root.ts';

type Pass = { name: string; includes: (file: string) => boolean; env?: object; node?: string };

const script = (name: string) => import(pathToFileURL(join(root, 'scripts', 'tests', name)).href);
const { NAMED_FILES, soakPasses, testFiles, tiers } = await script('tiers.mjs');
const { affectedBy, AREAS } = await script('affected.mjs');
const { lanesOf, longestFirst } = await script('durations.mjs');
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
  const shardsOf = (name: string) => (name === 'clusters' ? [1, 2, 3].map((n) => ` --shard ${n}/3`) : ['']);
  assert.deepEqual(runs, [
    ...passes.flatMap(({ name }) => shardsOf(name).map((shard) => `test:full -- --pass ${name}${shard}`)),
    ...soakPasses.map(({ name }: Pass) => `soak -- --pass ${name}`),
  ]);
});

test('the longest recorded job starts first, and shards share all jobs evenly', () => {
  const [pass] = tiers.quick.passes;
  const { quick } = JSON.parse(readFileSync(join(root, 'scripts', 'tests', 'durations.json'), 'utf8'));
  const jobs = Object.keys(quick).map((name) => ({ name }));
  const longest = Math.max(...Object.values<number>(quick));
  assert.equal(quick[longestFirst(pass, jobs)[0].name], longest);
  const lanes: { jobs: object[]; seconds: number }[] = lanesOf(pass, jobs, 3);
  assert.deepEqual(new Set(lanes.flatMap((lane) => lane.jobs)), new Set(jobs));
  assert.equal(lanes.flatMap((lane) => lane.jobs).length, jobs.length);
  const seconds = lanes.map((lane) => lane.seconds);
  assert.ok(Math.max(...seconds) - Math.min(...seconds) <= longest);
});

test("the image's Node.js runs the gate with default settings", () => {
  const onImage = passes.filter(({ node, env }) => node !== undefined && env === undefined);
  for (const file of [tiers.quick, tiers.smoke].flatMap((tier) => files.filter(tier.passes[0].includes)))
    assert.ok(
      onImage.some(({ includes }) => includes(file)),
      file,
    );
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
