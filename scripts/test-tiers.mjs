// Which test files each tier runs, and under which conditions. CONTRIBUTING.md describes the tiers.
import { randomInt } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

const root = join(import.meta.dirname, '..');

/** The paths of all compiled test files, relative to the checkout and sorted. */
export const testFiles = () =>
  readdirSync(join(root, 'dist'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.test.js'))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();

/** The slow tests that are part of the gate, besides `test/smoke/`. */
const SLOW_IN_GATE = [
  'dist/replication/wal/node-vfs.test.js',
  'dist/replication/store/lmdb-kill.slow.test.js',
  'dist/state/values/value-files.slow.test.js',
  'dist/test/process/access/policy-matrix.slow.test.js',
  'dist/test/released/stored.slow.test.js',
  'dist/test/released/stored-latest.slow.test.js',
];

/** The longest files of the smoke tier. If one of them started late, it would still run when all others have finished. */
export const STARTS_FIRST = [
  'dist/test/process/access/policy-matrix.slow.test.js',
  'dist/test/released/stored.slow.test.js',
  'dist/test/released/stored-latest.slow.test.js',
];

/** The slow tests that the `deployed` pass runs besides those of the gate, because they depend on the runtime and its threads. */
const SLOW_WHEN_DEPLOYED = [
  'dist/test/process/cluster/basics.slow.test.js',
  'dist/test/process/protocols/client-threads.slow.test.js',
  'dist/test/process/protocols/http.slow.test.js',
];

/** In the full tier, these files work on a million elements or 200,000 jobs, so they need a longer timeout. */
const PRODUCTION_SIZE = [
  'dist/test/third-party/redis/backlogs.slow.test.js',
  'dist/test/third-party/redis/round-trip.slow.test.js',
  'dist/test/third-party/redis/sizes.slow.test.js',
];

/** Every file that is named above. A test checks that they exist, because a renamed one would silently leave its pass. */
export const NAMED_FILES = [...SLOW_IN_GATE, ...STARTS_FIRST, ...SLOW_WHEN_DEPLOYED, ...PRODUCTION_SIZE];

/** Parts of a layer whose quick tests take long enough for a process of their own. The first match applies. */
const LARGE_AREAS = [
  'dist/client/adapters',
  'dist/server/protocols/etcd',
  'dist/server/protocols/redis',
  'dist/server/protocols',
  'dist/state/redis',
];

/** The quick tests of a layer share a process. With one for each directory, loading and compiling take a quarter of the time. */
const areaOf = (file) =>
  LARGE_AREAS.find((area) => file.startsWith(`${area}/`)) ?? file.split('/', 2).join('/');

const isSlow = (file) => file.endsWith('.slow.test.js');
const isSmoke = (file) => file.startsWith('dist/test/smoke/');
const isQuick = (file) => !isSlow(file) && !isSmoke(file);
const isInSmokeTier = (file) => isSmoke(file) || SLOW_IN_GATE.includes(file);
const isVerification = (file) => file.startsWith('dist/verification/');
const isUpgrade = (file) => file.startsWith('dist/test/released/mixed/');
const contains = (file, text) => readFileSync(join(root, file), 'utf8').includes(text);

/** A test with production's timeouts would fail by chance beside others, which can stall its leader. */
export const runsAlone = (file) => contains(file, 'useProductionTimeouts(');

function imageNode() {
  const [, major] = /^FROM node:(\d+)/m.exec(readFileSync(join(root, 'deploy', 'Dockerfile'), 'utf8'));
  return join(root, 'test', 'third-party', 'platforms', 'node_modules', `node-${major}`, 'bin', 'node');
}

const firstSeed = process.env['KVRAFT_FIRST_SEED'] ?? String(randomInt(1_000, 2 ** 30));

const everyCase = { isOnDisk: true, env: { KVRAFT_TEST_FULL: '1' } };

/**
 * Each tier has passes over the files that `includes` accepts. A file fails after `timeoutMinutes`, by default 15.
 * Tests in `src` share a process if `groupOf` returns the same directory for them, by default their own.
 * `setup` is the scope of scripts/setup.mjs that the tier needs.
 */
export const tiers = {
  quick: { passes: [{ name: 'quick', includes: isQuick, groupOf: areaOf }] },
  smoke: { setup: 'gate', passes: [{ name: 'smoke', includes: isInSmokeTier, isOnDisk: true }] },
  long: { setup: 'all', passes: [{ name: 'long', includes: isSlow }] },
  full: {
    setup: 'all',
    passes: [
      {
        name: 'general',
        includes: (file) => !isVerification(file) && !isUpgrade(file) && !PRODUCTION_SIZE.includes(file),
        timeoutMinutes: 90,
        ...everyCase,
      },
      { name: 'upgrades', includes: isUpgrade, timeoutMinutes: 120, ...everyCase },
      {
        name: 'production-size',
        includes: (file) => PRODUCTION_SIZE.includes(file),
        timeoutMinutes: 150,
        ...everyCase,
      },
      { name: 'simulations', includes: isVerification, timeoutMinutes: 240, ...everyCase },
      {
        name: 'fresh-seeds',
        includes: (file) => contains(file, 'runSeeds(') || contains(file, 'KVRAFT_FIRST_SEED'),
        env: { KVRAFT_FIRST_SEED: firstSeed },
      },
      {
        name: 'deployed',
        includes: (file) => isQuick(file) || isInSmokeTier(file) || SLOW_WHEN_DEPLOYED.includes(file),
        isOnDisk: true,
        node: imageNode(),
        env: { KVRAFT_TEST_CLIENT_THREADS: '2' },
      },
    ],
  },
};
