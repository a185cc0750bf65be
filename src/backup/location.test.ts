/** Several clusters in one location. `KVRAFT_TEST_SEED` repeats one run of the model. */
import assert from 'node:assert/strict';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import { test } from 'node:test';
import {
  chunksOf,
  HOUR_MS,
  MemoryCluster,
  MemoryLocation,
  type RunningArchiver,
} from '#test/support/backup-world.js';
import { byTier, largeCase, sample } from '#test/support/full.js';
import { createPrng, type Prng } from '../base/prng.ts';
import { Archive } from './archive/archive.ts';
import { endOf, planFor, select, type PointSelection } from './archive/selection.ts';
import { objectName, parseName } from './archive/timelines.ts';
import { collect } from './collector.ts';
import { readInventory } from './inventory.ts';
import { LocationWriter } from './location-writer.ts';

const { signal } = new AbortController();
const DAY_MS = 24 * HOUR_MS;

interface Running {
  readonly cluster: MemoryCluster;
  readonly keepMs: number;
  archiver: RunningArchiver | null;
}

class Model {
  readonly location = new MemoryLocation();
  readonly all = new Map<string, MemoryCluster>();
  /** Production and staging. */
  readonly running: Running[] = [];
  readonly seen = new Set<string>();
  /** The last time up to which a stopped archiver or a report has promised each cluster's writes. */
  readonly #promisedMs = new Map<string, number>();
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.#found(0).write();
  }

  #found(slot: number): MemoryCluster {
    const cluster = new MemoryCluster(this.location, `c${this.all.size}x`);
    this.all.set(cluster.clusterId, cluster);
    cluster.append({ command: 'expire' });
    this.running[slot] = { cluster, keepMs: slot === 0 ? 3 * DAY_MS : HOUR_MS, archiver: null };
    return cluster;
  }

  get #highestVersion(): number {
    return Math.max(...Array.from(this.all.values(), ({ version }) => version));
  }

  async step(): Promise<void> {
    const prng = this.#prng;
    this.location.timeMs += prng.chance(0.05) ? 2 * DAY_MS : 1 + prng.below(HOUR_MS);
    const slot = prng.below(2);
    const own = this.running[slot];
    const roll = prng.float();
    if (roll < 0.06 || (own === undefined && roll < 0.3)) return this.#restoreInto(slot);
    if (own === undefined) return roll < 0.33 ? this.#found(slot).write() : undefined;
    const { cluster, keepMs, archiver } = own;
    if (roll < 0.09) {
      const data = cluster.dataAt(this.location.timeMs - prng.below(HOUR_MS));
      return this.#found(slot).inherit(cluster.clusterId, data, this.#highestVersion);
    }
    if (prng.chance(0.8)) cluster.write();
    this.location.timeMs++;
    if (roll < 0.12) cluster.firstIndex = cluster.log.length + 1;
    else if (roll < 0.16) own.archiver = null;
    else if (roll < 0.2) {
      const bits = prng.below(3);
      this.location.isLocked = (name) => bits > 0 && name.charCodeAt(name.length - 14) % bits === 0;
    } else if (roll < 0.28 && archiver !== null) {
      own.archiver = null;
      const isComplete = await archiver.stop().then(
        () => true,
        (error: Error) => assert.match(error.message, /has stopped/),
      );
      if (isComplete) this.#promisedMs.set(cluster.clusterId, this.location.timeMs);
      this.seen.add(isComplete ? 'complete stop' : 'failed stop');
    } else {
      this.location.mayFail = () => assert.ok(prng.chance(0.97), 'injected');
      await (own.archiver ??= cluster.start({ keepMs }))(0);
      this.location.mayFail = () => undefined;
    }
  }

  async #restoreInto(slot: number): Promise<void> {
    const fromCluster = this.#prng.chance(0.5) ? this.running[0]?.cluster.clusterId : undefined;
    const restored = await this.restore({ fromCluster });
    if (restored !== null) this.#found(slot).inherit(restored.clusterId, restored.data, this.#highestVersion);
  }

  /** Returns null for a refusal. */
  async restore(selection: PointSelection): Promise<{ clusterId: string; data: string[] } | null> {
    const inventory = await readInventory(this.location);
    let plan;
    try {
      plan = select(inventory, selection, '');
    } catch (error) {
      const cause = /several clusters|does not cover|no continuous backup|never completed/.exec(
        String(error),
      );
      this.seen.add(cause?.[0] ?? assert.fail(error as Error));
      return null;
    }
    const { clusterId } = plan.period.timeline;
    const atMs = selection.to?.value ?? plan.period.end.timeMs;
    const data = await this.location.replay(plan);
    assert.deepEqual(data, this.all.get(clusterId)?.dataAt(atMs));
    assert.equal(clusterId, selection.fromCluster ?? clusterId);
    if (selection.fromCluster !== undefined) return { clusterId, data };
    // No other cluster that existed then may have stored anything since this one got its data.
    const sinceMs = this.all.get(clusterId)?.origin?.sinceMs ?? -Infinity;
    for (const { clusterId: other, end } of inventory.timelines)
      if (
        other !== clusterId &&
        (selection.to === undefined || (this.all.get(other)?.origin?.sinceMs ?? Infinity) <= atMs)
      )
        assert.ok(end.timeMs <= sinceMs, `${clusterId} was chosen although ${other} ran beside it`);
    this.seen.add(inventory.lineage.clusters.length > 1 ? 'successor' : 'only cluster');
    return { clusterId, data };
  }

  async check(): Promise<void> {
    const { location } = this;
    const archive = await Archive.open(location, null, signal);
    assert.deepEqual(archive.holes, []);
    for (const period of archive.periods) {
      const data = await location.replay(planFor(period, endOf(period)));
      assert.deepEqual(data, this.all.get(period.timeline.clusterId)?.dataAt(period.end.timeMs));
    }
    for (const cluster of this.all.values()) {
      const promisedMs = Math.max(cluster.reportedMs, this.#promisedMs.get(cluster.clusterId) ?? 0);
      const endMs = archive.periodsOf(cluster.clusterId).at(-1)?.end.timeMs ?? -Infinity;
      if (promisedMs > 0)
        assert.ok(endMs > 0 && cluster.dataAt(endMs).length >= cluster.dataAt(promisedMs).length);
    }
    await this.restore({});
    await this.restore({ to: { by: 'timeMs', value: location.timeMs - this.#prng.below(2 * DAY_MS) } });
  }

  /** What production can restore of its own retention period. */
  async productionSnapshots(): Promise<string[]> {
    const { cluster, keepMs } = this.running[0] as Running;
    const { timelines } = await readInventory(this.location);
    return timelines
      .flatMap(({ snapshots }) => snapshots)
      .filter(
        ({ clusterId, timeMs }) => clusterId === cluster.clusterId && timeMs > this.location.timeMs - keepMs,
      )
      .map(({ name }) => name);
  }
}

test('every restore gives the requested state or names a cause, whatever two clusters do in one location', async (t) => {
  const given = process.env['KVRAFT_TEST_SEED'];
  const seeds =
    given === undefined
      ? Array.from({ length: byTier(sample(5), 40, 300) }, (_, at) => at + 1)
      : [Number(given)];
  const seen = new Set<string>();
  for (const seed of seeds) {
    const model = new Model(createPrng(seed));
    const names = createPrng(seed);
    t.mock.method(performance, 'now', () => model.location.timeMs);
    t.mock.method(crypto, 'randomBytes', (size: number) => Buffer.alloc(size).map(() => names.below(256)));
    t.mock.method(crypto, 'randomInt', (count: number) => names.below(count));
    syncBuiltinESMExports();
    try {
      for (let count = 0; count < 120; count++) {
        const [production, before] = [model.running[0], await model.productionSnapshots()];
        await model.step();
        const lost = before.filter((name) => !model.location.objects.has(name));
        const oldestMs = model.location.timeMs - 3 * DAY_MS;
        if (production === model.running[0])
          for (const name of lost)
            assert.ok((parseName(name)?.timeMs ?? 0) <= oldestMs, `${name} was deleted`);
        if (count % 4 === 3) await model.check();
      }
    } catch (cause) {
      throw new Error(`seed ${seed}`, { cause });
    } finally {
      t.mock.restoreAll();
      syncBuiltinESMExports();
    }
    for (const outcome of model.seen) seen.add(outcome);
  }
  if (given === undefined)
    for (const outcome of ['several clusters', 'successor', 'complete stop', 'does not cover'])
      assert.ok(seen.has(outcome), outcome);
});

test("a selection among a cluster's own ids ignores the others that cover the point", async () => {
  const location = new MemoryLocation();
  const other = new MemoryCluster(location, 'a');
  const step = other.start();
  for (let count = 0; count < 3; count++) await step(HOUR_MS).then(() => other.write());
  await step();
  const inventory = await readInventory(location);
  const { end } = select(inventory, {}, '').period;
  for (const by of ['version', 'timeMs'] as const) {
    const chosen = (selection: PointSelection): string =>
      select(inventory, { to: { by, value: end[by] }, ...selection }, '').period.timeline.clusterId;
    assert.throws(
      () => chosen({ ownClusters: ['b'] }),
      /no continuous backup of this cluster.*--from-cluster/,
    );
    assert.equal(chosen({ ownClusters: ['b', 'a'] }), 'a');
    assert.equal(chosen({ ownClusters: ['b'], fromCluster: 'a' }), 'a');
  }
});

test('a cluster frees the expired objects of its ancestor only after that has been silent for eight days', async () => {
  const location = new MemoryLocation();
  const [old, restored] = [new MemoryCluster(location, 'a'), new MemoryCluster(location, 'b')];
  const step = old.start({ keepMs: 30 * DAY_MS });
  for (let count = 0; count < 5; count++) await step(HOUR_MS).then(() => old.write());
  await step();
  const ofOld = (): number => location.names.filter((name) => name.startsWith('kvraft-a-')).length;
  const before = ofOld();
  restored.inherit('a', [], old.version);
  const next = restored.start();
  await next(8 * DAY_MS - HOUR_MS);
  assert.equal(ofOld(), before);
  await next(2 * HOUR_MS);
  assert.ok(ofOld() <= 2);
  assert.equal(
    select(await readInventory(location), { fromCluster: 'a' }, '').period.end.version,
    old.version,
  );
});

test(
  'a pass stays short while nothing can be deleted, and frees everything once it can',
  largeCase,
  async () => {
    const location = new MemoryLocation();
    const id = { clusterId: 'a', timeline: '00000000' };
    const COUNT = 40_000;
    for (let index = 1; index <= COUNT; index++) {
      const mark = { index, term: 1, version: index, timeMs: index * 1_000 };
      location.objects.set(objectName(id, mark, index - 1, false), Buffer.of());
      if (index % 1_000 === 0) location.objects.set(objectName(id, mark, null, false), Buffer.of());
    }
    const pass = async () => {
      Object.assign(location.counts, { listed: 0, removals: 0 });
      const retention = { cutoffMs: (COUNT - 500) * 1_000 };
      return (await collect(location, { clusterId: 'a', retention, nowMs: COUNT * 1_000, signal })).leftovers;
    };
    location.isLocked = () => true;
    assert.ok((await pass()).objects > COUNT - 2_000);
    assert.equal((await pass()).cause, 'it is locked');
    assert.ok(
      location.counts.listed < 12_000 && location.counts.removals <= 100,
      JSON.stringify(location.counts),
    );
    const periods = async () => (await location.periods()).map(({ start, end }) => [start.index, end.index]);
    assert.deepEqual(await periods(), [[COUNT - 1_000, COUNT]]);
    location.isLocked = () => false;
    assert.equal((await pass()).objects, 0);
    assert.deepEqual([location.objects.size, await periods()], [1_002, [[COUNT - 1_000, COUNT]]]);
  },
);

test('single backups belong to their clusters, and stay encrypted', async () => {
  const location = new MemoryLocation();
  const add = (clusterId: string, takenAtMs: number, isEncrypted = false, allowsPlaintext = false) =>
    new LocationWriter(location, { encrypt: isEncrypted ? (chunks) => chunks : null, allowsPlaintext }).add(
      chunksOf(Buffer.from(clusterId)),
      { clusterId, ancestors: [], sinceMs: takenAtMs },
      { takenAtMs, timeMs: takenAtMs, version: 1, isEmpty: false },
    );
  const names = await Promise.all([add('a', 1_000), add('b', 1_000)]);
  names.push(await add('a', 55_000), await add('b', 56_000, true));
  assert.equal(new Set(names).size, 4);
  await collect(location, {
    clusterId: 'b',
    retention: { keep: 1, keepDays: 0, newestMs: 56_000 },
    nowMs: 99 * DAY_MS,
    signal,
  });
  assert.deepEqual(location.names.toSorted(), names.toSpliced(1, 1).sort());
  for (const clusterId of ['b', 'new'])
    await assert.rejects(add(clusterId, 57_000), /are encrypted.*--unencrypted/);
  await add('a', 57_000);
  await add('b', 58_000, false, true);
  await add('b', 59_000);
  assert.equal((await readInventory(location)).lineage.heads().length, 2);
});
