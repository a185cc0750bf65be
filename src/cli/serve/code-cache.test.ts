import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { cacheFileOf } from './code-cache.ts';

const directory = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'kvraft-test-')));
after(() => fs.rmSync(directory, { recursive: true, force: true }));

const SCRIPT = join(directory, 'load.mjs');
fs.writeFileSync(
  SCRIPT,
  `import { createRequire } from 'node:module';
  import { loadWithCodeCache } from '${new URL('code-cache.js', import.meta.url).href}';
  loadWithCodeCache(process.argv[2]);
  process.stdout.write(createRequire(import.meta.url)(process.argv[2]).word);`,
);

/** Loads the file in a new process, because V8 would reuse the code that it has compiled in this one. */
const load = (file: string, ...options: string[]): string =>
  execFileSync(process.execPath, [...options, SCRIPT, file], {
    encoding: 'utf8',
    env: { ...process.env, NODE_OPTIONS: '' },
  });

/** Writes a module that prints a dot whenever it is evaluated. */
function writeModule(name: string, word: string): string {
  const file = join(directory, `${name}.cjs`);
  fs.writeFileSync(file, `process.stdout.write('.'); exports.word = '${word}';`);
  return file;
}

test('the cache is reused until the source changes, even to one of the same length', () => {
  const file = writeModule('changing', 'old');
  assert.equal(load(file), '.old');
  fs.utimesSync(cacheFileOf(file), 0, 0);
  assert.equal(load(file), '.old');
  assert.equal(load(file, '--max-old-space-size=100'), '.old');
  assert.equal(fs.statSync(cacheFileOf(file)).mtimeMs, 0);
  assert.equal(load(writeModule('changing', 'new')), '.new');
});

test('a damaged or incomplete cache is replaced', () => {
  const file = writeModule('damaged', 'intact');
  load(file);
  const cache = fs.readFileSync(cacheFileOf(file));
  const changed = Buffer.from(cache);
  changed.write('broken', cache.indexOf('intact'));
  for (const damaged of [changed, cache.subarray(0, 3)]) {
    fs.writeFileSync(cacheFileOf(file), damaged);
    assert.equal(load(file), '.intact');
    assert.notDeepEqual(fs.readFileSync(cacheFileOf(file)), damaged);
  }
});

test('a file loads if its cache can be neither read nor written', () => {
  const file = writeModule('read-only', 'word');
  // Permissions would not restrict root.
  fs.mkdirSync(cacheFileOf(file));
  assert.equal(load(file), '.word');
});
