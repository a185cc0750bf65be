import assert from 'node:assert/strict';
import type { Client, Entry } from 'kvraft';
import { until } from '../../support/processes.ts';
import { describeResult, type KeyState } from './keys.ts';
import { NumberedBatches } from './rpc.ts';

/** Log time stops while a cluster is down, so at most this much has passed since the data was written. */
const PASSED_MS_MAX = 60_000;

/** Checks that a client sees all keys as they were stored. */
export async function checkKeys(client: Client, state: KeyState): Promise<void> {
  const expected = state.records.filter(({ isGone }) => !isGone);
  const found: Entry[] = [];
  for await (const entry of client.range()) found.push(entry);
  assert.deepEqual(
    found.map(({ keyBytes, value, version, flags }) => [keyBytes, value, version, flags]),
    expected.map(({ key, value, version, flags }) => [bytesOf(key), new Uint8Array(value), version, flags]),
  );
  for (const [at, { key, expiresAtMs, lease }] of expected.entries()) {
    const leaseEndsAtMs = state.leases.find(({ id }) => id === lease)?.expiresAtMs ?? 0;
    const leftMs = Math.min(expiresAtMs || Infinity, leaseEndsAtMs || Infinity) - state.timeMs;
    const ttl = found[at]?.ttl ?? Infinity;
    const isRight = ttl === leftMs || (ttl <= leftMs + 1 && ttl > leftMs - PASSED_MS_MAX);
    assert.ok(isRight, `${key} had a TTL of ${leftMs} ms, and now has ${ttl}`);
  }
}

const bytesOf = (key: string): Uint8Array => new Uint8Array(Buffer.from(key, 'latin1'));

/** Checks that the servers finish the deletions that were in progress. The status counts hidden keys until then. */
export async function checkRemoval(client: Client, { records }: KeyState): Promise<void> {
  const visible = records.filter(({ isGone }) => !isGone).length;
  await until('the deleted keys are removed', async () => (await client.status()).keys === visible);
}

/** Checks that a watch can resume from the oldest retained change. */
export async function checkWatch(client: Client, { changes }: KeyState): Promise<void> {
  const [first] = changes;
  if (first === undefined) return;
  await using watch = client.watch({ fromVersion: first.version });
  const events = watch[Symbol.asyncIterator]();
  for (const { version, type, key, record } of changes) {
    const step = await events.next();
    assert.ok(!step.done);
    const event = step.value;
    assert.deepEqual([event.version, event.type], [version, type]);
    if (event.type !== 'flush') assert.deepEqual(event.keyBytes, bytesOf(key));
    if (event.type === 'put') assert.deepEqual(event.value, new Uint8Array(record?.value ?? []));
  }
}

/** Checks that a retried batch returns its original results instead of being applied again, and fails if they were evicted. */
export async function checkSessions(port: number, { sessions }: KeyState): Promise<void> {
  using batches = await NumberedBatches.connect(port);
  const ops = [{ op: 'delete', key: 'executed twice', version: 0 }] as const;
  for (const { id, lowest, evictedThrough, replies } of sessions) {
    if (evictedThrough >= lowest && evictedThrough > 0)
      await assert.rejects(
        batches.execute({ session: id, number: evictedThrough, lowest }, ops),
        /verdict|SESSION_EXPIRED/,
      );
    for (const [number, results] of replies) {
      // A server's batch can be recorded without its results.
      if (results === null) continue;
      const position = { session: id, number, lowest };
      const again = await batches.execute(position, ops);
      // From release 5, a batch whose operations were all deferred is recorded without them.
      if (results.length === 0 && again[0]?.status === 'deferred') continue;
      assert.deepEqual(
        again.map((result) => result && describeResult(result)),
        results.map(describeResult),
      );
    }
  }
}

/** Checks that each lock is still held and accepts fenced writes. A lock is a key with a lease. */
export async function checkLocks(client: Client, { records, leases }: KeyState): Promise<void> {
  for (const { id } of leases) {
    const held = records.find(({ lease, isGone }) => lease === id && !isGone);
    if (held === undefined) continue;
    const { key, version } = held;
    const lock = bytesOf(key);
    await client.put('fenced', 'by who holds it', { fence: { lock, token: version } });
    const late = client.put('fenced', 'by who had it before', { fence: { lock, token: version - 1 } });
    await assert.rejects(late, { code: 'FENCED' });
  }
}
