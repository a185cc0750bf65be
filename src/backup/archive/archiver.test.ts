import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { chunksOf, HOUR_MS, MemoryCluster } from '#test/support/backup-world.js';
import { createPrng } from '../../base/prng.ts';
import { encodeProposals } from '../../replication/replica/log/envelope.ts';
import { decodePage } from '../../replication/replica/log/log-export.ts';
import { readInventory } from '../inventory.ts';
import { decodeObject } from './object-format.ts';
import { select } from './selection.ts';
import { chainAfter, missingAfter } from './timelines.ts';
import { sample } from '#test/support/full.js';

/** Checks that the stored entries of all periods are those of the log. */
async function assertStoredLog({ location, log }: MemoryCluster): Promise<void> {
  for (const { timeline, start } of await location.periods())
    for (const { name, after, index } of chainAfter(timeline.segments, start.index)) {
      const { blocks } = await decodeObject(location.read(name), '', name);
      assert.deepEqual([...decodePage(await buffer(blocks), after)], log.slice(after, index));
    }
}

test('two archivers keep the whole retention period restorable through restarts and failures', async () => {
  for (let seed = 1; seed <= sample(5); seed++) {
    const prng = createPrng(seed);
    const world = new MemoryCluster();
    const steps = [world.start(), world.start()];
    await steps[0]!();
    const startMs = world.location.timeMs;
    world.location.mayFail = () => assert.ok(prng.chance(0.93), 'injected');
    for (let count = 0; count < 80; count++) {
      world.write();
      if (prng.chance(0.1)) steps[prng.below(2)] = world.start();
      await steps[prng.below(2)]!(prng.below(HOUR_MS / 4));
      const [period] = await world.location.periods();
      assert.equal(missingAfter(period!.timeline, period!.end.index, ''), null, `seed ${seed}`);
      assert.ok(
        period!.start.timeMs <= Math.max(startMs, world.location.timeMs - 3 * HOUR_MS),
        `seed ${seed}`,
      );
      assert.ok(world.reportedMs <= period!.end.timeMs, 'only stored writes are reported');
    }
    world.location.mayFail = () => undefined;
    for (const step of [...steps, ...steps]) await step();
    assert.deepEqual(
      (await world.location.periods()).map(({ end }) => end.version),
      [world.version],
    );
    await assertStoredLog(world);
    assert.ok((await world.location.periods())[0]!.start.timeMs > startMs, 'old objects were removed');
  }
});

test('an idle cluster gets no snapshots and few segments, but a write without a version is stored at once', async () => {
  const world = new MemoryCluster();
  const step = world.start();
  for (let count = 0; count <= 241; count++) await step(30_000);
  const [timeline] = (await readInventory(world.location)).timelines;
  assert.deepEqual(
    [timeline!.snapshots.length, timeline!.segments.length, world.reportedMs],
    [1, 25, world.location.timeMs],
  );
  world.write(0);
  await step();
  assert.equal(world.location.names.length, 27);
});

test('small segments are merged', async () => {
  const world = new MemoryCluster();
  const step = world.start();
  for (let count = 0; count <= 305; count++) {
    world.write();
    await step();
  }
  assert.equal(world.location.names.length, 1 + 1 + 5);
  assert.equal((await world.location.periods())[0]!.end.version, world.version);
  await assertStoredLog(world);
});

test('a compacted log, a log that went back and a removed segment are reported, and start a new snapshot', async () => {
  const accidents: [RegExp, (world: MemoryCluster) => unknown][] = [
    [/gap .* has been compacted/, (world) => (world.firstIndex = world.log.length + 1)],
    [/gap .* does not contain entry/, (world) => (world.log.length = 1)],
    [/\*\.log is missing/, (world) => world.location.objects.delete(world.location.names[1]!)],
    [/have been removed/, (world) => world.location.objects.clear()],
  ];
  for (const [warning, happen] of accidents) {
    const world = new MemoryCluster();
    const step = world.start();
    for (let count = 0; count < 4; count++) await step().then(() => world.write());
    happen(world);
    await step(HOUR_MS / 2);
    assert.match(world.warnings.join(), warning);
    assert.equal((await world.location.periods()).at(-1)!.start.timeMs, world.location.timeMs);
  }
});

test('a cluster that has started over neither displaces nor hides the last state of its predecessor', async () => {
  const world = new MemoryCluster();
  const step = world.start();
  const newest = async (fromCluster?: string) =>
    select(await readInventory(world.location), { fromCluster }, '').period.end.clusterId;
  world.write(1_000);
  await step();
  Object.assign(world, { clusterId: 'b', log: [], version: 0 });
  for (let count = 0; count < 3; count++) await step(24 * HOUR_MS);
  assert.equal(await newest(), 'a');
  world.write();
  await step(24 * HOUR_MS);
  await assert.rejects(newest(), /several clusters.*--from-cluster/);
  assert.equal(await newest('a'), 'a');
  // A restore raises the version.
  world.write(2 ** 40 + 1_000);
  await step(24 * HOUR_MS);
  assert.equal(await newest(), 'b');
  assert.equal(await newest('a'), 'a', 'the restore may have been of a single key');
});

test('a clock that is wrong for a while neither expires objects nor misplaces a time', async () => {
  for (const errorMs of [-1_000 * HOUR_MS, 2 * HOUR_MS]) {
    const world = new MemoryCluster();
    const step = world.start();
    const marks = [];
    for (const delayMs of [0, HOUR_MS / 4, errorMs, 1_000, -errorMs, HOUR_MS / 4, HOUR_MS / 4]) {
      world.write();
      marks.push({ index: world.log.length, timeMs: world.location.timeMs + delayMs });
      await step(delayMs);
    }
    for (const { index, timeMs } of [marks[1]!, marks[5]!]) {
      const { indexMin, snapshots } = select(
        await readInventory(world.location),
        { to: { by: 'timeMs', value: timeMs + 1 } },
        '',
      );
      // A progress report can follow the write.
      assert.ok(indexMin === index || indexMin === index + 1);
      assert.ok(snapshots[0]!.index <= indexMin);
    }
  }
});

test('expired objects are removed from a storage that is full', async () => {
  const world = new MemoryCluster();
  const step = world.start();
  for (let count = 0; count < 3; count++) await step(HOUR_MS).then(() => world.write());
  const size = world.location.names.length;
  world.location.write = () => Promise.reject(new Error('injected'));
  await step(10 * HOUR_MS);
  assert.ok(world.location.names.length < size);
  assert.equal((await world.location.periods()).at(-1)!.end.version, 2);
});

test('expired objects are removed from a full storage after the log has been compacted', async (t) => {
  const world = new MemoryCluster();
  t.mock.method(performance, 'now', () => world.location.timeMs);
  const step = world.start();
  for (let count = 0; count < 3; count++) await step(HOUR_MS).then(() => world.write());
  await step();
  // An entry that is not a write stays in the archiver's buffer.
  world.log.push({ ...world.log.at(-1)!, index: world.log.length + 1, data: encodeProposals([]) });
  await step();
  world.location.write = () => Promise.reject(new Error('injected'));
  const size = world.location.names.length;
  world.write();
  world.firstIndex = world.log.length + 1;
  await step(10 * HOUR_MS);
  assert.ok(world.location.names.length < size);
});

test('every flipped bit and every truncation of an object is detected', async () => {
  const world = new MemoryCluster();
  await world.start()();
  const [name = ''] = world.location.names;
  const bytes = world.location.objects.get(name)!;
  const read = async (content: Buffer) => buffer((await decodeObject(chunksOf(content), '', name)).blocks);
  assert.equal(String(await read(bytes)), '[]');
  for (let at = 0; at < bytes.length; at++)
    for (const content of [
      bytes.subarray(0, at),
      Buffer.from(bytes).fill(bytes[at]! ^ (1 << (at % 8)), at, at + 1),
    ])
      await assert.rejects(read(content), { code: 'STORE_DAMAGED', message: new RegExp(name) });
});

test('a longer upload interval stores fewer segments, reports only what is stored, and ends with the last writes', async () => {
  const world = new MemoryCluster();
  const step = world.start({ uploadEveryMs: 10_000 });
  for (let count = 0; count < 45; count++) {
    world.write();
    await step();
    assert.ok(world.reportedMs <= (await world.location.periods())[0]!.end.timeMs);
  }
  const { length } = world.location.names;
  assert.ok(length >= 5 && length <= 7, String(length));
  world.write();
  await step.stop();
  assert.equal((await world.location.periods())[0]!.end.version, world.version);
  const again = world.start({ uploadEveryMs: 10_000 });
  for (let count = 0; count < 3; count++) await again().then(() => count < 2 && world.write());
  world.isDown = true;
  await assert.rejects(again.stop(), /has stopped, and lacks any writes after 2020/);
  assert.equal((await world.location.periods())[0]!.end.version, world.version);
});

test('the cluster learns from when it can be restored, and what cannot be deleted', async () => {
  const world = new MemoryCluster();
  const step = world.start();
  const run = async (hours: number): Promise<void> => {
    for (let count = 0; count < 2 * hours; count++) await step(HOUR_MS / 2).then(() => world.write());
    await step();
  };
  world.location.isLocked = (name) => name === world.location.names[0];
  await run(8);
  assert.deepEqual(world.notes.get('garbage'), { topic: 'garbage', number: 1, text: 'it is locked' });
  assert.equal(world.notes.get('period')?.number, (await world.location.periods())[0]!.start.timeMs);
  assert.match(
    world.notes.get('period')?.text ?? '',
    process.platform === 'linux' ? /^ssh:\/\/\[fd00::20\]\/.*backup\/$/ : /backup$/,
  );
  assert.ok(world.location.names.length < 16);
  world.location.isLocked = () => false;
  await run(1);
  assert.equal(world.notes.get('garbage')?.number, 0);
});
