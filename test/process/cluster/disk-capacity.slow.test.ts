/** How much data a disk holds, and that deleting a third of it makes space again. The soak tier covers more sizes of disks and values. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { DiskFiller, nameOf, strings } from '../../support/disk-filler.ts';
import { soak } from '../../support/full.ts';
import { redisClient } from '../../support/redis-data.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster } from '../../support/processes.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const MIB = 1024 * 1024;
const skip = cannotMount();

const KEYS = { random: nameOf, ascending: (item: number): string => `${item}`.padStart(16, '0') };

/** The size of the disk in MiB, that of the values, and the share of the disk that they must reach. */
const CASES = [
  [300, 900, 0.35],
  [300, 100, 0.2],
  [300, 10_000, 0.6],
  [2_048, 900, 0.55],
  [2_048, 100, 0.25],
  [2_048, 10_000, 0.8],
] as const;

for (const [diskMib, valueBytes, share] of soak ? CASES : CASES.slice(0, 1)) {
  for (const [order, keyOf] of Object.entries(KEYS)) {
    const name = `values of ${valueBytes} bytes with ${order} keys fill ${Math.round(100 * share)}% of ${diskMib} MiB`;
    test(name, { skip }, async (t) => {
      const [RedisPort = 0] = await freePorts(1);
      await using cluster = await ProcessCluster.create(1, {}, () => ({ RedisPort }));
      using disk = SmallDisk.mount(join(cluster.folder, 'data', 'server-0'), diskMib);
      cluster.startAll();
      await cluster.leader();
      await using client = await connect({ servers: [`127.0.0.1:${cluster.address(0).ClientPort}`] });
      const clients = { client, redis: redisClient(t, RedisPort) };
      const [filler, type] = [new DiskFiller(), strings(valueBytes, keyOf)];
      await filler.fillTo(clients, type, share * diskMib * MIB);
      await filler.fillUp(clients, type, async () => (await cluster.status(0))?.unflushedBytes === 0);
      t.diagnostic(`full at ${((100 * filler.bytes) / (diskMib * MIB)).toFixed(1)}%`);
      if (diskMib < 1_024) {
        await filler.remove(clients, 0.35);
        await filler.fillTo(clients, type, filler.bytes + 0.05 * diskMib * MIB);
      }
      assert.ok(disk.freeBytes > 0);
      assert.doesNotMatch(cluster.logs.get(0) ?? '', /rejecting writes/, 'the disk was never full');
    });
  }
}
