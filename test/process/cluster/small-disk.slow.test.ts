/** Servers on small disks find their own way out of a lack of space. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect, type Client } from '#dist/client/index.js';
import { kvraft } from '../../support/command.ts';
import { isAccepted } from '../../support/disk-filler.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { cannotMount, SmallDisk } from '../../support/small-disk.ts';

const MIB = 1024 * 1024;
const DISK_MIB = 100;
/** One copy of this many mebibytes fits with ample space, and two do not. */
const DATA_MIB = 56;
const value = randomBytes(MIB);
const skip = cannotMount();

const mountFor = (cluster: ProcessCluster, id: number): SmallDisk =>
  SmallDisk.mount(join(cluster.folder, 'data', `server-${id}`), DISK_MIB);

const clientOf = (cluster: ProcessCluster, ...ids: number[]): Promise<Client> =>
  connect({ servers: ids.map((id) => `127.0.0.1:${cluster.address(id).ClientPort}`) });

const statusText = async (cluster: ProcessCluster): Promise<string> =>
  (await kvraft('status', '--config', cluster.configFile)).stdout;

const checkpointed = (cluster: ProcessCluster, id: number): Promise<boolean> =>
  until('the state is checkpointed', async () => (await cluster.status(id))?.unflushedBytes === 0);

async function putAll(client: Client, prefix: string, count: number, bytes: Buffer = value): Promise<void> {
  for (let at = 0; at < count; at++)
    await until(`there is space for ${prefix}${at}`, () => isAccepted(client.put(`${prefix}${at}`, bytes)));
}

/** Stores the data, and then writes more than the log keeps while a server is down. */
async function leaveBehind(cluster: ProcessCluster, client: Client, id: number): Promise<void> {
  await putAll(client, 'key-', DATA_MIB);
  await cluster.converged();
  await checkpointed(cluster, id);
  await cluster.kill('SIGKILL', id);
  cluster.logs.delete(id);
  await putAll(client, 'key-', 8, randomBytes(MIB));
  await checkpointed(cluster, cluster.running[0] ?? 0);
}

async function assertCaughtUp(cluster: ProcessCluster, id: number, disk: SmallDisk): Promise<void> {
  await until('the snapshot is installed', async () =>
    cluster.logs.get(id)?.includes('installed a snapshot'),
  );
  assert.match(cluster.logs.get(id) ?? '', /deleted the outdated data/);
  assert.equal((await cluster.converged()).keys, DATA_MIB);
  assert.doesNotMatch(readdirSync(disk.folder).join(), /replaced-|repairs/);
}

const settings = { logBytesMax: MIB };

test(
  'a lagging server discards its data for a snapshot, but only while the others have a quorum',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create(3, settings);
    using disk = mountFor(cluster, 2);
    cluster.start(0, 1);
    const leader = await cluster.leader();
    cluster.start(2);
    await using client = await clientOf(cluster, leader);
    await leaveBehind(cluster, client, 2);
    // The leader needs the lagging server for its quorum.
    await cluster.kill('SIGKILL', 1 - leader);
    cluster.start(2);
    await until('status says why the server waits', async () =>
      /server 2 lacks the disk space to catch up, and keeps its outdated data/.test(
        await statusText(cluster),
      ),
    );
    await until('the log says so too', async () =>
      cluster.logs.get(2)?.includes('keeping the outdated data'),
    );
    assert.doesNotMatch(cluster.logs.get(2) ?? '', /cannot repair/, 'the server has no damage');
    assert.equal((await cluster.status(2))?.keys, DATA_MIB);
    cluster.start(1 - leader);
    await assertCaughtUp(cluster, 2, disk);
    await until('the server votes again', async () =>
      cluster.logs.get(leader)?.includes('has joined as a voter'),
    );
  },
);

test(
  'status gives the step that completes a rebuild on a disk that is more than half full',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create(3, settings);
    using disk = mountFor(cluster, 2);
    cluster.start(0, 1);
    const leader = await cluster.leader();
    cluster.start(2);
    await using client = await clientOf(cluster, leader);
    await leaveBehind(cluster, client, 2);
    cluster.startRebuild(2);
    const text = await until('status says why the server cannot catch up', async () => {
      const printed = await statusText(cluster);
      return printed.includes('the files from before its rebuild take the space') && printed;
    });
    assert.match(text, /next: delete the replaced-<n> directories/);
    assert.doesNotMatch(text, /wait until/);
    rmSync(join(disk.folder, 'replaced-1'), { recursive: true });
    const hasJoined = async () => [...cluster.logs.values()].join('').includes('has joined as a voter');
    // After failed snapshots, the leader pauses for up to 15 s before it sends the next.
    await until('the server votes again', hasJoined, 60_000);
    assert.equal((await cluster.converged()).keys, DATA_MIB);
  },
);

test('a lagging server of the primary/backup engine discards its data for a snapshot', { skip }, async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 }, settings);
  using first = mountFor(cluster, 0);
  using second = mountFor(cluster, 1);
  await cluster.launch();
  const backup = (await cluster.monitors.inSync()).backup ?? 0;
  await using client = await clientOf(cluster, 1 - backup);
  await leaveBehind(cluster, client, backup);
  cluster.start(backup);
  await assertCaughtUp(cluster, backup, backup === 0 ? first : second);
  await cluster.monitors.inSync();
  // A server exits with an error if its disk is unmounted first.
  await cluster.kill('SIGKILL', 0, 1);
});

test('a follower whose disk is too full to log the removals rebuilds itself', { skip }, async () => {
  // A snapshot includes the history.
  await using cluster = await ProcessCluster.create(3, { historyBytesMax: 16 * MIB, historyMsMax: 1_000 });
  using disk = mountFor(cluster, 2);
  cluster.start(0, 1);
  const leader = await cluster.leader();
  cluster.start(2);
  await using client = await clientOf(cluster, leader);
  disk.remount('size=48m');
  // The leader keeps its log for a follower that lags by this little.
  for (let at = 0; at < 64; at++) await client.put(`key-${at}`, value);
  await until('the disk is full', async () => (await cluster.status(2))?.refusal !== '');
  disk.fill();
  await client.deletePrefix('key-');
  await client.put('stays', 'v');
  await until('the follower has caught up', async () => (await cluster.status(2))?.keys === 1, 60_000);
  assert.equal((await cluster.converged()).keys, 1);
});

async function startOne(cluster: ProcessCluster): Promise<Client> {
  cluster.startAll();
  await cluster.leader();
  return clientOf(cluster, 0);
}

test('deleting leads out of a disk that another program has filled completely', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1);
  using disk = mountFor(cluster, 0);
  await using client = await startOne(cluster);
  await putAll(client, 'key-', 40);
  await checkpointed(cluster, 0);
  disk.resizeToLeave(8 * MIB);
  disk.fill();
  await until('a removal is accepted', () => isAccepted(client.deletePrefix('key-')));
  await putAll(client, 'new-', 16);
});

test('a checkpoint that cannot fit is abandoned once its data is deleted', { skip }, async () => {
  await using cluster = await ProcessCluster.create(1, { logBytesMax: 64 * MIB });
  using disk = mountFor(cluster, 0);
  disk.remount('size=400m');
  await using client = await startOne(cluster);
  await client.put('stays', 'v');
  await checkpointed(cluster, 0);
  // The store checkpoints after a second without writes, so these keep the values in memory until the disk has shrunk.
  await using other = await clientOf(cluster, 0);
  let isWriting = true;
  const writer = (async () => {
    while (isWriting) await isAccepted(other.put('stays', 'v'));
  })();
  await putAll(client, 'key-', 24);
  disk.resizeToLeave(8 * MIB);
  disk.fill();
  await until('the checkpoint fails', async () =>
    /the disk is full/.test((await cluster.status(0))?.refusal ?? ''),
  );
  await until('a removal is accepted', () => isAccepted(client.deletePrefix('key-')));
  await until('a checkpoint succeeds', async () => (await cluster.status(0))?.refusal === '');
  isWriting = false;
  await writer;
  await putAll(client, 'new-', 4);
  await cluster.kill('SIGKILL', 0);
  cluster.startAll();
  await cluster.leader();
  assert.equal((await cluster.converged()).keys, 5);
});

test(
  'the log and the history of a small disk leave space for writes that add no data',
  { skip },
  async () => {
    await using cluster = await ProcessCluster.create(1);
    using disk = mountFor(cluster, 0);
    await using client = await startOne(cluster);
    for (let written = 0; written < 2 * DISK_MIB; written++) await client.put('key', value);
    assert.ok(disk.freeBytes > 0);
    assert.doesNotMatch(cluster.logs.get(0) ?? '', /low on space|nearly full/);
  },
);
