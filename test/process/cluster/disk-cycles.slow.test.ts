/** Small disks fill up again and again, and the cluster needs no operator to continue. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { DATA_TYPES, DiskFiller, type Clients, type DataType } from '../../support/disk-filler.ts';
import { byTier } from '../../support/full.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { redisClient } from '../../support/redis-data.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const MIB = 1024 * 1024;
const DISK_MIB = 64;
/** The space that a type of data takes depends only on the store, so one server tries all types. */
const SINGLE_ROUNDS = byTier(3, DATA_TYPES.length, DATA_TYPES.length);
/** A cluster loses its leader and a follower in turn. */
const CLUSTER_ROUNDS = byTier(2, 2, 20);
/** Deleting half of the data must make space for at least this much of any other type. */
const ADDED_BYTES_MIN = 4 * MIB;
/** This is more than the free space of a disk that is short. */
const BURST_MIB = 24;
const RETURN_MS_MAX = 120_000;
const WORK_MS_MAX = 600_000;

const mountFor = (cluster: ProcessCluster, id: number, mebibytes = DISK_MIB): SmallDisk =>
  SmallDisk.mount(join(cluster.folder, 'data', `server-${id}`), mebibytes);

/** The type that fills the disk in a round, and the one that is added after the deletion. */
const typesOf = (round: number): [DataType, DataType] =>
  [0, 1].map((ahead) => DATA_TYPES[(round + ahead) % DATA_TYPES.length]) as [DataType, DataType];

type Statuses = readonly (ServerStatus | null)[];

/** Whether the cluster can lose a server. A follower that has filled its disk before the others may be rebuilding itself. */
const isWhole = (rows: Statuses): boolean =>
  rows.every(
    (row) =>
      row?.voters.length === rows.length &&
      row.learners.length === 0 &&
      row.leaderId !== null &&
      row.integrity?.lacksSpaceToCatchUp !== true &&
      row.lastApplied === row.commitIndex &&
      row.lastApplied === rows[0]?.lastApplied,
  );

const isSettled = (rows: Statuses): boolean =>
  isWhole(rows) && rows.every((row) => row !== null && row.unflushedBytes < MIB);

/**
 * Whether a restarted server has caught up, and can store what it has applied. One that catches up from the log can apply
 * all of it in memory while the log fills its disk. It then refuses clients until it has rebuilt itself.
 */
function isBack(rows: Statuses, id: number): boolean {
  const server = rows.find((row) => row?.id === id);
  return (
    isWhole(rows) &&
    server?.refusal === '' &&
    (server.diskSpace !== 'nearly-full' || server.unflushedBytes === 0)
  );
}

test(
  'each type of data fills a disk, the server is killed, and half of the data is deleted',
  { skip: cannotMount() },
  async (t) => {
    const [RedisPort = 0] = await freePorts(1);
    await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
    using disk = mountFor(cluster, 0);
    cluster.startAll();
    await cluster.leader();
    await using client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
    const clients = { client, redis: redisClient(t, RedisPort) };
    const filler = new DiskFiller();

    for (let round = 0; round < SINGLE_ROUNDS; round++) {
      const [type, next] = typesOf(round);
      await filler.fillUp(clients, type, async () => isSettled([await cluster.status(0)]));
      t.diagnostic(`${type.name} filled the disk at ${Math.round(filler.bytes / MIB)} MiB of values`);
      await cluster.kill('SIGKILL', 0);
      cluster.start(0);
      await until('the server is back', async () => isBack([await cluster.status(0)], 0), RETURN_MS_MAX);
      await filler.remove(clients, 1 / 2);
      await filler.fillTo(clients, next, filler.bytes + ADDED_BYTES_MIN);
      await filler.check(clients);
    }
    await until('the disk is not full', async () => disk.freeBytes > 0);
  },
);

test(
  'three disks are filled, a server is killed, and half of the data is deleted',
  { skip: cannotMount() },
  async (t) => {
    const ports = await freePorts(3);
    await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id] }));
    using first = mountFor(cluster, 0);
    using second = mountFor(cluster, 1);
    using third = mountFor(cluster, 2);
    cluster.startAll();
    await cluster.leader();
    const servers = cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`);
    await using client = await connect({ servers });
    const connections = ports.map((port) => redisClient(t, port));
    const through = (id: number): Clients => ({ client, redis: connections[id % 3] as Clients['redis'] });
    const statuses = () => Promise.all(cluster.ids.map((id) => cluster.status(id)));
    const filler = new DiskFiller();

    for (let round = 0; round < CLUSTER_ROUNDS; round++) {
      const [type, next] = typesOf(round);
      const leader = await cluster.leader();
      const victim = round % 2 === 0 ? leader : (leader + 1) % 3;
      const clients = through(victim + 1);
      await filler.fillUp(clients, type, async () => isSettled(await statuses()));
      const fullMib = Math.round(filler.bytes / MIB);
      await cluster.kill('SIGKILL', victim);
      await cluster.leader();
      await filler.remove(clients, 1 / 2);
      await filler.fillTo(clients, next, filler.bytes + ADDED_BYTES_MIN);
      cluster.start(victim);
      await until(`server ${victim} is back`, async () => isBack(await statuses(), victim), RETURN_MS_MAX);
      await cluster.converged(RETURN_MS_MAX);
      await filler.check(through(victim));
      t.diagnostic(`round ${round + 1}: ${type.name} filled the disks at ${fullMib} MiB of values`);
    }
    await until('no disk is full', async () =>
      [first, second, third].every(({ freeBytes }) => freeBytes > 0),
    );
  },
);

for (const role of ['follower', 'leader'])
  test(
    `a ${role} that removes data slowly does not let the log fill its disk`,
    { skip: cannotMount() },
    async (t) => {
      const ports = await freePorts(3);
      await using cluster = await ProcessCluster.create(3, {}, (id) => ({ RedisPort: ports[id] }));
      using first = mountFor(cluster, 0, 4 * DISK_MIB);
      using second = mountFor(cluster, 1, 4 * DISK_MIB);
      using third = mountFor(cluster, 2, 4 * DISK_MIB);
      cluster.startAll();
      await cluster.converged();
      const leader = await cluster.leader();
      const [follower, absent] = [(leader + 1) % 3, (leader + 2) % 3];
      const [slow, fast] = role === 'leader' ? [leader, follower] : [follower, leader];
      const disk = [first, second, third][slow] as SmallDisk;
      disk.remount(`size=${DISK_MIB}m`);
      await cluster.kill('SIGKILL', absent);
      await using client = await connect({ servers: [`127.0.0.1:${cluster.address(fast).ClientPort}`] });
      const clients = { client, redis: redisClient(t, ports[fast] ?? 0) };
      const filler = new DiskFiller();
      const hash = DATA_TYPES.find(({ name }) => name === 'a hash') as DataType;
      const isCheckpointed = async () => ((await cluster.status(slow))?.unflushedBytes ?? MIB) < MIB;
      // In the first round, a leader can still free the log that it has kept for the absent server.
      const work = async (): Promise<void> => {
        for (let round = 0; round < 2; round++) {
          await filler.fillUp(clients, hash, isCheckpointed);
          await filler.remove(clients, 1 / 2);
          // Refused writes pass through the log too, behind the removals that the slow server has yet to apply.
          for (let added = 0; added < BURST_MIB; added++) await filler.add(clients, hash);
        }
      };
      const refusals = new Set<string>();
      let isDone = false;
      const working = work().finally(() => (isDone = true));
      working.catch(() => undefined);
      await until(
        'the writes have ended, or the disk is full',
        async () => refusals.add((await cluster.status(slow))?.refusal ?? '').size > 1 || isDone,
        WORK_MS_MAX,
      );
      assert.deepEqual([...refusals], [''], `${disk.freeBytes} bytes are free`);
      await working;
      await filler.check({ client, redis: redisClient(t, ports[slow] ?? 0) });
    },
  );
