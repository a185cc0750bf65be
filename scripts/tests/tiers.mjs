// Which test files each tier runs, and under which conditions. CONTRIBUTING.md describes the tiers.
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { recordedSeconds } from './durations.mjs';

const root = join(import.meta.dirname, '..', '..');

/** The paths of all compiled test files, relative to the checkout and sorted. */
export const testFiles = () =>
  readdirSync(join(root, 'dist'), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.test.js'))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)))
    .sort();

/** The slow tests that are part of the gate, besides `test/smoke/`. */
const SLOW_IN_GATE = [
  'dist/storage/wal/node-vfs.test.js',
  'dist/storage/store/lmdb-kill.slow.test.js',
  'dist/state/values/value-files.slow.test.js',
  'dist/test/process/access/policy-matrix.slow.test.js',
  'dist/test/process/cli/secure-init.slow.test.js',
  'dist/test/process/cluster/pod-authentication.slow.test.js',
  'dist/test/process/cli/other-release.slow.test.js',
  'dist/test/process/cli/contexts.slow.test.js',
  'dist/test/process/cli/watch-exec.slow.test.js',
  'dist/test/support/test-runner.slow.test.js',
  'dist/test/process/docs/text-protocol-doc.slow.test.js',
  'dist/test/third-party/memcached/memcached-clients.slow.test.js',
  'dist/test/released/stored.slow.test.js',
  'dist/test/released/stored-latest.slow.test.js',
];

/** The slow tests that depend on the runtime and its threads. They also run on the image's Node.js, with and without client threads. */
const SLOW_WHEN_DEPLOYED = [
  'dist/test/process/cluster/basics.slow.test.js',
  'dist/test/process/protocols/client-threads.slow.test.js',
  'dist/test/process/protocols/http.slow.test.js',
];

/** These run a dozen servers or more. Beside other tests, their idle work alone takes their share of the processors. */
const NEEDS_MACHINE = [
  'dist/test/process/docs/aging.slow.test.js',
  'dist/test/process/docs/kubernetes-doc.slow.test.js',
  'dist/test/process/docs/redis-kubernetes-doc.slow.test.js',
  'dist/test/process/docs/redis-kubernetes-nodes.slow.test.js',
  'dist/test/process/packaging/kubernetes-nodes.slow.test.js',
  'dist/test/process/packaging/kubernetes.slow.test.js',
  'dist/test/third-party/redis/replication-operations.slow.test.js',
];

/** These depend on how a real file system syncs, caches or allocates, besides the tests of `src/storage/`. */
const DURABILITY = [
  'dist/state/values/value-files.slow.test.js',
  'dist/test/process/cluster/catch-up.slow.test.js',
  'dist/test/process/cluster/crashes.slow.test.js',
  'dist/test/process/cluster/large-entries.slow.test.js',
  'dist/test/process/cluster/restarts.slow.test.js',
  'dist/test/process/cli/du-and-compact.slow.test.js',
  'dist/test/third-party/redis/no-lost-job.slow.test.js',
  'dist/test/third-party/redis/redis-server-data.slow.test.js',
];

const BACKLOGS = 'dist/test/third-party/redis/backlogs.slow.test.js';

/** In the soak, these files work on a million elements or 200,000 jobs. */
const PRODUCTION_SIZE = [
  BACKLOGS,
  'dist/test/third-party/redis/round-trip.slow.test.js',
  'dist/test/third-party/redis/sizes.slow.test.js',
];

/** Every file that is named above. A test checks that they exist, because a renamed one would silently leave its pass. */
export const NAMED_FILES = [
  ...SLOW_IN_GATE,
  ...SLOW_WHEN_DEPLOYED,
  ...NEEDS_MACHINE,
  ...DURABILITY,
  ...PRODUCTION_SIZE,
];

/** These have so many quick tests that their layer would be the last job to finish. */
const LARGE_AREAS = ['dist/server/protocols/redis', 'dist/server/protocols', 'dist/state/redis'];

const areaOf = (file) =>
  LARGE_AREAS.find((area) => file.startsWith(`${area}/`)) ?? file.split('/', 2).join('/');

const isSlow = (file) => file.endsWith('.slow.test.js');
const isSmoke = (file) => file.startsWith('dist/test/smoke/');
const isQuick = (file) => !isSlow(file) && !isSmoke(file);
const isInSmokeTier = (file) => isSmoke(file) || SLOW_IN_GATE.includes(file);
export const isOutsideSrc = (file) => /^dist\/(test|bench)\//.test(file);
const isUpgrade = (file) => file.startsWith('dist/test/released/mixed/');
const textOf = (file) => readFileSync(join(root, file), 'utf8');
const contains = (file, text) => textOf(file).includes(text);

/** A test with production's timeouts would fail by chance beside others, which can stall its leader. */
const runsAlone = (file) => contains(file, 'useProductionTimeouts(') || NEEDS_MACHINE.includes(file);

const testsDurability = (file) => file.startsWith('dist/storage/') || DURABILITY.includes(file);
const usesDiskInGate = (file) =>
  isInSmokeTier(file) || SLOW_WHEN_DEPLOYED.includes(file) || testsDurability(file);
const isInVirtualTime = (file) => /^dist\/verification\/sim\/|simulation\.slow\./.test(file);

const runsWhenDeployed = (file) => isQuick(file) || isInSmokeTier(file) || SLOW_WHEN_DEPLOYED.includes(file);

/** Only real servers have client threads, and opening the data of a release does not depend on them. */
const servesClients = (file) =>
  file.startsWith('dist/test/') &&
  !file.startsWith('dist/test/released/') &&
  (isSmoke(file) || /Cluster\b/.test(textOf(file)));

/** Whether a file imports one of these switches of test/support/full.ts. */
const imports = (file, switches) =>
  new RegExp(`\\b(${switches.join('|')})\\b[^\\n]*/full\\.js`).test(textOf(file));
const shrinksInQuick = (file) => imports(file, ['sample', 'largeCase']);
const growsInFull = (file) => imports(file, ['full', 'byTier']) || isUpgrade(file);
const growsInSoak = (file) => imports(file, ['soak', 'byTier']) || isUpgrade(file);

/** What jobs need; see queue.mjs. Tests with real servers often wait, so three of them share two cores. */
const SHARED = { cores: 2 / 3, disk: 0 };
const ALONE = { cores: Infinity, disk: 0 };
const BUSY = { cores: 1, disk: 0 };
const BACKGROUND = { ...BUSY, isBackground: true };

/**
 * The jobs that a pass makes of these files. Quick unit tests share a process with their area, so that its code is loaded and
 * compiled once. Every other file has its own.
 */
export function jobsOf(pass, files) {
  const nameOf = (file) =>
    (!file.startsWith('dist/test/') && isQuick(file) ? areaOf(file) : file).replace(
      /^dist\/|\.test\.js$/g,
      '',
    );
  return [...Map.groupBy(files.filter(pass.includes), nameOf)].map(([name, members]) => ({
    name,
    pass,
    files: members,
    needs: pass.needs(members),
    seconds: recordedSeconds(pass, name),
  }));
}

function imageNode() {
  const [, major] = /^FROM node:(\d+)/m.exec(readFileSync(join(root, 'deploy', 'Dockerfile'), 'utf8'));
  return join(root, 'test', 'third-party', 'platforms', 'node_modules', `node-${major}`, 'bin', 'node');
}

/*
 * A pass runs the files that `includes` accepts, and `needs` returns the needs of a job from its files. Its optional fields
 * are `env`, `node`, `only` (a pattern for the names of tests) and `timeoutMinutes` (for each job, by default 15).
 */

const KINDS = {
  simulations: (files) => (files.every(isInVirtualTime) ? BACKGROUND : BUSY),
  clusters: () => SHARED,
  timing: () => ALONE,
  upgrades: () => ALONE,
};

/** The gate's real servers write little, so three of them share the disk. */
const inGate = (files) => (files.some(usesDiskInGate) ? { ...SHARED, disk: 1 / 3 } : SHARED);

const aloneOnDisk = () => ({ ...ALONE, disk: 1 });

function kindOf(file) {
  if (!isOutsideSrc(file)) return 'simulations';
  if (isUpgrade(file)) return 'upgrades';
  return runsAlone(file) ? 'timing' : 'clusters';
}

/** One pass for each kind of test. With `hasDisk`, the tests of durability take turns on the real disk. */
const byKind = (accepts, { hasDisk = false, ...conditions } = {}, kinds = KINDS) =>
  Object.entries(kinds).map(([name, needsOf]) => ({
    name,
    needs: (files) => ({ ...needsOf(files), disk: hasDisk && files.some(testsDurability) ? 1 : 0 }),
    includes: (file) => accepts(file) && kindOf(file) === name,
    ...conditions,
  }));

/** The timeout only ends hangs. On a slow processor, the longest file takes up to half of it. */
const FULL = { hasDisk: true, env: { KVRAFT_TEST_FULL: '1' }, timeoutMinutes: 60 };
const SOAK = { hasDisk: true, env: { KVRAFT_TEST_SOAK: '1' }, timeoutMinutes: 240 };

export const FULL_MINUTES_MAX = 75;

/** `setup` is the scope of scripts/setup.mjs that a tier needs. */
export const tiers = {
  any: { passes: byKind(() => true, { timeoutMinutes: SOAK.timeoutMinutes }) },
  quick: {
    passes: [{ name: 'quick', needs: () => SHARED, includes: isQuick, env: { KVRAFT_TEST_QUICK: '1' } }],
  },
  smoke: {
    setup: 'gate',
    passes: [{ name: 'smoke', needs: inGate, includes: isInSmokeTier }],
  },
  long: { setup: 'all', passes: byKind((file) => isSlow(file) || shrinksInQuick(file)) },
  full: {
    setup: 'all',
    passes: [
      {
        name: 'deployed',
        needs: inGate,
        includes: runsWhenDeployed,
        node: imageNode(),
      },
      {
        name: 'client-threads',
        needs: inGate,
        includes: (file) => runsWhenDeployed(file) && servesClients(file),
        node: imageNode(),
        env: { KVRAFT_TEST_CLIENT_THREADS: '2' },
      },
      ...byKind((file) => (isSlow(file) && !isInSmokeTier(file)) || growsInFull(file), FULL),
      {
        ...SOAK,
        name: 'production-size',
        needs: aloneOnDisk,
        includes: (file) => file === BACKLOGS,
        only: '^BullMQ (drains|retries)',
        timeoutMinutes: 20,
      },
    ],
  },
};

/** The last pass of the soak is `kvraft soak`, which runs no test files. */
export const SEARCH = { name: 'search' };

export const soakPasses = [
  ...byKind((file) => growsInSoak(file) && !PRODUCTION_SIZE.includes(file), SOAK, {
    ...KINDS,
    // Each pass of the soak has its own time, in which no job should always come last.
    simulations: () => BUSY,
  }),
  {
    name: 'production-size',
    needs: aloneOnDisk,
    includes: (file) => PRODUCTION_SIZE.includes(file),
    ...SOAK,
  },
  {
    name: 'fresh-seeds',
    // One of these files runs real servers.
    needs: () => ALONE,
    includes: (file) => isSlow(file) && (contains(file, 'runSeeds(') || contains(file, 'KVRAFT_FIRST_SEED')),
    hasFreshSeeds: true,
  },
  SEARCH,
];
