import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { test } from 'node:test';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RawSocket } from '../../support/raw-socket.ts';

/** Enough keys that a checkpoint opens a file of its own. */
const MANY_KEYS = 1_500;

/** Writes many keys under a prefix, and waits until all of them are acknowledged. */
async function writeMany(raw: RawSocket, prefix: string): Promise<void> {
  const before = raw.text.length;
  const sets = Array.from({ length: MANY_KEYS }, (_, i) => `set ${prefix}${i} 0 1\r\nx\r\n`);
  await raw.send(sets.join(''));
  await until('the writes are acknowledged', async () => {
    return raw.text.slice(before).match(/^OK \d+\r\n/gm)?.length === MANY_KEYS;
  });
}

const allSay = (cluster: ProcessCluster, text: RegExp): Promise<boolean> =>
  until(`all servers log ${String(text)}`, async () =>
    cluster.ids.every((id) => text.test(cluster.logs.get(id) ?? '')),
  );

for (const clientThreads of [0, 1]) {
  const how = clientThreads === 0 ? '' : ', with a client thread';
  test(`idle connections cannot exhaust a server's file descriptors${how}`, () =>
    fillWithSilence(clientThreads));
}

async function fillWithSilence(clientThreads: number): Promise<void> {
  await using cluster = await ProcessCluster.create(3, { clientThreads });
  cluster.openFilesMax = 330;
  cluster.startAll();
  using client = await RawSocket.connect(cluster.address(await cluster.leader()).ClientPort);
  const ports = cluster.servers.flatMap(({ ClientPort, LogPort }) => [ClientPort, LogPort]);
  const silent = await Promise.all(
    ports.flatMap((port) => Array.from({ length: 330 }, () => RawSocket.connect(port))),
  );
  await writeMany(client, 'a');
  await cluster.settled();
  assert.equal(cluster.running.length, 3, 'no server exited');
  await allSay(cluster, /refusing new clients: .* open-file limit of this process is 330/);
  for (const socket of silent) socket[Symbol.dispose]();
  await until('the server accepts clients again', async () => {
    const next = await cluster.client(0);
    const reply = await next.get('a1').catch(() => null);
    next.close();
    return reply === 'x';
  });
}

test(
  'servers that temporarily run out of file descriptors refuse writes with that reason, and recover',
  { skip: spawnSync('prlimit', ['--version']).status !== 0 && 'needs prlimit' },
  async () => {
    await using cluster = await ProcessCluster.create(3);
    cluster.startAll();
    using client = await RawSocket.connect(cluster.address(await cluster.leader()).ClientPort);
    await writeMany(client, 'a');
    await cluster.settled();
    const pids = await Promise.all(cluster.ids.map(async (id) => (await cluster.status(id))?.pid));
    const limit = (files: string): void => {
      for (const pid of pids) execFileSync('prlimit', ['--pid', String(pid), `--nofile=${files}:`]);
    };
    limit('10');
    await writeMany(client, 'b');
    await allSay(cluster, /rejecting writes, and reads once this server falls behind: .*EMFILE/);
    limit('1000');
    await allSay(cluster, /accepting writes again/);
    await writeMany(client, 'c');
    assert.equal((await cluster.settled()).keys, 3 * MANY_KEYS);
    assert.equal(cluster.running.length, 3, 'no server exited');
  },
);
