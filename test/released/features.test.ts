import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../support/root.ts';

const RELEASE = String.raw`release(?:\(\)|\.current| \?\? \d+\))?`;
const OPERATOR = String.raw`\s*(?:[<>]=?|[=!]==)\s*`;
const COMPARISON = new RegExp(String.raw`${RELEASE}${OPERATOR}\d|\b\d+${OPERATOR}[\w.#]*${RELEASE}\b`, 'i');

test('the search for numeric release comparisons finds their usual forms', () => {
  for (const line of [
    'release < 2',
    'this.#release() >= 3',
    'clusterRelease === 1',
    '3 <= store.release',
    'this.#release.current < 2',
    '(status.release ?? 1) > 1',
  ])
    assert.match(line, COMPARISON);
  assert.doesNotMatch('row.release <= release', COMPARISON);
});

test('the sources name a feature instead of comparing a release with a number', () => {
  const sources = join(root, 'src');
  const found = readdirSync(sources, { recursive: true, encoding: 'utf8' })
    .filter((file) => /(?<!\.test)\.tsx?$/.test(file))
    .flatMap((file) =>
      readFileSync(join(sources, file), 'utf8')
        .split('\n')
        .flatMap((line, at) => (COMPARISON.test(line) ? [`src/${file}:${at + 1}`] : [])),
    );
  assert.deepEqual(found, [], `use supports() from src/common/releases.ts in ${found.join(', ')}`);
});
