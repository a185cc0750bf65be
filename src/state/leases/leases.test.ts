import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { decodeCommand, encodeCommand } from '../commands.ts';
import {
  append,
  checkSaved,
  Client,
  expire,
  open,
  remove,
  run,
  set,
  textOf,
} from '#test/support/state/kv.js';
import { decodeLease, encodeLease, type Lease } from './leases.ts';
import type { Op } from '../../api/ops.ts';
import type { OpResult } from '../../api/replies.ts';

const grant = (ttlMs: number): Op => ({ op: 'lease-grant', ttlMs });
const keepAlive = (lease: number): Op => ({ op: 'lease-keep-alive', lease });
const revoke = (lease: number): Op => ({ op: 'lease-revoke', lease });

const ok: OpResult = { status: 'ok', version: 0 };
const notFound: OpResult = { status: 'lease-not-found', version: 0 };

function granted(client: Client, stampMs: number, ttlMs: number): number {
  const { lease } = client.do(stampMs, grant(ttlMs));
  assert(lease !== undefined);
  return lease;
}

test('an expiring lease removes its own keys and no others', () => {
  const opened = open();
  const { machine } = opened;
  const client = new Client(machine);
  const lease = granted(client, 0, 100);
  const other = granted(client, 0, 200);
  client.batch(0, [
    set('a', '1', { lease }),
    set('b', '1', { lease }),
    set('c', '1', { lease: other }),
    set('d', '1'),
  ]);
  assert.equal(machine.get('a')?.lease, lease);
  assert.equal(machine.nextDeadlineMs(), 100);
  assert.deepEqual(expire(machine, 99), { status: 'expired', keys: 0, sessions: 0 });
  checkSaved(opened);
  assert.deepEqual(expire(machine, 100), { status: 'expired', keys: 2, sessions: 0 });
  assert.deepEqual(
    ['a', 'b', 'c', 'd'].map((key) => textOf(machine, key)),
    [undefined, undefined, '1', '1'],
  );
  const events = machine.past.changes(5, 10);
  assert(events !== 'compacted');
  assert.deepEqual(
    events.map(({ type, key }) => `${type} ${key}`),
    ['expire a', 'expire b'],
  );
  assert.equal(machine.leaseCount, 1);
  assert.equal(machine.nextDeadlineMs(), 200);
  checkSaved(opened);
});

test('a keep-alive restarts the TTL of a lease from the timestamp of its entry', () => {
  const { machine } = open();
  const client = new Client(machine);
  const lease = granted(client, 0, 100);
  client.do(0, set('a', '1', { lease }));
  assert.deepEqual(client.do(99, keepAlive(lease)), ok);
  assert.deepEqual(machine.lease(lease), { ttlMs: 100, expiresAtMs: 199, owner: 0 });
  expire(machine, 198);
  assert.equal(textOf(machine, 'a'), '1');
  expire(machine, 199);
  assert.equal(textOf(machine, 'a'), undefined);
  assert.deepEqual(client.do(199, keepAlive(lease)), notFound);
});

/** A machine, and a function that reports an outage between two log times and returns a lease's new end. */
function withOutages() {
  const opened = open();
  const { machine } = opened;
  const outage = (
    lease: number,
    lastStampMs: number,
    stampMs: number,
    durationMs = stampMs - lastStampMs,
  ) => {
    run(machine, { command: 'resume', lastStampMs, durationMs }, stampMs);
    checkSaved(opened);
    return machine.lease(lease)?.expiresAtMs;
  };
  return { machine, outage, client: new Client(machine) };
}

test('an outage postpones a lease by its duration, but not beyond a full TTL', () => {
  const { client, outage } = withOutages();
  const lease = granted(client, 0, 60_000);
  assert.equal(outage(lease, 0, 100_000, 70_000), 130_000);
  assert.equal(outage(lease, 100_000, 101_000, 50_000), 161_000);
});

test('an ordinary election postpones only the leases that are about to expire', () => {
  const { client, outage } = withOutages();
  const lease = granted(client, 0, 60_000);
  assert.equal(outage(lease, 1_000, 2_000), 60_000);
  assert.equal(outage(lease, 49_500, 50_500), 61_000);
});

test('a lease has one grace period per renewal, also after a restart', () => {
  const { machine, client, outage } = withOutages();
  const lease = granted(client, 0, 60_000);
  assert.equal(outage(lease, 59_000, 80_000), 90_000);
  machine.load();
  assert.equal(outage(lease, 89_000, 89_500), 90_500);
  assert.deepEqual(client.do(90_000, keepAlive(lease)), ok);
  assert.equal(outage(lease, 149_000, 149_000), 159_000);
});

test('an outage revives no lease that was revoked, or that a write could have seen as expired', () => {
  const { machine, client, outage } = withOutages();
  const [expired, revoked, alive] = [100, 500, 101].map((ttlMs) => granted(client, 0, ttlMs)) as [
    number,
    number,
    number,
  ];
  client.do(100, revoke(revoked));
  assert.equal(outage(alive, 100, 5_000), 5_101);
  for (const lease of [expired, revoked]) assert.deepEqual(client.do(5_000, keepAlive(lease)), notFound);
  expire(machine, 5_000);
  assert.equal(machine.leaseCount, 1);
});

test('a write treats an expired lease as ended and its keys as absent', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  const lease = granted(client, 0, 100);
  client.batch(0, [set('a', '1', { lease }), set('b', '1', { lease })]);
  const results = client.batch(100, [
    keepAlive(lease),
    revoke(lease),
    set('c', '1', { lease }),
    append('a', 'x', { when: 'present' }),
    set('b', '2', { when: 'absent' }),
  ]);
  assert.deepEqual(
    results.map(({ status }) => status),
    ['lease-not-found', 'lease-not-found', 'lease-not-found', 'not-found', 'ok'],
  );
  assert.equal(textOf(machine, 'b'), '2');
  expire(machine, 100);
  assert.equal(textOf(machine, 'b'), '2', 'the key is no longer attached to the lease');
  assert.equal(machine.leaseCount, 0);
  checkSaved({ machine, storage });
});

test('revoking a lease hides all its keys from reads and writes immediately', () => {
  const opened = open({ expiredKeysMax: 4, eagerKeysMax: 0 });
  const { machine } = opened;
  const client = new Client(machine);
  const lease = granted(client, 0, 1_000);
  client.batch(
    0,
    Array.from({ length: 10 }, (_, i) => set(`k${i}`, 'x', { lease })),
  );
  assert.deepEqual(client.do(5, revoke(lease)), ok);
  assert.equal(machine.version, 11, 'one change has hidden the keys');
  assert.equal(machine.get('k0'), undefined);
  assert.equal(machine.lease(lease), undefined);
  assert.deepEqual(client.do(5, revoke(lease)), notFound);
  assert.equal(client.do(5, set('k9', 'new', { when: 'absent' })).status, 'ok');
  const counts: number[] = [];
  for (let stampMs = 5; machine.leaseCount > 0; stampMs = machine.nextDeadlineMs() ?? 0) {
    expire(machine, stampMs);
    counts.push(machine.keyCount);
    checkSaved(opened);
  }
  assert.deepEqual(counts, [8, 6, 4, 2, 1]);
  assert.equal(machine.leaseCount, 0);
  assert.equal(textOf(machine, 'k9'), 'new');
});

test('leased keys beyond the limit of one expire command are hidden, and removed by later commands', () => {
  const { machine } = open({ expiredKeysMax: 3, eagerKeysMax: 0 });
  const client = new Client(machine);
  const lease = granted(client, 0, 50);
  const other = granted(client, 0, 60);
  const keys = ['a', 'b', 'c', 'd'];
  client.batch(0, [...keys.map((key) => set(key, '1', { lease })), set('e', '1', { lease: other })]);
  assert.deepEqual(expire(machine, 60), { status: 'expired', keys: 3, sessions: 0 });
  assert.deepEqual(
    [...keys, 'e'].map((key) => textOf(machine, key)),
    [undefined, undefined, undefined, undefined, undefined],
  );
  assert.equal(machine.lease(other), undefined);
  assert.equal(machine.nextDeadlineMs(), 80);
  assert.deepEqual(expire(machine, 80), { status: 'expired', keys: 2, sessions: 0 });
  assert.equal(machine.keyCount, 0);
});

test('a key is detached from its lease when it is set without one, deleted or given another', () => {
  const opened = open();
  const { machine } = opened;
  const client = new Client(machine);
  const lease = granted(client, 0, 50);
  const other = granted(client, 0, 500);
  client.batch(
    0,
    ['a', 'b', 'c', 'd'].map((key) => set(key, '1', { lease })),
  );
  client.batch(0, [
    set('a', '2'),
    set('b', '2', { lease: other }),
    remove('c'),
    set('c', '2'),
    append('d', '2'),
    { op: 'touch', key: 'd', ttlMs: 900 },
  ]);
  checkSaved(opened);
  expire(machine, 50);
  assert.deepEqual(
    ['a', 'b', 'c', 'd'].map((key) => textOf(machine, key)),
    ['2', '2', '2', undefined],
    'append and touch keep the lease',
  );
  checkSaved(opened);
});

test('the lease limit is enforced and ids are not reused, even after a restart', () => {
  const opened = open({ leasesMax: 2 });
  const client = new Client(opened.machine);
  assert.equal(granted(client, 0, 50), 1);
  assert.equal(granted(client, 0, 70), 2);
  assert.deepEqual(client.do(0, grant(1)), { status: 'too-many-leases', version: 0 });
  client.do(0, set('a', '1', { lease: 1 }));
  expire(opened.machine, 60);
  checkSaved(opened);
  const { machine } = open({ leasesMax: 2 }, opened.storage.copy());
  assert.equal(machine.stateHash(), opened.machine.stateHash());
  assert.equal(machine.leaseCount, 1);
  assert.equal(machine.nextDeadlineMs(), 70);
  const batch = {
    command: 'batch',
    session: 1,
    number: 9,
    lowest: 9,
    atomic: false,
    ops: [grant(5)],
  } as const;
  assert.deepEqual(run(machine, batch, 60), {
    status: 'ok',
    results: [{ status: 'ok', version: 0, lease: 3 }],
  });
  assert.deepEqual(run(machine, batch, 61), {
    status: 'ok',
    results: [{ status: 'ok', version: 0, lease: 3 }],
  });
});

test('a leader change neither extends nor shortens a lease, because only log timestamps count', () => {
  // Two replicas of one log: the leader that wrote it, and a follower that replays it all at once after a restart.
  const led = open();
  const client = new Client(led.machine);
  const lease = granted(client, 1_000, 100);
  client.do(1_000, set('a', '1', { lease }));
  led.machine.save();
  const follower = open({}, led.storage.copy());
  const log = [
    { command: keepAlive(lease), stampMs: 1_050 },
    { command: keepAlive(lease), stampMs: 1_149 },
    { command: set('b', '1', { lease }), stampMs: 1_248 },
    { command: set('c', '1', { lease }), stampMs: 1_249 },
  ];
  for (const { machine } of [led, follower]) {
    const statuses = log.map(({ command, stampMs }, i) => {
      const number = 5 + i;
      const batch = {
        command: 'batch',
        session: 1,
        number,
        lowest: number,
        atomic: false,
        ops: [command],
      } as const;
      const reply = run(machine, batch, stampMs);
      return reply.status === 'ok' ? reply.results[0]?.status : reply.status;
    });
    assert.deepEqual(statuses, ['ok', 'ok', 'ok', 'lease-not-found']);
    assert.deepEqual([machine.leaseCount, machine.keyCount], [0, 0]);
  }
  assert.equal(led.machine.stateHash(), follower.machine.stateHash());
});

test('a flush removes the keys of a lease but keeps the lease', () => {
  const opened = open();
  const { machine } = opened;
  const client = new Client(machine);
  const lease = granted(client, 0, 50);
  client.batch(0, [
    set('a', '1', { lease }),
    set('b', '1', { lease }),
    { op: 'flush' },
    set('a', '2', { lease }),
  ]);
  const { version } = machine;
  assert.deepEqual(expire(machine, 50), { status: 'expired', keys: 1, sessions: 0 });
  assert.equal(machine.version, version + 1);
  checkSaved(opened);
});

test('a client-chosen lease name is unique among live leases and is never assigned as an id', () => {
  const opened = open();
  const { machine } = opened;
  const client = new Client(machine);
  const name = 2n ** 63n - 1n;
  const named = (name: bigint, ttlMs = 100): Op => ({ op: 'lease-open', name, ttlMs });
  assert.deepEqual(client.do(0, named(name)), { status: 'ok', version: 0, lease: 1 });
  assert.deepEqual(client.do(0, named(name)), { status: 'exists', version: 0 });
  assert.deepEqual(client.do(0, named(3n)), { status: 'ok', version: 0, lease: 2 });
  assert.equal(granted(client, 0, 100), 4, 'id 3 is skipped because a lease has that name');
  assert.deepEqual(client.do(0, named(4n)), { status: 'exists', version: 0 });
  client.batch(0, [set('b', '1', { lease: 1 }), set('a', '1', { lease: 1 }), set('c', '1', { lease: 2 })]);
  for (const restarted of [false, true]) {
    checkSaved(opened);
    const { machine } = restarted ? open({}, opened.storage) : opened;
    const ids = [name, 3n, 4n, 1n, 2n, 5n, 2n ** 64n - 1n].map((name) => machine.leaseId(name));
    assert.deepEqual(ids, [1, 2, 4, 0, 0, 0, 0]);
    assert.deepEqual([machine.leaseName(1), machine.leaseName(2), machine.leaseName(4)], [name, 3n, 4n]);
    assert.deepEqual([...machine.leaseKeys(1)], ['a', 'b']);
  }
  client.do(0, revoke(1));
  assert.deepEqual([machine.leaseId(name), machine.leases().length], [0, 2]);
  assert.deepEqual(client.do(0, named(name)), { status: 'ok', version: 0, lease: 5 }, 'the name is free');
  expire(machine, 0);
  assert.equal(machine.leaseId(name), 5, 'removing the first lease does not affect the second');
  checkSaved(opened);
});

test('a lease survives encoding with any combination of optional fields', async () => {
  const leases: fc.Arbitrary<Lease> = fc.record(
    {
      ttlMs: fc.maxSafeNat(),
      expiresAtMs: fc.maxSafeNat(),
      owner: fc.constantFrom(0, 17),
      name: fc.bigInt(0n, 2n ** 64n - 1n),
      hadGrace: fc.constant(true as const),
      clientName: fc.string({ minLength: 1, maxLength: 128, size: 'max' }),
    },
    { requiredKeys: ['ttlMs', 'expiresAtMs', 'owner'], noNullPrototype: true },
  );
  await fc.assert(
    fc.property(leases, (lease) => assert.deepEqual(decodeLease(encodeLease(lease)), lease)),
    { seed: 1, numRuns: 300 },
  );
});

test('a client name in the log must be valid', () => {
  const decodes = (clientName: string): boolean => {
    const ops = [{ op: 'lease-grant', ttlMs: 100, clientName } as const];
    const bytes = encodeCommand({ command: 'batch', session: 1, number: 1, lowest: 1, atomic: false, ops });
    return decodeCommand(bytes) !== null;
  };
  assert.equal(decodes('mailer'), true);
  for (const name of ['x'.repeat(129), 'a\nb', '\xe9']) assert.equal(decodes(name), false);
});

test('a lease keeps its client name through renewals and a restart', () => {
  const { machine, storage } = open();
  const client = new Client(machine);
  const { lease = 0 } = client.do(0, { op: 'lease-grant', ttlMs: 100, clientName: 'mailer' });
  client.do(50, keepAlive(lease));
  machine.save();
  const restarted = open({}, storage).machine;
  assert.deepEqual(restarted.lease(lease), { ttlMs: 100, expiresAtMs: 150, owner: 0, clientName: 'mailer' });
  assert.equal(restarted.stateHash(), machine.stateHash());
});
