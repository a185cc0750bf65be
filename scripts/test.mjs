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
  console.error(`no test file matches ${words.join(' ')}`);
  process.exit(1);
}

/** Tests that get their own process, because they measure it or mostly wait for other processes. */
const isAlone = (file) => /^dist\/(test|bench)\//.test(file);

/**
 * Combines each directory's test files into one process, because most tests in `src` take less time than
 * loading their modules. A first test keeps the run open until all files are loaded: some use top-level
 * await, and would otherwise register their tests after the run has ended.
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
  // Many tests wait for processes and disks, so run three at a time on two cores.
  '--test-concurrency=3',
  // The timeout applies per file. A failed test can leave handles open that keep its process alive.
  `--test-timeout=${(isFull ? 40 : 15) * 60_000}`,
  '--enable-source-maps',
];
const runs = [...together(files.filter((file) => !isAlone(file))), ...files.filter(isAlone)];
run(process.execPath, ['--test', ...options, ...runs], {
  env: { ...process.env, ...(isFull ? { KVRAFT_TEST_FULL: '1' } : {}) },
});
