import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ValueFile } from '../../state/values/value-file.ts';
import { faultKinds, type WorldOptions } from './world-options.ts';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { Scheduler } from './scheduler.ts';
import { runWorld } from './world.ts';

/** The default sample is small. `npm run test:full` runs more seeds, and `npm run soak` any number. */
const full = process.env['KVRAFT_TEST_FULL'] === '1';
const SEEDS = full ? 1_000 : 40;
/** The number of seeds for the slower tests: the determinism tests and those for specific groups of faults. */
const FEWER_SEEDS = full ? 40 : 6;

test(`${SEEDS} simulations with random faults pass all checks`, () => {
  runSeeds(SEEDS, (seed) => runWorld(seed));
});

/** Runs simulations with these fault rates and returns how often each fault occurred. */
function suffer(
  rates: WorldOptions['rates'],
  seeds: number,
  more: Partial<WorldOptions> = {},
): Map<string, number> {
  const counts = new Map<string, number>();
  runSeeds(seeds, (seed) => {
    const world = { servers: 5, newcomers: 0, hasSecondMachines: false, rates, ...more };
    const result = runWorld(seed, { world });
    for (const [kind, count] of Object.entries({ ...result.details, ...result.faults }))
      counts.set(kind, (counts.get(kind) ?? 0) + count);
    return result;
  });
  return counts;
}

test('a minority of damaged or wiped disks loses no data, and the cluster heals by rebuilding', () => {
  const counts = suffer({ damage: 4, wipe: 4, crash: 1, partition: 0.5, 'slow-disk': 1 }, FEWER_SEEDS);
  for (const kind of ['damage', 'wipe', 'rebuilds']) assert.ok((counts.get(kind) ?? 0) > 2, kind);
});

test('value files are collected safely during crashes, power failures and snapshots', (context) => {
  const scans = context.mock.method(ValueFile.prototype, 'scan');
  // Values become garbage only when they leave the history.
  const limits = {
    historyLimits: { bytesMax: 4_096, msMax: 10_000 },
    kvLimits: { separatedBytesMin: 40, valueFileBytesMin: 300 },
  };
  const world = { ...limits, servers: 3, mixesReleases: false, checkpointBytes: 500, valueBytesMax: 100 };
  suffer({ crash: 2, 'power-loss': 2, partition: 1, 'full-disk': 0.5 }, FEWER_SEEDS, world);
  assert.ok(scans.mock.callCount() > 20, `only ${scans.mock.callCount()} files were collected`);
});

test('membership changes and leadership transfers are safe during crashes and partitions', () => {
  const rates = {
    reconfigure: 8,
    transfer: 3,
    crash: 1,
    'power-loss': 0.5,
    partition: 1,
    'isolate-leader': 0.5,
  };
  const counts = suffer(rates, FEWER_SEEDS);
  for (const kind of ['reconfigure', 'transfer']) assert.ok((counts.get(kind) ?? 0) >= FEWER_SEEDS, kind);
});

test('servers that move while others are down all find each other eventually', () => {
  const rates = { move: 8, crash: 2, partition: 2, 'power-loss': 1, reconfigure: 2, 'isolate-leader': 1 };
  const moved = suffer(rates, FEWER_SEEDS).get('servers moved') ?? 0;
  assert.ok(moved >= FEWER_SEEDS, `${moved} have moved`);
});

test('servers move to a second machine while running, despite crashes, wipes and partitions', () => {
  const rates = {
    move: 6,
    crash: 2,
    partition: 1,
    wipe: 1,
    reconfigure: 1,
    'isolate-leader': 1,
    transfer: 1,
  };
  // Spread the load, since so long a history on a single key may be too hard to check.
  const clients = { keysPerModel: 5, thinkMsMax: 20 };
  const more = { servers: 3, hasSecondMachines: true, faultMs: 6_000, ...clients };
  const stopped = suffer(rates, FEWER_SEEDS, more).get('servers moved away') ?? 0;
  assert.ok(stopped >= FEWER_SEEDS / 2, `${stopped} were stopped at their old addresses`);
});

test('voters and read replicas are added while other servers crash, move and are removed', () => {
  const rates = { add: 6, move: 2, crash: 2, partition: 1, reconfigure: 2, wipe: 1, 'isolate-leader': 1 };
  const added = suffer(rates, FEWER_SEEDS, { newcomers: 2 }).get('servers added') ?? 0;
  assert.ok(added >= FEWER_SEEDS, `${added} were added`);
});

/** Runs each seed twice and compares the full traces. */
function runTwice(seeds: number, world: Partial<WorldOptions>): void {
  for (let seed = 1; seed <= seeds; seed++) {
    const lines: string[][] = [[], []];
    const [first, second] = lines.map((list) => runWorld(seed, { world, onLine: (line) => list.push(line) }));
    assert.deepEqual(lines[0], lines[1], `seed ${seed}`);
    assert.equal(first?.digest, second?.digest);
    assert.deepEqual(first?.operations, second?.operations);
  }
}

test('the same seed gives the same run, event for event', () => {
  runTwice(FEWER_SEEDS, {});
});

test('runs are deterministic with every kind of fault and client at once', () => {
  const rates = Object.fromEntries(faultKinds.map((kind) => [kind, 0.5]));
  const clients = { typedClients: 1, furtherClients: 1, namedClients: 3, etcdClients: 1, redisClients: 1 };
  runTwice(FEWER_SEEDS, { servers: 5, newcomers: 1, rates, ...clients, crashPointChance: 0.005 });
});

test('different seeds give different runs', () => {
  const digests = new Set(Array.from({ length: 5 }, (_, i) => runWorld(i + 1).digest));
  assert.equal(digests.size, 5);
});

test('an infinite event loop fails the run instead of hanging', () => {
  const scheduler = new Scheduler();
  const again = (): void => void scheduler.schedule(0, again);
  again();
  assert.throws(() => scheduler.runFor(1), /^SimFailure: time is not advancing/);
});

test('a run that hits the event limit reports its last events', () => {
  const { failure, transcript } = runWorld(1, { stepsMax: 500 });
  assert.equal(failure, 'stopped after 500 events');
  assert.ok(transcript.length > 0);
});
