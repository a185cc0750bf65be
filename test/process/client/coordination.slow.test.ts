import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, KvraftError, type Client } from '#dist/client/index.js';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';

useProductionTimeouts();

/** Longer than any failover. */
const TTL_MS = 30_000;
const TIMEOUT_MS = 60_000;
/** On a busy machine, a client correctly loses its lease if a renewal takes 60% of this. */
const LEASE_MS = 4_000;

const open = (cluster: ProcessCluster): Promise<Client> =>
  connect({
    servers: cluster.servers.map(({ Hostname, ClientPort }) => ({ host: Hostname, port: ClientPort })),
    timeout: TIMEOUT_MS,
    connectTimeout: TIMEOUT_MS,
  });

const aborted = (signal: AbortSignal): Promise<unknown> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve(signal.reason);
    else signal.addEventListener('abort', () => resolve(signal.reason), { once: true });
  });

test('locks, elections and leases work on a real cluster across leader failures', async (t) => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await using one = await open(cluster);
  await using two = await open(cluster);

  await t.test(
    'a lock has one holder at a time, with increasing tokens, and a released token is fenced',
    async () => {
      const inside: string[] = [];
      const tokens: number[] = [];
      const enter = (client: Client, name: string): Promise<string> =>
        client.lock('locks/a', { ttl: TTL_MS }, async ({ fence, fencingToken, signal, isHeld }) => {
          assert(isHeld && !signal.aborted);
          assert.deepEqual(fence, { lock: 'locks/a', token: fencingToken });
          inside.push(`${name} enters`);
          tokens.push(fencingToken);
          await client.put('guarded', name, { fence });
          inside.push(`${name} leaves`);
          return name;
        });
      const names = await Promise.all([enter(one, 'a'), enter(two, 'b'), enter(one, 'c')]);
      assert.deepEqual(names, ['a', 'b', 'c']);
      for (let i = 0; i < inside.length; i += 2) {
        assert.equal(inside[i]?.replace('enters', 'leaves'), inside[i + 1], 'holders never overlap');
      }
      assert.deepEqual(
        tokens,
        tokens.toSorted((a, b) => a - b),
      );
      assert.equal(await one.get('locks/a'), null, 'the lock is free');
      const fence = { lock: 'locks/a', token: tokens.at(-1) ?? 0 };
      await assert.rejects(one.put('guarded', 'late', { fence }), { code: 'FENCED', outcome: 'not-applied' });
    },
  );

  await t.test('a lock stays held when the leader is killed', async () => {
    await one.lock('locks/a', { ttl: TTL_MS }, async ({ signal, fence }) => {
      const leader = await cluster.leader();
      await cluster.kill('SIGKILL', leader);
      await one.put('guarded', 'still', { fence });
      assert.equal(signal.aborted, false);
      cluster.start(leader);
    });
  });

  await t.test('a lock wait can time out or be aborted, and an exception releases the lock', async () => {
    const failure = new Error('inside');
    const held = one.lock('locks/a', { ttl: TTL_MS }, async () => {
      const short = two.lock('locks/a', { timeout: 300 }, () => assert.fail('held by another'));
      await assert.rejects(short, { code: 'TIMEOUT' });
      const abort = new AbortController();
      const waiting = two.lock('locks/a', { signal: abort.signal }, () => assert.fail('held by another'));
      abort.abort();
      await assert.rejects(waiting, { code: 'ABORTED' });
      throw failure;
    });
    await assert.rejects(held, failure);
    assert.equal(await two.lock('locks/a', { ttl: TTL_MS }, () => 'got it'), 'got it');
  });

  await t.test('a lock whose key is deleted fences its holder and ends with LOCK_LOST', async () => {
    const lost = one.lock('locks/a', { ttl: 600 }, async ({ fence, signal }) => {
      await two.delete('locks/a');
      await assert.rejects(one.put('guarded', 'mine', { fence }), { code: 'FENCED' });
      await cluster.kill('SIGKILL', ...cluster.ids);
      const reason = await aborted(signal);
      assert(reason instanceof KvraftError && reason.code === 'LOCK_LOST');
      cluster.startAll();
    });
    await assert.rejects(lost, { code: 'LOCK_LOST' });
  });

  await t.test('an election has one leader at a time, and observers see each leader', async () => {
    const seen: (string | null)[] = [];
    const stop = new AbortController();
    const observing = (async () => {
      for await (const leader of two.election('leader').observe({ signal: stop.signal })) {
        seen.push(leader === null ? null : leader.string());
      }
    })();
    const first = await one.election('leader', { ttl: TTL_MS }).campaign('one');
    const second = two.election('leader', { ttl: TTL_MS }).campaign('two');
    assert.equal((await two.election('leader').leader())?.string(), 'one');
    // Wait for the observer, which would miss the first leader if it started later.
    await until('the observer has seen the first leader', async () => seen.includes('one'));
    await first.resign();
    const leadership = await second;
    assert(leadership.fencingToken > first.fencingToken);
    assert.equal((await one.election('leader').leader())?.string(), 'two');
    await leadership.resign();
    await until(
      'the observer has seen the last leader resign',
      async () => seen.includes('two') && seen.at(-1) === null,
    );
    // Ignore repeats: if a reply is late because the servers have just started, a candidate acquires the key again.
    assert.deepEqual([...new Set(seen.filter((name) => name !== null))], ['one', 'two']);
    stop.abort();
    await assert.rejects(observing, { code: 'ABORTED' });
  });

  await t.test('keys exist while their lease is renewed, and are deleted when it is revoked', async () => {
    const lease = await one.lease({ ttl: LEASE_MS });
    await one.put('here', 'x', { lease });
    await one.batch([{ op: 'put', key: 'there', value: 'x', lease }]);
    const watch = two.watch({ prefix: 'here' });
    await watch.started;
    await new Promise((resolve) => setTimeout(resolve, 1.1 * LEASE_MS));
    assert.notEqual(await two.get('here'), null, 'the key outlives the lease’s TTL');
    await lease.revoke();
    assert.deepEqual(await two.getMany(['here', 'there']), [null, null]);
    for await (const event of watch) {
      assert.equal(event.type, 'expire');
      break;
    }
    await assert.rejects(one.put('late', 'x', { lease }), { code: 'LEASE_LOST', outcome: 'not-applied' });
  });
});
