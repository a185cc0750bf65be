import assert from 'node:assert/strict';
import { test } from 'node:test';
import { faultKinds, type WorldOptions } from './world-options.ts';
import { runSeeds } from './run-seeds.test-support.ts';
import { Scheduler } from './scheduler.ts';
import { runWorld } from './world.ts';

/** The fixed sample is small: `npm run test:full` runs more, and `npm run soak` any number. */
const full = process.env['KVRAFT_TEST_FULL'] === '1';
const SEEDS = full ? 1_000 : 40;
/** Of the longer tests: worlds that are run twice, and worlds for each group of faults that only some of those above have. */
const FEWER_SEEDS = full ? 40 : 6;

test(`${SEEDS} worlds full of faults keep every promise`, () => {
  runSeeds(SEEDS, (seed) => runWorld(seed));
});

/** Runs worlds that suffer these faults besides others; how often each happened. */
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

test('with damaged and emptied disks in a minority nothing is lost, and the cluster heals by rebuilding', () => {
  const counts = suffer({ damage: 4, wipe: 4, crash: 1, partition: 0.5, 'slow-disk': 1 }, FEWER_SEEDS);
  for (const kind of ['damage', 'wipe', 'rebuilds']) assert.ok((counts.get(kind) ?? 0) > 2, kind);
});

test('members come and go and leadership is handed on while servers crash and the network falls apart', () => {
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

test('servers move while others are down, and all find one another in the end', () => {
  const rates = { move: 8, crash: 2, partition: 2, 'power-loss': 1, reconfigure: 2, 'isolate-leader': 1 };
  const moved = suffer(rates, FEWER_SEEDS).get('servers moved') ?? 0;
  assert.ok(moved >= FEWER_SEEDS, `${moved} have moved`);
});

test('servers move while they run on where they were, and are killed, emptied and cut off meanwhile', () => {
  const rates = {
    move: 6,
    crash: 2,
    partition: 1,
    wipe: 1,
    reconfigure: 1,
    'isolate-leader': 1,
    transfer: 1,
  };
  // Whatever happens in so long a time to one key alone may be too hard to decide.
  const clients = { keysPerModel: 5, thinkMsMax: 20 };
  const more = { servers: 3, hasSecondMachines: true, faultMs: 6_000, ...clients };
  const stopped = suffer(rates, FEWER_SEEDS, more).get('servers moved away') ?? 0;
  assert.ok(stopped >= FEWER_SEEDS / 2, `${stopped} were stopped where they had been`);
});

test('servers are added, to vote or to copy, while others are down, move and are removed', () => {
  const rates = { add: 6, move: 2, crash: 2, partition: 1, reconfigure: 2, wipe: 1, 'isolate-leader': 1 };
  const added = suffer(rates, FEWER_SEEDS, { newcomers: 2 }).get('servers added') ?? 0;
  assert.ok(added >= FEWER_SEEDS, `${added} were added`);
});

/** Runs the world of each seed twice and compares everything that happened. */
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

test('also with every kind of fault and of client at once', () => {
  const rates = Object.fromEntries(faultKinds.map((kind) => [kind, 0.5]));
  const clients = { typedClients: 1, furtherClients: 1, namedClients: 3, etcdClients: 1 };
  runTwice(FEWER_SEEDS, { servers: 5, newcomers: 1, rates, ...clients, crashPointChance: 0.005 });
});

test('other seeds give other worlds', () => {
  const digests = new Set(Array.from({ length: 5 }, (_, i) => runWorld(i + 1).digest));
  assert.equal(digests.size, 5);
});

test('a run in which something goes round in circles fails, instead of going on for ever', () => {
  const scheduler = new Scheduler();
  const again = (): void => void scheduler.schedule(0, again);
  again();
  assert.throws(() => scheduler.runFor(1), /^SimFailure: time stands still/);
});

test('a run that is stopped tells what happened last', () => {
  const { failure, transcript } = runWorld(1, { stepsMax: 500 });
  assert.equal(failure, 'stopped after 500 events');
  assert.ok(transcript.length > 0);
});
