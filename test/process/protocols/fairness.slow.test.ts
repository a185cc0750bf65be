import assert from 'node:assert/strict';
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Bystander } from '../../support/bystander.ts';
import { byTier, full } from '../../support/full.ts';
import { ProcessCluster, useProductionTimeouts } from '../../support/processes.ts';
import type { TextClient } from '../../support/text-client.ts';

useProductionTimeouts();

const MIB = 1024 * 1024;
const LOAD_MS = byTier(8_000, 20_000, 60_000);
const LONG_KEYS = 20;

/** Latency limits for small requests under any other load. They are looser when other tests share the machine. */
const MEDIAN_MS_MAX = full ? 100 : 500;
const WORST_MS_MAX = full ? 500 : 4_000;
/** Other tests can take the processors from the leader for longer than the default election timeout. */
const TIMINGS = full ? {} : { electionTimeoutMs: 1_500, diskStallMsMax: 20_000 };

type Waits = Awaited<ReturnType<Bystander['end']>>;

function assertServed(t: TestContext, who: string, { count, medianMs, maxMs }: Waits): void {
  t.diagnostic(`${who}: ${count} replies, median ${medianMs} ms, maximum ${maxMs} ms`);
  assert.ok(medianMs < MEDIAN_MS_MAX, `${who}: the median is ${medianMs} ms`);
  assert.ok(maxMs < WORST_MS_MAX, `${who}: the slowest took ${maxMs} ms`);
}

const read = async (client: TextClient): Promise<void> => assert.equal(await client.get('short'), 'v');

test('600 clients that request large values and read slowly do not delay other clients', async (t) => {
  await using cluster = await ProcessCluster.create(3, TIMINGS);
  cluster.startAll();
  const leader = await cluster.leader();
  const follower = (leader + 1) % 3;
  const client = await cluster.client(leader);
  assert.match(await client.set('short', 'v'), /^OK/);
  for (let key = 0; key < LONG_KEYS; key++)
    assert.match(await client.set(`long-${key}`, Buffer.alloc(MIB, 'x')), /^OK/);
  client.close();
  const before = await cluster.converged();

  const port = String(cluster.address(leader).ClientPort);
  const bystanders = await Promise.all(
    [leader, follower].map((id) => Bystander.start(cluster.address(id).ClientPort, read)),
  );
  const load = fork(join(import.meta.dirname, '..', '..', 'support', 'slow-readers.js'), [
    port,
    '600',
    String(LONG_KEYS),
  ]);
  try {
    await once(load, 'message');
    await sleep(LOAD_MS / 4);
    // Connections are accepted in order, so this reply shows that the load has been accepted on a slow machine too.
    const last = await cluster.client(leader);
    await read(last);
    last.close();
    const newcomer = await Bystander.start(Number(port), read);
    await sleep(LOAD_MS);
    const [atLeader, atFollower, later] = await Promise.all(
      [...bystanders, newcomer].map((each) => each.end()),
    );
    const after = await cluster.status(leader);
    t.diagnostic(`the leader holds ${Math.round((after?.rssBytes ?? 0) / MIB)} MiB`);
    assert.deepEqual([after?.term, after?.role], [before.term, 'leader'], 'the leader is unchanged');
    assertServed(t, 'at the leader', atLeader as Waits);
    assertServed(t, 'at a follower', atFollower as Waits);
    assertServed(t, 'a client that connected later', later as Waits);
  } finally {
    load.kill('SIGKILL');
  }
});

test('small writes do not queue behind large ones', async (t) => {
  await using cluster = await ProcessCluster.create(3, { valueBytesMax: 16 * MIB });
  cluster.startAll();
  const leader = await cluster.leader();
  const bystander = await Bystander.start(cluster.address(leader).ClientPort, async (client) => {
    assert.match(await client.set('short', 'v'), /^OK/);
  });
  const value = Buffer.alloc(8 * MIB, 'x');
  const endMs = performance.now() + LOAD_MS;
  const writers = Array.from({ length: 8 }, async (_, writer) => {
    const client = await cluster.client(leader);
    const waitsMs: number[] = [];
    while (performance.now() < endMs) {
      const beganMs = performance.now();
      assert.match(await client.set(`long-${writer}`, value), /^OK/);
      waitsMs.push(performance.now() - beganMs);
    }
    client.close();
    return waitsMs;
  });
  const long = (await Promise.all(writers)).flat();
  const short = await bystander.end();
  // Compare with the large writes, because their duration depends on the machine's disk.
  const meanMs = long.reduce((sum, ms) => sum + ms, 0) / long.length;
  t.diagnostic(`${long.length} large writes, ${Math.round(meanMs)} ms each; ${JSON.stringify(short)}`);
  assert.ok(short.medianMs < meanMs / 16, `a small write took ${short.medianMs} ms`);
});
