import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { KvraftError } from '../../../../common/errors.ts';
import { etcdAnswers } from '../etcd-answers.ts';
import { backendOf, bytesOf, openStore, serve } from '#test/support/server/protocols/etcd/etcd.js';

const LEASE = 'etcdserverpb.Lease';
const KV = 'etcdserverpb.KV';
const LOCK = 'v3lockpb.Lock';
const ELECTION = 'v3electionpb.Election';
const name = bytesOf('n');

async function open(t: TestContext) {
  const store = openStore();
  const client = await serve(t, etcdAnswers(backendOf(store)), store);
  for (const ID of [1n, 2n, 3n]) await client.ask(LEASE, 'LeaseGrant', { TTL: 100, ID: ID + 100n });
  /** Resolves once there are `count` candidates. */
  const candidates = async (count: number): Promise<void> => {
    const watch = client.open('etcdserverpb.Watch', 'Watch');
    watch.send({ create_request: { key: bytesOf('n/'), range_end: bytesOf('n0'), start_revision: 1 } });
    await watch.until((responses) => responses.flatMap(({ events }) => events).length >= count);
    watch.stream.close();
  };
  return { client, store, candidates };
}

test('a lock is granted in order of arrival', async (t) => {
  const { client, candidates } = await open(t);
  const held: string[] = [];
  const lock = async (lease: bigint): Promise<Uint8Array> => {
    const { key } = await client.ask(LOCK, 'Lock', { name, lease });
    held.push(String(key));
    return key;
  };
  const first = await lock(101n);
  const second = lock(102n);
  await candidates(2);
  const third = lock(103n);
  await candidates(3);
  assert.deepEqual(held, ['n/65']);
  await client.ask(LOCK, 'Unlock', { key: first });
  await client.ask(LOCK, 'Unlock', { key: await second });
  await third;
  assert.deepEqual(held, ['n/65', 'n/66', 'n/67']);
  const again = await client.ask(LOCK, 'Lock', { name, lease: 103n });
  assert.equal(String(again.key), 'n/67', 'the holder can acquire the lock again');
});

test('a cancelled waiter is withdrawn, and a holder whose lease ends loses the lock', async (t) => {
  const { client, candidates, store } = await open(t);
  await client.ask(LOCK, 'Lock', { name, lease: 101n });
  const impatient = client.open(LOCK, 'Lock');
  impatient.send({ name, lease: 102n });
  impatient.stream.end();
  await candidates(2);
  const patient = client.ask(LOCK, 'Lock', { name, lease: 103n });
  await candidates(3);
  impatient.stream.close();
  await candidates(4);
  await client.ask(LEASE, 'LeaseRevoke', { ID: 101n });
  store.catchUp();
  assert.equal(String((await patient).key), 'n/67');
});

test('one of several candidates is elected, proclaims a value and resigns', async (t) => {
  const { client, candidates } = await open(t);
  await assert.rejects(client.ask(ELECTION, 'Leader', { name }), /2: election: no leader/);
  const observer = client.open(ELECTION, 'Observe');
  observer.send({ name });
  const { leader } = await client.ask(ELECTION, 'Campaign', { name, lease: 101n, value: bytesOf('a') });
  assert.ok(leader !== undefined);
  assert.deepEqual([String(leader.key), leader.lease], ['n/65', 101n]);
  const next = client.ask(ELECTION, 'Campaign', { name, lease: 102n, value: bytesOf('b') });
  await candidates(2);
  await client.ask(ELECTION, 'Proclaim', { leader, value: bytesOf('c') });
  const { kv } = await client.ask(ELECTION, 'Leader', { name });
  assert.deepEqual([String(kv?.value), kv?.create_revision], ['c', leader.rev]);
  await observer.until((responses) => String(responses.at(-1)?.kv?.value) === 'c');
  await client.ask(ELECTION, 'Resign', { leader });
  const elected = await next;
  assert.equal(String(elected.leader?.key), 'n/66');
  assert.equal(elected.header?.revision, elected.leader?.rev, 'the header has the revision of the entry');
  const seen = await observer.until((responses) => String(responses.at(-1)?.kv?.value) === 'b');
  assert.deepEqual(
    seen.map(({ kv }) => String(kv?.value)),
    ['a', 'c', 'b'],
  );
  const proclaim = client.ask(ELECTION, 'Proclaim', { leader, value: bytesOf('late') });
  await assert.rejects(proclaim, /2: election: not leader/);
  await assert.rejects(client.ask(ELECTION, 'Proclaim', {}), /2: "leader" field must be provided/);
  assert.equal((await client.ask(KV, 'Range', { key: bytesOf('n/66') })).count, 1);
});

test('a leader keeps its value when it locks the same name, and a lease when it proclaims without one', async (t) => {
  const { client } = await open(t);
  const { leader } = await client.ask(ELECTION, 'Campaign', { name, lease: 101n, value: bytesOf('a') });
  await client.ask(LOCK, 'Lock', { name, lease: 101n });
  assert.equal(String((await client.ask(ELECTION, 'Leader', { name })).kv?.value), 'a');
  await client.ask(ELECTION, 'Proclaim', { leader: { ...leader, lease: 0n }, value: bytesOf('b') });
  const { kv } = await client.ask(ELECTION, 'Leader', { name });
  assert.equal((await client.ask(LEASE, 'LeaseTimeToLive', { ID: kv?.lease })).grantedTTL, 60);
});

/** Adds the means to delay a write, as a slow or disconnected server does. The candidate under test has lease 102. */
async function openWithDelays(t: TestContext, method: 'Lock' | 'Campaign') {
  const { client, store, candidates } = await open(t);
  const { service } = store;
  type Write = Parameters<typeof service.write>;
  const exists = async (): Promise<boolean> =>
    (await client.ask(KV, 'Range', { key: bytesOf('n/66') })).count === 1;
  const start = () => {
    const call = method === 'Lock' ? client.open(LOCK, method) : client.open(ELECTION, method);
    call.send({ name, lease: 102n });
    call.stream.end();
    return {
      won: async (): Promise<unknown> => call.until(({ length }) => length === 1),
      async cancel(): Promise<void> {
        call.stream.close();
        await call.closed;
        // The server handles the frames of a connection in order.
        await exists();
      },
    };
  };
  const interceptWrite = (): Promise<Write> =>
    new Promise((resolve) => {
      const { mock } = t.mock.method(service, 'write', (...write: Write) => {
        mock.restore();
        resolve(write);
      });
    });
  const apply = ([ops, deadlineMs, done, principal]: Write): Promise<void> =>
    new Promise((resolve) => service.write(ops, deadlineMs, (outcome) => resolve(done(outcome)), principal));
  /** Cancels a call that waits behind a holder, and returns its withdrawal. */
  const cancelWaiter = async (): Promise<Write> => {
    await client.ask(LOCK, 'Lock', { name, lease: 101n });
    const waiter = start();
    await candidates(2);
    const withdrawal = interceptWrite();
    await waiter.cancel();
    return withdrawal;
  };
  /** Cancels a call before it has written its key, and returns that write. */
  const cancelEarly = async (): Promise<Write> => {
    const intercepted = interceptWrite();
    const call = start();
    const entry = await intercepted;
    await call.cancel();
    return entry;
  };
  const release = (): Promise<unknown> => client.ask(LOCK, 'Unlock', { key: bytesOf('n/65') });
  return { candidates, exists, start, interceptWrite, apply, cancelWaiter, cancelEarly, release };
}

for (const method of ['Lock', 'Campaign'] as const) {
  test(`a ${method} that is cancelled while its key is being written is withdrawn`, async (t) => {
    const { cancelEarly, apply, start, release, exists } = await openWithDelays(t, method);
    await apply(await cancelEarly());
    // This write follows the withdrawal in the log.
    await release();
    assert.equal(await exists(), false);
    await start().won();
  });

  test(`a cancelled ${method} is withdrawn even if it has become first in line`, async (t) => {
    const { cancelWaiter, release, apply, exists } = await openWithDelays(t, method);
    const withdrawal = await cancelWaiter();
    await release();
    await apply(withdrawal);
    assert.equal(await exists(), false);
  });

  test(`a late withdrawal of a ${method} keeps the key with which a retry has won`, async (t) => {
    const { cancelWaiter, release, start, apply, exists } = await openWithDelays(t, method);
    const withdrawal = await cancelWaiter();
    await release();
    await start().won();
    await apply(withdrawal);
    assert.equal(await exists(), true);
  });

  test(`a cancelled ${method} that enters after its retry has won keeps the key`, async (t) => {
    const { cancelEarly, start, apply, release, exists } = await openWithDelays(t, method);
    const entry = await cancelEarly();
    await start().won();
    await apply(entry);
    await release();
    assert.equal(await exists(), true);
  });

  test(`a retry of a ${method} takes over the place in line, and is withdrawn when it is cancelled`, async (t) => {
    const { cancelWaiter, start, candidates, interceptWrite, apply, exists } = await openWithDelays(
      t,
      method,
    );
    const withdrawal = await cancelWaiter();
    const retry = start();
    await candidates(3);
    await apply(withdrawal);
    assert.equal(await exists(), true);
    const second = interceptWrite();
    await retry.cancel();
    await apply(await second);
    assert.equal(await exists(), false);
  });
}

test('a withdrawal that times out is repeated', async (t) => {
  const { cancelWaiter, candidates, exists } = await openWithDelays(t, 'Lock');
  const [, , done] = await cancelWaiter();
  done({ ok: false, error: new KvraftError('TIMEOUT', 'no majority', { retryable: true }) });
  await candidates(3);
  assert.equal(await exists(), false);
});
