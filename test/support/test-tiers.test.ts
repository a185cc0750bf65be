import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { parse } from 'yaml';
import { root } from './root.ts';

const { NAMED_FILES, testFiles, tiers } = await import(
  pathToFileURL(join(root, 'scripts', 'test-tiers.mjs')).href
);
const passes: { name: string; includes: (file: string) => boolean; env?: object }[] = tiers.full.passes;

test('exactly one pass of the full tier runs each test file with all its cases', () => {
  const files = testFiles() as string[];
  const complete = passes.filter(({ env = {} }) => 'KVRAFT_TEST_FULL' in env);
  for (const file of files) assert.equal(complete.filter(({ includes }) => includes(file)).length, 1, file);
  for (const { name, includes } of passes) assert.ok(files.some(includes), `${name} has no files`);
});

test('every file that a tier names exists', () => {
  const files = new Set(testFiles());
  assert.deepEqual(
    NAMED_FILES.filter((file: string) => !files.has(file)),
    [],
  );
});

test('the daily workflow runs every pass of the full tier', () => {
  const { jobs } = parse(readFileSync(join(root, '.github', 'workflows', 'full.yml'), 'utf8'));
  assert.deepEqual(
    jobs.full.strategy.matrix.pass,
    passes.map(({ name }) => name),
  );
});
