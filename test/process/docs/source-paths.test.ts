import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

const INTERNALS = ['membership', 'scheduling', 'source-map', 'test-suites'];

for (const page of [
  'ARCHITECTURE.md',
  'CONTRIBUTING.md',
  ...INTERNALS.map((name) => `docs/internals/${name}.md`),
]) {
  test(`every source path in ${page} exists`, () => {
    const text = readFileSync(join(root, page), 'utf8');
    const paths = [...text.matchAll(/`((?:[\w-]+\/)+(?:[\w.-]+\.(?:ts|mjs))?)`/g)].map(([, path]) => path!);
    assert.ok(paths.length > 10);
    const bases = ['', 'src', 'src/verification/linearizability'];
    const missing = paths.filter((path) => !bases.some((base) => existsSync(join(root, base, path))));
    assert.deepEqual(missing, []);
  });
}
