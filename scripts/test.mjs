// `npm test`: installs, builds and runs the quick tests. `--long` runs the slow ones (`*.slow.test.ts`) instead. `--full` runs
// both, with every case of the tests that otherwise take a fixed sample. Other arguments select test files by a part of their path.
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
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

const MEMORY = '/dev/shm';
const MEMORY_BYTES_MIN = 8 * 2 ** 30;

/**
 * Creates a temporary directory in memory, if the system has a large one that allows executables. On a shared disk,
 * one test's `npm install` can stall another test's `fdatasync` for seconds, and its leader then correctly steps down.
 */
function directoryInMemory() {
  if (process.platform !== 'linux' || !existsSync(MEMORY)) return undefined;
  const mounts = readFileSync('/proc/mounts', 'utf8').split('\n');
  const mount = mounts.findLast((line) => line.includes(` ${MEMORY} tmpfs `));
  const { bavail, bsize } = statfsSync(MEMORY);
  if (mount === undefined || mount.includes('noexec') || bavail * bsize < MEMORY_BYTES_MIN) return undefined;
  const directory = mkdtempSync(join(MEMORY, 'kvraft-'));
  // Some tests run programs as another user.
  chmodSync(directory, 0o1777);
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }));
  // Exit in an orderly way, so that an interrupted run does not leave its files in memory.
  process.on('SIGINT', () => process.exit(130));
  return directory;
}

const options = [
  // Many tests wait for processes and disks, so run three at a time on two cores.
  '--test-concurrency=3',
  // The timeout applies per file. A failed test can leave handles open that keep its process alive.
  `--test-timeout=${(isFull ? 40 : 15) * 60_000}`,
  '--enable-source-maps',
];
const runs = [...together(files.filter((file) => !isAlone(file))), ...files.filter(isAlone)];
const env = { ...process.env };
if (isFull) env.KVRAFT_TEST_FULL = '1';
else env.TMPDIR ??= directoryInMemory();
run(process.execPath, ['--test', ...options, ...runs], { env });
