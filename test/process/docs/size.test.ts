/** A text that is too long is not read. To add something at a limit, first cut what matters less. */
import assert from 'node:assert/strict';
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { root } from '../../support/root.ts';

const MANUAL_PAGES_MAX = 28;
const MANUAL_WORDS_MAX = 50_000;
const ARCHITECTURE_WORDS_MAX = 3_000;

/** Counts as `wc -w` does, so tables and code are included. */
const wordsIn = (page: string): number => readFileSync(join(root, page), 'utf8').match(/\S+/g)?.length ?? 0;

const manual = globSync('docs/*.md', { cwd: root });

test(`the manual has at most ${MANUAL_PAGES_MAX} pages`, () => {
  assert.ok(manual.length > 0);
  assert.ok(manual.length <= MANUAL_PAGES_MAX, `docs/ has ${manual.length} pages`);
});

test(`the manual has at most ${MANUAL_WORDS_MAX} words`, () => {
  const words = manual.reduce((sum, page) => sum + wordsIn(page), 0);
  assert.ok(words <= MANUAL_WORDS_MAX, `docs/*.md has ${words} words`);
});

test(`ARCHITECTURE.md has at most ${ARCHITECTURE_WORDS_MAX} words`, () => {
  const words = wordsIn('ARCHITECTURE.md');
  assert.ok(words <= ARCHITECTURE_WORDS_MAX, `ARCHITECTURE.md has ${words} words`);
});
