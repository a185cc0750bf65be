import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReadLease } from '../../replication/raft/read-lease.ts';
import { ValueFile } from '../../state/values/value-file.ts';
import { faultKinds, type WorldOptions } from './world-options.ts';
import { runSeeds } from '#test/support/verification/sim/run-seeds.js';
import { LEASE_CLOCK_DRIFT } from './scenarios/read-lease-scenarios.ts';
import { SMALL_LOG } from './scenarios/stage.ts';
import { Scheduler } from './scheduler.ts';
import { runWorld } from './world.ts';
import { byTier } from '#test/support/full.js';

const SEEDS = byTier(40, 100, 1_000);
/** The number of seeds for the slower tests: the determinism tests and those for specific groups of faults. */
const FEWER_SEEDS = byTier(6, 10, 40);

test(`${SEEDS} simulations with random faults pass all checks`, () => {
  runSeeds(SEEDS, (seed) => runWorld(seed));
});

test('seeds that once failed pass', () => {
  for (const seed of [13, 183, 1_270, 70_182]) assert.equal(runWorld(seed).failure, null, `seed ${seed}`);
});

/** Runs simulations with these fault rates. `assertCoverage` gets a function that says how often a fault or event occurred. */
function suffer(
  rates: WorldOptions['rates'],
  more: Partial<WorldOptions>,
  assertCoverage: (countOf: (kind: string) => number) => void,
): void {
  const counts = new Map<string, number>();
  const countOf = (kind: string) => counts.get(kind) ?? 0;
  const run = (seed: number) => {
    const world = { servers: 5, newcomers: 0, hasSecondMachines: false, rates, ...more };
    const result = runWorld(seed, { world });
    for (const [kind, count] of Object.entries({ ...result.details, ...result.faults }))
      counts.set(kind, countOf(kind) + count);
    return result;
  };
  runSeeds(FEWER_SEEDS, run, () => assertCoverage(countOf));
}

test('a minority of damaged or wiped disks loses no data, and the cluster heals by rebuilding', () => {
  suffer({ damage: 4, wipe: 4, crash: 1, partition: 0.5, 'slow-disk': 1 }, {}, (countOf) => {
    for (const kind of ['damage', 'wipe', 'rebuilds']) assert.ok(countOf(kind) > 2, kind);
  });
});

test('value files are collected safely during crashes, power failures and snapshots', (context) => {
  const scans = context.mock.method(ValueFile.prototype, 'scan');
  // Values become garbage only when they leave the history.
  const limits = {
    historyLimits: { bytesMax: 4_096, msMax: 10_000 },
    kvLimits: { separatedBytesMin: 40, valueFileBytesMin: 300 },
  };
  const world = { ...limits, servers: 3, mixesReleases: false, checkpointBytes: 500, valueBytesMax: 100 };
  suffer({ crash: 2, 'power-loss': 2, partition: 1, 'full-disk': 0.5 }, world, () => {
    assert.ok(scans.mock.callCount() > 20, `only ${scans.mock.callCount()} files were collected`);
  });
});

test('lease reads are linearizable with pauses and the largest clock drift that they tolerate', (context) => {
  const leases = context.mock.method(ReadLease.prototype, 'leftMs');
  const rates = { pause: 3, transfer: 3, reconfigure: 2, crash: 1, 'isolate-leader': 2, 'cut-one-way': 1 };
  const replica = { ...SMALL_LOG, electionTimeoutMs: 80, leaseReads: true };
  const world = { replica, clockDrift: LEASE_CLOCK_DRIFT, mixesReleases: false, clients: 6, thinkMsMax: 4 };
  for (const servers of [3, 5])
    suffer(rates, { ...world, servers }, () => {
      assert.ok(
        leases.mock.calls.filter(({ result = 0 }) => result > 0).length > 100,
        'few reads used a lease',
      );
    });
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
  suffer(rates, {}, (countOf) => {
    for (const kind of ['reconfigure', 'transfer']) assert.ok(countOf(kind) >= FEWER_SEEDS, kind);
  });
});

test('servers that move while others are down all find each other eventually', () => {
  const rates = { move: 8, crash: 2, partition: 2, 'power-loss': 1, reconfigure: 2, 'isolate-leader': 1 };
  suffer(rates, {}, (countOf) => {
    const moved = countOf('servers moved');
    assert.ok(moved >= FEWER_SEEDS, `${moved} have moved`);
  });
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
  suffer(rates, more, (countOf) => {
    const stopped = countOf('servers moved away');
    assert.ok(stopped >= FEWER_SEEDS / 2, `${stopped} were stopped at their old addresses`);
  });
});

test('voters and read replicas are added while other servers crash, move and are removed', () => {
  const rates = { add: 6, move: 2, crash: 2, partition: 1, reconfigure: 2, wipe: 1, 'isolate-leader': 1 };
  suffer(rates, { newcomers: 2 }, (countOf) => {
    const added = countOf('servers added');
    assert.ok(added >= FEWER_SEEDS, `${added} were added`);
  });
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
