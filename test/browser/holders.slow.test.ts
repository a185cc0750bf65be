import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import type { HoldingPage, HoldingRow } from '#dist/api/http/holders.js';
import { startHttpCluster } from '../support/http-cluster.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

/** Builds a Basic authentication header. */
const as = (user: string, password: string): Record<string, string> => ({
  Authorization: `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`,
});

test('lock holders and waiters are listed only for users with permission', async () => {
  const ports = await freePorts(3);
  await using cluster = await startHttpCluster(ports);
  const servers = cluster.servers.map(({ ClientPort }) => `127.0.0.1:${ClientPort}`);
  const read = async (what: string, headers = {}, server = 0): Promise<HoldingRow[]> => {
    const rows: HoldingRow[] = [];
    for (let after: string | null = ''; after !== null;) {
      const query = new URLSearchParams({ what, after });
      const response = await fetch(
        `http://127.0.0.1:${ports[server]}/v1/cluster/holders?${query.toString()}`,
        {
          headers,
        },
      );
      assert.equal(response.status, 200, await response.clone().text());
      const page = (await response.json()) as HoldingPage;
      rows.push(...page.rows);
      after = page.next;
    }
    return rows;
  };

  await using holder = await connect({ servers });
  await using other = await connect({ servers });
  let letGo = (): void => undefined;
  const isOver = new Promise<void>((resolve) => (letGo = resolve));
  let held = Promise.resolve();
  await new Promise<void>((isHeld) => {
    held = holder.lock('app/job 1', {}, async () => {
      isHeld();
      await isOver;
    });
  });
  // An ordinary key attached to a lease is not listed as a lock.
  const lease = await holder.lease({ ttl: 60_000 });
  await holder.put('app/address', '10.0.0.7', { lease });
  // Each server lists what it has applied.
  await cluster.converged();
  const ends = Promise.allSettled([held, other.lock('app/job 1', {}, () => undefined)]);
  const lock = await until('the second client is waiting', async () => {
    const [row, ...others] = await read('locks');
    assert.deepEqual(others, []);
    return row?.waiting?.length === 1 && row;
  });
  assert.deepEqual(
    [lock.name, lock.address, lock.waiting?.[0]?.address],
    ['app%2Fjob%201', '127.0.0.1', '127.0.0.1'],
  );
  assert.ok(Math.abs((lock.since ?? 0) - Date.now()) < 60_000, String(lock.since));
  assert.ok((lock.ttl ?? 0) > 0 && (lock.ttl ?? 0) <= 10_000);
  // Every server returns the same list.
  assert.deepEqual(
    (await read('locks', {}, 2)).map(({ name, token }) => [name, token]),
    [[lock.name, lock.token]],
  );
  const leases = await read('leases');
  assert.deepEqual(leases.find(({ id }) => id === lease.id)?.keys, ['app%2Faddress']);
  await lease.revoke();
  assert.deepEqual(leases.find(({ id }) => id === lock.lease)?.keys, ['app%2Fjob%201']);
  assert.ok((await read('sessions')).some(({ address }) => address === '127.0.0.1'));
  assert.ok((await read('clients')).filter(({ protocol }) => protocol === 'rpc').length >= 2);

  await holder.access.setRole('app', { read: ['app/'] });
  await holder.access.setRole('web', { read: ['web/'] });
  for (const role of ['app', 'web']) await holder.access.setUser(role, { password: 'secret', roles: [role] });
  await holder.access.setUser('root', { password: 'secret', roles: ['admin'] });
  await using root = await connect({ servers, user: 'root', password: 'secret' });
  await root.access.enable();
  const [seen] = await until('the server enforces permissions', async () => {
    const rows = await read('locks', as('app', 'secret')).catch(() => []);
    // This user sees the lock, but not its holder's address.
    return rows[0]?.address === null && rows;
  });
  assert.equal(seen?.name, lock.name);
  assert.deepEqual(await read('locks', as('web', 'secret')), []);
  assert.deepEqual(await read('leases', as('app', 'secret')), []);
  assert.ok((await read('clients', as('web', 'secret'))).every(({ holder }) => holder === 'web'));
  assert.ok((await read('clients', as('root', 'secret'))).some(({ holder }) => holder === 'root'));

  letGo();
  await ends;
});

test('administrators can preview and apply membership changes over HTTP', async () => {
  const ports = await freePorts(3);
  await using cluster = await startHttpCluster(ports);
  const leader = await cluster.leader();
  const [next = 0, removed = 0] = cluster.ids.filter((id) => id !== leader);
  const change = async (wanted: object, headers = {}): Promise<[number, string]> => {
    const response = await fetch(`http://127.0.0.1:${ports[next]}/v1/cluster/members`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', ...headers },
      body: JSON.stringify(wanted),
    });
    const { effects, message } = (await response.json()) as { effects?: string[]; message?: string };
    return [response.status, effects?.join('\n') ?? message ?? ''];
  };
  assert.deepEqual(await change({ change: 'remove', id: removed, isTrial: true }), [
    200,
    `without server ${removed}, the cluster has 2 voters and tolerates no failure`,
  ]);
  assert.equal((await cluster.status(leader))?.voters.length, 3, 'a dry run changes nothing');
  assert.equal((await change({ change: 'add', id: 7, isTrial: true }))[0], 400, 'the host is missing');
  assert.equal((await change({ change: 'move', id: 7, host: 'there' }))[0], 400, 'the server does not exist');

  assert.equal((await change({ change: 'transfer', id: next }))[0], 200);
  assert.equal(await cluster.leader(), next);
  const [status, text] = await change({ change: 'remove', id: removed });
  assert.equal(status, 200, text);
  assert.match(
    text,
    new RegExp(`^without server ${removed}, .*\nserver ${removed} is not a member of the cluster`),
  );
  assert.equal((await cluster.status(next))?.voters.length, 2);

  await using client = await connect({ servers: `127.0.0.1:${cluster.address(next).ClientPort}` });
  await client.access.setRole('all-keys', { write: [''] });
  await client.access.setUser('ada', { password: 'secret', roles: ['all-keys'] });
  await client.access.setUser('root', { password: 'secret', roles: ['admin'] });
  await using root = await connect({
    servers: `127.0.0.1:${cluster.address(next).ClientPort}`,
    user: 'root',
    password: 'secret',
  });
  await root.access.enable();
  const wanted = { change: 'transfer', id: leader, isTrial: true };
  assert.equal((await change(wanted, as('ada', 'secret')))[0], 403);
  assert.equal((await change(wanted, as('root', 'secret')))[0], 200);
});

test('a server that is asked over HTTP to remove itself reports the outcome', async () => {
  const ports = await freePorts(3);
  await using cluster = await startHttpCluster(ports);
  const { id: leader } = await cluster.settled();
  const [follower = 0, last = 0] = cluster.ids.filter((id) => id !== leader);
  for (const id of [follower, leader]) {
    const response = await fetch(`http://127.0.0.1:${ports[id]}/v1/cluster/members`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ change: 'remove', id }),
    });
    assert.match(await response.text(), new RegExp(`server ${id} is not a member of the cluster`));
  }
  await until(
    'the last server is the only voter',
    async () => (await cluster.status(last))?.voters.join() === `${last}`,
  );
});
