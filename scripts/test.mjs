// `npm test`: everything that a fresh clone needs, then the tests that take three minutes on two processors. `--long` runs
// the others instead, `--full` all of them, and in whole what else is a fixed sample. Further arguments name test files (as a
// part of their path).
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { build, install, run } from './build.mjs';

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const isFull = process.argv.includes('--full');
const isLong = process.argv.includes('--long');
const words = process.argv.slice(2).filter((word) => !word.startsWith('--'));

/**
 * Simulated clusters, processes that are killed, disks that fill up, damage to every byte of a log, commands that wait for time to
 * pass, and whatever else takes long and is seldom broken by somebody who is new here.
 */
const LONG = [
  'dist/proof/sim/',
  'dist/proof/tester/',
  'dist/lab/engine/',
  ...names('allocations', 'dist/bench/guard/'),
  ...names('create-server', 'dist/embedded/'),
  ...names('paced-removal quotas', 'dist/kv/'),
  ...names('ledger-world', 'dist/library/'),
  ...names('tcp-hostile', 'dist/net/'),
  ...names('brute-force', 'dist/proof/linearizability/'),
  ...names('peer-input.fuzz', 'dist/raft/test/'),
  ...names('conformance lmdb-backend lmdb-kill overlay-freeze', 'dist/store/'),
  ...names('crash crash-steps damage torn-tail', 'dist/wal/'),
  ...names('audit-log backup bad-input begin catch-up client-bad-input client-commands', 'dist/test/'),
  ...names('cli client-concurrency client-cuts', 'dist/test/'),
  ...names('client-crashes cluster-command cluster-page cluster-secret colours completion', 'dist/test/'),
  ...names(
    'console console-keys console-work coordination crashes dialects edit-command etcdctl',
    'dist/test/',
  ),
  ...names('etcdctl-operations exit-codes explain fairness finding full-disk git-install', 'dist/test/'),
  ...names('history history-restarts holders hostile import-etcd interfaces', 'dist/test/'),
  ...names(
    'joined-servers json-errors kubernetes lab list-command lock-command logs long-entries',
    'dist/test/',
  ),
  ...names('member-moves members memcached-compare memcached-logins monitors next-cache', 'dist/test/'),
  ...names('open-files package patroni platforms primary-backup primary-backup-clients', 'dist/test/'),
  ...names('private-files probe programs quotas raft-library readme rebuild recipes', 'dist/test/'),
  ...names('restarts scenarios sessions signals soak starting stored tester tls', 'dist/test/'),
  ...names('users users-doc users-over-ports', 'dist/test/'),
];
function names(list, folder) {
  return list.split(' ').map((name) => `${folder}${name}.`);
}
const fits = (file) => isFull || LONG.some((part) => file.startsWith(part)) === isLong;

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
