import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { RawSocket } from '../../support/raw-socket.ts';
import { TextClient } from '../../support/text-client.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

async function ask(port: number, request: string): Promise<string> {
  const client = await TextClient.connect(port);
  const { line } = await client.send(request);
  client.close();
  return line;
}

/** Sends requests to a memcached port and returns the first `lines` complete reply lines. */
async function memcached(port: number, requests: string, lines: number): Promise<string> {
  using socket = await RawSocket.connect(port);
  await socket.send(requests);
  const isWhole = async (): Promise<boolean> => socket.text.split('\r\n').length > lines;
  await until('memcached answers', isWhole).catch((cause: unknown) => {
    throw new Error(`memcached answered only ${JSON.stringify(socket.text)}`, { cause });
  });
  return socket.text;
}

test('every protocol forwards or redirects on the primary, backup and spare, before and after a failover', async () => {
  const ports = await freePorts(6);
  const [memcachedPorts, redirectPorts] = [ports.slice(0, 3), ports.slice(3)];
  await using cluster = await ProcessCluster.create({ size: 3, monitors: 1 }, {}, (id) => ({
    MemcachedPort: memcachedPorts[id],
    listen: [`redirect:${redirectPorts[id]}`],
  }));
  await cluster.launch();
  const { primary } = await cluster.monitors.inSync();
  assert.ok(primary !== null);
  const others = cluster.ids.filter((id) => id !== primary);

  for (const id of others) {
    const redirect = redirectPorts[id] ?? 0;
    assert.equal(await ask(redirect, 'get k\r\n'), `ERR_REDIRECT 127.0.0.1 ${redirectPorts[primary]}`);
    assert.equal(
      await memcached(
        memcachedPorts[id] ?? 0,
        `set m${id} 7 0 2\r\nhi\r\nget m${id}\r\nincr n 1\r\nmg m${id} v f\r\n`,
        7,
      ),
      `STORED\r\nVALUE m${id} 7 2\r\nhi\r\nEND\r\nNOT_FOUND\r\nVA 2 f7\r\nhi\r\n`,
    );
  }
  assert.match(await ask(redirectPorts[primary] ?? 0, 'set k 0 1\r\nx\r\n'), /^OK \d+$/);

  await using db = await connect({
    servers: cluster.servers.map(({ Hostname: host, ClientPort: port }) => ({ host, port })),
    timeout: 60_000,
  });
  await db.append('log', 'one;');
  assert.equal(Buffer.from((await db.putHash('sum', 'a')).previous).toString(), '');
  await cluster.kill('SIGKILL', primary);
  await db.append('log', 'two;');
  // FNV-1a of "a".
  assert.equal(Buffer.from((await db.putHash('sum', 'b')).previous).toString(), '3826002220');
  assert.equal((await db.get('log'))?.string(), 'one;two;');

  const config = ['--config', cluster.configFile];
  assert.match((await kvraft('put', 'from/shell', 'value', ...config)).stdout, /^OK \d+\n$/);
  assert.equal((await kvraft('get', 'from/shell', ...config)).stdout, 'value');
  const { next, cas } = await until('all remaining servers know the new primary', async () => {
    const rows = await Promise.all(others.map((id) => cluster.status(id)));
    const [leader] = new Set(rows.map((row) => row?.leaderId));
    return leader !== undefined &&
      leader !== null &&
      leader !== primary &&
      rows.every((row) => row?.leaderId === leader)
      ? { next: leader, cas: others.find((id) => id !== leader) ?? 0 }
      : null;
  });
  assert.equal(
    await ask(redirectPorts[cas] ?? 0, 'get k\r\n'),
    `ERR_REDIRECT 127.0.0.1 ${redirectPorts[next]}`,
  );
  assert.equal(
    await memcached(memcachedPorts[cas] ?? 0, `get m${others[0]} m${others[1]}\r\n`, 5),
    others.map((id) => `VALUE m${id} 7 2\r\nhi\r\n`).join('') + 'END\r\n',
  );
});

test('a backup of a primary-backup cluster can be restored on either engine', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'all.kvb');
  await using source = await ProcessCluster.create({ size: 2, monitors: 1 });
  await source.launch();
  const from = ['--config', source.configFile];
  for (const key of ['a', 'b']) await kvraft('put', key, `value of ${key}`, ...from);
  const taken = await kvraft('backup', file, ...from);
  assert.equal(taken.code, 0, taken.stderr);
  assert.match(taken.stderr, /^backed up 2 keys /m);

  await using same = await ProcessCluster.create({ size: 2, monitors: 1 });
  await same.launch();
  await using raft = await ProcessCluster.create(1);
  raft.startAll();
  await raft.leader();
  for (const { configFile } of [same, raft]) {
    const restored = await kvraft('restore', file, '--config', configFile);
    assert.equal(restored.code, 0, restored.stderr);
    assert.equal((await kvraft('get', 'b', '--config', configFile)).stdout, 'value of b');
  }
  // The restored data survives the loss of the primary.
  const { primary } = await same.monitors.inSync();
  await same.kill('SIGKILL', primary ?? 0);
  const after = ['--config', same.configFile];
  assert.equal((await kvraft('get', 'a', ...after)).stdout, 'value of a');
  assert.equal((await kvraft('restore', file, '--prefix', '', ...after)).code, 0);
});
