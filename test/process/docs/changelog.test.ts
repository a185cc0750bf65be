import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

/** The headings that a version can have, in their order. */
const HEADINGS = ['Action required', 'Main features', 'Other changes', 'Fixes'];

const [, ...versions] = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').split(/^## /m);

test('the changelog lists its versions from the newest to the oldest', () => {
  const titles = versions.map((version) => version.split('\n', 1)[0]!);
  const released = titles[0] === 'Unreleased' ? titles.slice(1) : titles;
  assert.ok(released.length > 0);
  for (const title of released) assert.match(title, /^\d+\.\d+\.\d+ - \d{4}-\d\d-\d\d$/);
  const { compare } = new Intl.Collator('en', { numeric: true });
  assert.deepEqual(released, released.toSorted(compare).toReversed());
});

test('each version of the changelog sorts all its changes under the headings, in their order', () => {
  for (const version of versions) {
    const [title = '', ...sections] = version.split(/^### /m).map((text) => text.trim());
    assert.doesNotMatch(title, /\n/, 'text must be below a heading');
    const headings = sections.map((section) => section.split('\n', 1)[0]!);
    assert.ok(headings.length > 0, `${title} has no headings`);
    assert.deepEqual(
      headings,
      HEADINGS.filter((heading) => headings.includes(heading)),
      `the headings of ${title} must be among these, in this order: ${HEADINGS.join(', ')}`,
    );
    for (const section of sections) assert.match(section, /\n/, `${title} has an empty section`);
  }
});
