import assert from 'node:assert/strict';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { createPrng } from '../../base/prng.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Entry } from '../../replication/raft/types.ts';
import { encodeProposals } from '../../replication/replica/envelope.ts';
import { decodePage, exportLog } from '../../replication/replica/log-export.ts';
import { encodeCommand, type Command } from '../../state/commands.ts';
import type { Chunks, Storage } from '../storage/storage.ts';
import { Archiver } from './archiver.ts';
import type { Feed } from './cluster-feed.ts';
import { decodeObject } from './object-format.ts';
import { select } from './selection.ts';
import { chainAfter, missingAfter, periodsOf, timelinesIn } from './timelines.ts';

const HOUR_MS = 3_600_000;

async function* chunksOf(bytes: Uint8Array): Chunks {
  yield bytes;
}

/** A cluster's log and a storage, both in memory, with a clock that the test advances. */
class World {
  clusterId = 'a';
  log: Entry[] = [];
  firstIndex = 1;
  version = 0;
  timeMs = Date.UTC(2020, 0);
  reportedMs = 0;
  readonly objects = new Map<string, Buffer>();
  readonly warnings: string[] = [];
  /** Called before and after each effect. */
  mayFail = (): void => undefined;

  readonly storage: Storage = {
    prefix: 'backup/',
    list: () => this.#list(),
    read: (name) => chunksOf(this.objects.get(name)!),
    write: async (name, chunks) => {
      this.mayFail();
      this.objects.set(name, await buffer(chunks));
      this.mayFail();
    },
    remove: async (name) => {
      this.mayFail();
      this.objects.delete(name);
    },
  };

  async *#list() {
    for (const [name, { length }] of this.objects) yield { name, bytes: length, modifiedAtMs: 0 };
  }

  append(command: Command): void {
    const data = encodeProposals([
      { origin: 1, boot: 1, id: this.log.length, command: encodeCommand(command) },
    ]);
    this.log.push({ index: this.log.length + 1, term: 1, type: 'normal', stampMs: this.timeMs, data });
  }

  write(versions = 1): void {
    this.append({ command: 'raise-versions', above: (this.version += versions) });
  }

  #feed(): Feed {
    const { clusterId } = this;
    const end = () => ({ index: this.log.length, term: 1, stampMs: 0, timeMs: this.timeMs });
    return {
      clusterId,
      readLog: async (after) => {
        this.mayFail();
        if (clusterId !== this.clusterId) throw new KvraftError('WRONG_CLUSTER', 'injected');
        const entriesWithin = (from: number, count: number) => this.log.slice(from - 1, from - 1 + count);
        const page = exportLog({ firstIndex: this.firstIndex, termAt: () => 1, entriesWithin }, end(), after);
        if (page instanceof KvraftError) throw page;
        return { ...end(), entries: page.entries, state: { version: this.version, hash: '' } };
      },
      readSnapshot: (store) =>
        store({ ...end(), backup: 1, version: this.version, release: 4 }, chunksOf(Buffer.from('state'))),
      report: async (progress) => {
        this.append({ command: 'note-archive', ...progress });
        this.reportedMs = progress.timeMs || this.reportedMs;
      },
      [Symbol.asyncDispose]: async () => undefined,
    };
  }

  /** Starts an archiver, and returns a function that runs one of its steps after a delay. */
  start(): (delayMs?: number) => Promise<void> {
    const archiver = new Archiver({
      ...{ storage: this.storage, encrypt: null, signal: new AbortController().signal },
      ...{ snapshotEveryMs: HOUR_MS, keepMs: 3 * HOUR_MS },
      connect: async () => this.#feed(),
      reporter: { info: () => undefined, warn: (message) => void this.warnings.push(message) },
    });
    return async (delayMs = 1_000) => {
      this.timeMs += delayMs;
      await archiver.step().catch((error: Error) => assert.equal(error.message, 'injected'));
      await archiver.settled();
    };
  }

  async periods() {
    return (await timelinesIn(this.storage)).flatMap(periodsOf);
  }

  /** Checks that the stored entries of all periods are those of the log. */
  async assertStoredLog(): Promise<void> {
    for (const { timeline, start } of await this.periods())
      for (const { name, after, index } of chainAfter(timeline.segments, start.index)) {
        const { blocks } = await decodeObject(this.storage.read(name), '', name);
        assert.deepEqual([...decodePage(await buffer(blocks), after)], this.log.slice(after, index));
      }
  }
}

test('two archivers keep the whole retention period restorable through restarts and failures', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const prng = createPrng(seed);
    const world = new World();
    const steps = [world.start(), world.start()];
    await steps[0]!();
    const startMs = world.timeMs;
    world.mayFail = () => assert.ok(prng.chance(0.93), 'injected');
    for (let count = 0; count < 80; count++) {
      world.write();
      if (prng.chance(0.1)) steps[prng.below(2)] = world.start();
      await steps[prng.below(2)]!(prng.below(HOUR_MS / 4));
      const [period] = await world.periods();
      assert.equal(missingAfter(period!.timeline, period!.end.index, ''), null, `seed ${seed}`);
      assert.ok(period!.start.timeMs <= Math.max(startMs, world.timeMs - 3 * HOUR_MS), `seed ${seed}`);
      assert.ok(world.reportedMs <= period!.end.timeMs, 'only stored writes are reported');
    }
    world.mayFail = () => undefined;
    for (const step of [...steps, ...steps]) await step();
    assert.deepEqual(
      (await world.periods()).map(({ end }) => end.version),
      [world.version],
    );
    await world.assertStoredLog();
    assert.ok((await world.periods())[0]!.start.timeMs > startMs, 'old objects were removed');
  }
});

test('an idle cluster gets no snapshots and few segments, but a write without a version is stored at once', async () => {
  const world = new World();
  const step = world.start();
  for (let count = 0; count <= 241; count++) await step(30_000);
  const [timeline] = await timelinesIn(world.storage);
  assert.deepEqual(
    [timeline!.snapshots.length, timeline!.segments.length, world.reportedMs],
    [1, 25, world.timeMs],
  );
  world.write(0);
  await step();
  assert.equal(world.objects.size, 27);
});

test('small segments are merged', async () => {
  const world = new World();
  const step = world.start();
  for (let count = 0; count <= 305; count++) {
    world.write();
    await step();
  }
  assert.equal(world.objects.size, 1 + 1 + 5);
  assert.equal((await world.periods())[0]!.end.version, world.version);
  await world.assertStoredLog();
});

test('a compacted log, a log that went back and a removed segment are reported, and start a new snapshot', async () => {
  const accidents: [RegExp, (world: World) => unknown][] = [
    [/gap .* has been compacted/, (world) => (world.firstIndex = world.log.length + 1)],
    [/gap .* does not contain entry/, (world) => (world.log.length = 1)],
    [/\*\.log is missing/, (world) => world.objects.delete([...world.objects.keys()][1]!)],
    [/have been removed/, (world) => world.objects.clear()],
  ];
  for (const [warning, happen] of accidents) {
    const world = new World();
    const step = world.start();
    for (let count = 0; count < 4; count++) await step().then(() => world.write());
    happen(world);
    await step(HOUR_MS / 2);
    assert.match(world.warnings.join(), warning);
    assert.equal((await world.periods()).at(-1)!.start.timeMs, world.timeMs);
  }
});

test('a cluster that has started over neither displaces nor hides the last state of its predecessor', async () => {
  const world = new World();
  const step = world.start();
  const newest = async (fromCluster?: string) =>
    select(await timelinesIn(world.storage), { fromCluster }, '').period.end.clusterId;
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
  world.write(2 ** 40);
  await step(24 * HOUR_MS);
  assert.equal(await newest(), 'b');
  assert.equal(await newest('a'), 'a', 'the restore may have been of a single key');
});

test('a clock that is wrong for a while neither expires objects nor misplaces a time', async () => {
  for (const errorMs of [-1_000 * HOUR_MS, 2 * HOUR_MS]) {
    const world = new World();
    const step = world.start();
    const marks = [];
    for (const delayMs of [0, HOUR_MS / 4, errorMs, 1_000, -errorMs, HOUR_MS / 4, HOUR_MS / 4]) {
      world.write();
      marks.push({ index: world.log.length, timeMs: world.timeMs + delayMs });
      await step(delayMs);
    }
    for (const { index, timeMs } of [marks[1]!, marks[5]!]) {
      const { indexMin, snapshots } = select(
        await timelinesIn(world.storage),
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
  const world = new World();
  const step = world.start();
  for (let count = 0; count < 3; count++) await step(HOUR_MS).then(() => world.write());
  const { size } = world.objects;
  world.storage.write = () => Promise.reject(new Error('injected'));
  await step(10 * HOUR_MS);
  assert.ok(world.objects.size < size);
  assert.equal((await world.periods()).at(-1)!.end.version, 2);
});

test('expired objects are removed from a full storage after the log has been compacted', async (t) => {
  const world = new World();
  t.mock.method(performance, 'now', () => world.timeMs);
  const step = world.start();
  for (let count = 0; count < 3; count++) await step(HOUR_MS).then(() => world.write());
  await step();
  // An entry that is not a write stays in the archiver's buffer.
  world.log.push({ ...world.log.at(-1)!, index: world.log.length + 1, data: encodeProposals([]) });
  await step();
  world.storage.write = () => Promise.reject(new Error('injected'));
  const { size } = world.objects;
  world.write();
  world.firstIndex = world.log.length + 1;
  await step(10 * HOUR_MS);
  assert.ok(world.objects.size < size);
});

test('every flipped bit and every truncation of an object is detected', async () => {
  const world = new World();
  await world.start()();
  const [name, bytes] = [...world.objects][0]!;
  const read = async (content: Buffer) => buffer((await decodeObject(chunksOf(content), '', name)).blocks);
  assert.equal(String(await read(bytes)), 'state');
  for (let at = 0; at < bytes.length; at++)
    for (const content of [
      bytes.subarray(0, at),
      Buffer.from(bytes).fill(bytes[at]! ^ (1 << (at % 8)), at, at + 1),
    ])
      await assert.rejects(read(content), { code: 'STORE_DAMAGED', message: new RegExp(name) });
});
