// `npm test [-- --smoke | --long | --full] [--pass <name>] [part of a path…]`: installs, builds and runs one tier of tests
// (scripts/test-tiers.mjs). Parts of a path select an area of the tier; without a tier, they select among all test files.
import { spawnSync } from 'node:child_process';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from 'node:fs';
import { basename, delimiter, dirname, join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { build, install } from './build.mjs';
import { setup } from './setup.mjs';
import { runsAlone, STARTS_FIRST, testFiles, tiers } from './test-tiers.mjs';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');

/** Tests that get their own process, because they measure it or mostly wait for other processes. */
const hasOwnProcess = (file) => /^dist\/(test|bench)\//.test(file);

/**
 * Combines each group's test files into one process, because most tests in `src` take less time than
 * loading their modules. A first test keeps the run open until all files are loaded: some use top-level
 * await, and would otherwise register their tests after the run has ended.
 */
function together(files, groupOf) {
  const folders = new Map();
  for (const file of files) folders.set(groupOf(file), [...(folders.get(groupOf(file)) ?? []), file]);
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

/** The runner starts files in the order of their paths. Returns a file that imports this one, and sorts before most others. */
function sortedFirst(file) {
  const first = join('dist', 'test-runs', `0-${basename(file, '.test.js')}.js`);
  writeFileSync(join(root, first), `import '../../${file}';`);
  return first;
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

/** Runs files with Node.js' test runner. Returns whether they passed, and the records of scripts/test-reporter.mjs. */
function runFiles(files, concurrency, pass) {
  const {
    node = process.execPath,
    env: more = {},
    isOnDisk = false,
    timeoutMinutes = 15,
    groupOf = dirname,
  } = pass;
  if (files.length === 0) return { hasPassed: true, records: [] };
  const report = join(dist, 'test-runs', `report-${process.pid}`);
  const env = { ...process.env, ...more, PATH: [dirname(node), process.env['PATH']].join(delimiter) };
  if (!isOnDisk) env.TMPDIR ??= directoryInMemory();
  const options = [
    `--test-concurrency=${concurrency}`,
    // The timeout applies per file. A failed test can leave handles open that keep its process alive.
    `--test-timeout=${timeoutMinutes * 60_000}`,
    ...['--test-reporter=./scripts/test-output.mjs', '--test-reporter-destination=stdout'],
    ...['--test-reporter=./scripts/test-reporter.mjs', `--test-reporter-destination=${report}`],
  ];
  const runs = [
    ...together(
      files.filter((file) => !hasOwnProcess(file)),
      groupOf,
    ),
    ...files.filter(hasOwnProcess).map((file) => (STARTS_FIRST.includes(file) ? sortedFirst(file) : file)),
  ];
  const { status, error } = spawnSync(node, ['--test', ...options, ...runs], {
    cwd: root,
    stdio: 'inherit',
    env,
  });
  if (error) throw error;
  const lines = readFileSync(report, 'utf8').split('\n').filter(Boolean);
  rmSync(report);
  return { hasPassed: status === 0, records: lines.map((line) => JSON.parse(line)) };
}

/** The reasons for a skip that no installation can remove. */
const EXPECTED_SKIP = /^(only in the full tests|this Node\.js has no |this machine has no network)/;
const SLOWEST_FILES = 10;

/** The name of a pass, and the variables that are needed to repeat it. */
function describe({ name, env = {} }) {
  const variables = Object.entries(env).map(([variable, value]) => `, with ${variable}=${value}`);
  return `${name} tests${variables.join('')}`;
}

/** Runs one pass and prints its summary. Returns whether it passed. */
function runPass(pass, files, allowsSkips) {
  console.log(`\n${describe(pass)}: ${files.length} files`);
  const alone = files.filter(runsAlone);
  // Many tests wait for processes and disks, so run three at a time on two cores.
  const results = [
    runFiles(
      files.filter((file) => !alone.includes(file)),
      3,
      pass,
    ),
    runFiles(alone, 1, pass),
  ];
  const records = results.flatMap(({ records }) => records);
  const finished = records
    .filter((record) => 'durationMs' in record)
    .sort((a, b) => b.durationMs - a.durationMs);
  console.log('\nslowest files:');
  for (const { file, durationMs } of finished.slice(0, SLOWEST_FILES))
    console.log(`${(durationMs / 1_000).toFixed(1).padStart(8)} s  ${file}`);
  for (const { file, hasFailed } of finished) if (hasFailed) console.log(`failed: ${file}`);
  const skipped = records.filter(({ skip }) => skip !== undefined && !EXPECTED_SKIP.test(skip));
  for (const { file, name, skip } of skipped)
    console.log(`${allowsSkips ? 'skipped' : 'unexpected skip'}: ${name} (${file}): ${skip}`);
  return results.every(({ hasPassed }) => hasPassed) && (allowsSkips || skipped.length === 0);
}

const flag = { type: 'boolean' };
const { values, positionals: words } = parseArgs({
  options: { smoke: flag, long: flag, full: flag, pass: { type: 'string' }, 'allow-skips': flag },
  allowPositionals: true,
});
const named = Object.keys(tiers).find((name) => values[name]);
const tier =
  named === undefined && words.length > 0
    ? { passes: [{ name: 'selected', includes: () => true }] }
    : tiers[named ?? 'quick'];
const wanted = tier.passes.filter(({ name }) => name === (values.pass ?? name));
if (wanted.length === 0) {
  console.error(
    `unknown pass ${String(values.pass)}; this tier has ${tier.passes.map(({ name }) => name).join(', ')}`,
  );
  process.exit(2);
}
// The quick tests install no programs, so they can only be required to be complete in CI, which does that first.
const allowsSkips = values['allow-skips'] ?? (tier.setup === undefined && process.env['CI'] !== 'true');

if (tier.setup !== undefined && !allowsSkips) await setup(tier.setup);
install();
build();
const selected = testFiles().filter(
  (file) => words.length === 0 || words.some((word) => file.includes(word)),
);
const passes = wanted.filter(({ includes }) => selected.some(includes));
if (passes.length === 0) {
  console.error(`no test file matches ${words.join(' ')}`);
  process.exit(1);
}
const failed = passes.filter((pass) => !runPass(pass, selected.filter(pass.includes), allowsSkips));
for (const pass of failed) console.error(`FAILED: ${describe(pass)}`);
process.exit(failed.length === 0 ? 0 : 1);
