// `npm test`: installs, builds and runs the quick tests. `--long` runs the slow ones (`*.slow.test.ts`) instead. `--full` runs
// both, with every case of the tests that otherwise take a fixed sample. Other arguments select test files by a part of their path.
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { build, install, run } from './build.mjs';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const isFull = process.argv.includes('--full');
const isLong = process.argv.includes('--long');
const words = process.argv.slice(2).filter((word) => !word.startsWith('--'));

const fits = (file) => isFull || file.endsWith('.slow.test.js') === isLong;

install();
build();
const files = readdirSync(dist, { recursive: true, withFileTypes: true })
  .filter((entry) => entry.isFile() && entry.name.endsWith('.test.js'))
  .map((entry) => relative(root, join(entry.parentPath, entry.name)))
  .filter((file) => (words.length === 0 ? fits(file) : words.some((word) => file.includes(word))))
  .sort();
if (files.length === 0) {
  console.error(`no test file fits ${words.join(' ')}`);
  process.exit(1);
}

/** These measure their own process, or wait for others most of the time. */
const isAlone = (file) => /^dist\/(test|bench)\//.test(file);

/**
 * Puts the files of each folder together in one, which is run in one process: most tests of `src` take less time than Node
 * does to load what they need. The first test ends when all files are loaded: some wait while they load, and their tests
 * would come too late for a run that has ended.
 */
function together(files) {
  const folders = new Map();
  for (const file of files) folders.set(dirname(file), [...(folders.get(dirname(file)) ?? []), file]);
  mkdirSync(join(dist, 'test-runs'), { recursive: true });
  return [...folders].map(([folder, members]) => {
    const file = join('dist', 'test-runs', `${relative('dist', folder).replaceAll('/', '-')}.js`);
    const lines = [
      `import { test } from 'node:test';`,
      'let loaded;',
      'const all = new Promise((resolve) => (loaded = resolve));',
      `test('the tests of ${folder} are loaded', () => all);`,
      ...members.map((member) => `await import('../../${member}');`),
      'loaded();',
    ];
    writeFileSync(join(root, file), lines.join('\n'));
    return file;
  });
}

const options = [
  // Many tests wait for processes and disks: three at a time on two processors.
  '--test-concurrency=3',
  // Of one file. One that failed may have left open what keeps its process alive.
  `--test-timeout=${(isFull ? 40 : 15) * 60_000}`,
  '--enable-source-maps',
];
const runs = [...together(files.filter((file) => !isAlone(file))), ...files.filter(isAlone)];
run(process.execPath, ['--test', ...options, ...runs], {
  env: { ...process.env, ...(isFull ? { KVRAFT_TEST_FULL: '1' } : {}) },
});
