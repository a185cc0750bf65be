/** Another program takes every block of the disk that becomes free. */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { nodeClock } from '#dist/base/node-clock.js';
import { createPrng } from '#dist/base/prng.js';
import { connect } from '#dist/client/index.js';
import { openLmdbStore } from '#dist/storage/store/lmdb-backend.js';
import { ValueStorage } from '#dist/state/values/value-storage.js';
import { DATA_TYPES, DiskFiller, strings, type Clients } from '../../support/disk-filler.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { newestRelease, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const MIB = 1024 * 1024;
const DISK_MIB = 256;
const DATA_BYTES = 24 * MIB;
/** Scattered removals of this share rewrite more pages of a set than the spare files hold. */
const REMOVED_SHARE = 1 / 32;
/** Each small value under a random key can split a page. Twice as many would split more than a state of this size holds. */
const PENDING_BYTES = MIB / 2;

const skip = cannotMount();

async function connectTo(cluster: ProcessCluster, redisPort: number): Promise<Clients & AsyncDisposable> {
  await cluster.leader();
  const client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
  const redis = new Redis(redisPort);
  return {
    client,
    redis,
    async [Symbol.asyncDispose]() {
      redis.disconnect();
      await client.close();
    },
  };
}

const checkpointed = (cluster: ProcessCluster): Promise<unknown> =>
  until('all changes are checkpointed', async () => (await cluster.status(0))?.unflushedBytes === 0, 60_000);

const sparesOn = ({ folder }: SmallDisk): string[] =>
  readdirSync(join(folder, 'state', 'state-1', 'files')).filter((name) => name.includes('spare'));

/** A server holds the space in the background, and creates the spare files last. */
async function holdsSpace(cluster: ProcessCluster, disk: SmallDisk): Promise<void> {
  await checkpointed(cluster);
  await until('the spare files exist', async () => sparesOn(disk).length >= 3);
}

for (const type of DATA_TYPES) {
  test(`removals work on a disk that is kept full, and lead out of it: ${type.name}`, { skip }, async () => {
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, { requestTimeoutMs: 30_000 }, () => ({ RedisPort }));
    using disk = SmallDisk.mount(join(cluster.folder, 'data', 'server-0'), DISK_MIB);
    const filler = new DiskFiller();
    cluster.startAll();
    {
      await using clients = await connectTo(cluster, RedisPort);
      await filler.fillTo(clients, type, DATA_BYTES);
      await holdsSpace(cluster, disk);
      // The disk fills while these writes wait for their checkpoint.
      await filler.add(clients, type, PENDING_BYTES);
      disk.resizeToLeave(32 * MIB);
      disk.keepFull();
      await filler.remove(clients, REMOVED_SHARE);
      await checkpointed(cluster);
      await filler.remove(clients, REMOVED_SHARE);
    }
    await cluster.kill('SIGKILL', 0);
    cluster.startAll();
    await using clients = await connectTo(cluster, RedisPort);
    await filler.remove(clients, REMOVED_SHARE);
    await checkpointed(cluster);
    await filler.check(clients);

    disk.stopFilling();
    if (type.name === 'plain keys') await filler.remove(clients, 1);
    else await clients.redis.flushall();
    const next = new DiskFiller();
    await next.fillTo(clients, type, 1);
    await next.check(clients);
  });
}

test(
  'the previous release opens a directory whose spare files are in use',
  { skip: skip || whyNotBuildable(newestRelease.commit) },
  async () => {
    const released = await releasedBuild(newestRelease.commit);
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, { requestTimeoutMs: 30_000 }, () => ({ RedisPort }));
    using disk = SmallDisk.mount(join(cluster.folder, 'data', 'server-0'), DISK_MIB);
    const filler = new DiskFiller();
    cluster.builds.set(0, released);
    cluster.startAll();
    {
      await using clients = await connectTo(cluster, RedisPort);
      await filler.fillTo(clients, strings(10_000), DATA_BYTES);
    }
    await cluster.kill('SIGTERM', 0);
    cluster.builds.delete(0);
    cluster.startAll();
    {
      await using clients = await connectTo(cluster, RedisPort);
      await holdsSpace(cluster, disk);
      const spares = sparesOn(disk);
      disk.resizeToLeave(32 * MIB);
      disk.keepFull();
      await filler.remove(clients, 1 / 4);
      await until(
        'a spare file has been taken',
        async () => !spares.every((name) => sparesOn(disk).includes(name)),
      );
    }
    await cluster.kill('SIGKILL', 0);
    disk.free();
    disk.remount(`size=${DISK_MIB}m`);
    cluster.builds.set(0, released);
    cluster.startAll();
    await using clients = await connectTo(cluster, RedisPort);
    await filler.fillTo(clients, strings(10_000), DATA_BYTES);
    await filler.check(clients);
    assert.deepEqual(sparesOn(disk), []);
  },
);

test('values that did not fit into their file move to a spare one', { skip }, async () => {
  using disk = SmallDisk.mount(mkdtempSync(join(tmpdir(), 'kvraft-spares-')), DISK_MIB);
  const open = () => {
    const store = openLmdbStore(disk.folder, { clock: nodeClock, prng: createPrng(1) });
    const values = new ValueStorage(store, {
      recentValueBytesMax: 0,
      separatedBytesMin: 1_024,
      valueFileBytesMin: 2 * MIB,
    });
    values.load();
    store.beforeFreeze = () => {
      values.separate(Infinity, 0);
      values.save();
      return true;
    };
    const close = promisify((done: (error: Error | null) => void) => store.close(done));
    return { store, values, close, checkpoint: promisify(store.whenDurable.bind(store)) };
  };
  const valueOf = (item: number): Buffer => Buffer.alloc(100_000, item);
  const { store, values, close, checkpoint } = open();
  for (let item = 0; item < 90; item++) values.put(`k${item}`, valueOf(item));
  await checkpoint();
  await until('the spare files exist', async () => {
    store.holdSpace();
    return store.files.spareSizes?.length === 4;
  });
  disk.keepFull();
  // The store has not measured the disk again, so this goes to the end of the newest file.
  values.putCold('k90', valueOf(90));
  const saved = checkpoint();
  await until('the checkpoint fails', async () => store.checkpointError !== null);
  store.whenDurable(() => undefined);
  await until('the next one fits', async () => store.checkpointError === null);
  await saved;
  await close();

  const reopened = open();
  reopened.values.check();
  for (let item = 0; item <= 90; item++)
    assert.ok(valueOf(item).equals(reopened.values.get(`k${item}`) ?? Buffer.of()));
  await reopened.close();
});
