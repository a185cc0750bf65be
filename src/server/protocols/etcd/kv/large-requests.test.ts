import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bytes, run, set } from '#test/support/state/kv.js';
import type { SetOp } from '../../../../api/ops.ts';
import { RANGE_TOMBSTONES_MAX } from '../../../../state/keys/range-tombstones.ts';
import { boundsOf, KvBench, textOf } from '#test/support/server/protocols/etcd/kv/kv-bench.js';
import { MemoryAccount } from '../../../../common/memory-account.ts';
import { largeCase } from '#test/support/full.js';

const K = boundsOf('k/', 'k0');
const keyOf = (i: number, prefix = 'k/'): string => prefix + String(i).padStart(5, '0');

function fill(bench: KvBench, count: number, more: Partial<SetOp> = {}, prefix = 'k/'): void {
  bench.write(...Array.from({ length: count }, (_, i) => set(keyOf(i, prefix), String((i * 7) % 100), more)));
}

const grant = (bench: KvBench): number => bench.write({ op: 'lease-grant', ttlMs: 60_000 })[0]?.lease ?? 0;

function finishRemoval(bench: KvBench): void {
  while ((bench.opened.machine.nextDeadlineMs() ?? Infinity) <= (bench.stampMs += 20)) bench.expire();
  bench.settle();
}

test('deleting a large range or revoking a large lease removes no records in its entry', largeCase, () => {
  for (const isLease of [false, true]) {
    const bench = new KvBench();
    const lease = grant(bench);
    fill(bench, 3_000, { lease });
    const { responses } = bench.watch(K);
    const before = bench.revision;
    if (isLease) bench.write({ op: 'lease-revoke', lease });
    else assert.equal(bench.ask('DeleteRange', K).deleted, 3_000);
    assert.deepEqual([bench.revision, bench.opened.machine.keyCount], [before + 1, 3_000]);
    assert.equal(bench.ask('Range', { ...K, count_only: true }).count, 0);
    finishRemoval(bench);
    assert.equal(bench.opened.machine.keyCount, 0);
    assert.deepEqual(
      responses.map(({ events }) => events.length),
      [0, 3_000],
    );
    assert(responses[1]?.events.every(({ kv }) => kv?.mod_revision === before + 1));
  }
});

test('many small deletions in one entry remove a bounded number of records', () => {
  const bench = new KvBench({ eagerKeysMax: 10 });
  const prefixes = Array.from({ length: 20 }, (_, i) => `${i}/`);
  for (const prefix of prefixes) fill(bench, 10, {}, prefix);
  const success = prefixes.map((prefix) => ({ request_delete_range: boundsOf(prefix, `${prefix}~`) }));
  assert(bench.ask('Txn', { success }).responses.every((each) => each.response_delete_range?.deleted === 10));
  assert.equal(bench.opened.machine.keyCount, 160);
});

test('a deletion waits while there are too many range tombstones', () => {
  const bench = new KvBench({ eagerKeysMax: 1 });
  for (let i = 0; i <= RANGE_TOMBSTONES_MAX; i++) fill(bench, 2, {}, `${i}/`);
  for (let i = 1; i <= RANGE_TOMBSTONES_MAX; i++) bench.ask('DeleteRange', boundsOf(`${i}/`, `${i}0`));
  const { revision, proposals } = bench;
  const { outcomes } = bench.start('DeleteRange', boundsOf('0/', '00'));
  while (bench.proposals < proposals + 3) bench.clock.advance(1);
  assert.deepEqual([outcomes, bench.revision], [[], revision]);
  bench.expire();
  while (outcomes.length === 0) bench.clock.advance(1);
  assert.equal(outcomes[0]?.deleted, 2);
});

test('deleting a whole prefix frees its quota at once', () => {
  const bench = new KvBench({ eagerKeysMax: 2 });
  bench.write({ op: 'access', change: { action: 'set-quota', prefix: 'k/', keys: 5 } });
  bench.expire();
  const statuses = (): string[] =>
    bench.write(...[0, 1, 2, 3, 4, 5].map((i) => set(keyOf(i), 'v'))).map(({ status }) => status);
  assert.deepEqual(statuses().slice(4), ['ok', 'quota-exceeded']);
  bench.ask('DeleteRange', K);
  assert.deepEqual([...bench.opened.machine.quotas][0]?.used, { keys: 0, bytes: 0 });
  assert.deepEqual(statuses().slice(4), ['ok', 'quota-exceeded']);
});

test('no response interrupts the fragments of a revision', () => {
  const bench = new KvBench();
  fill(bench, 8_000);
  const { responses, create } = bench.watch({ ...K, fragment: true });
  create({ ...K, fragment: true });
  bench.start('DeleteRange', K);
  while (!responses.some(({ fragment }) => fragment)) bench.clock.advance(1);
  create(boundsOf('a', 'b'));
  bench.settle();
  for (const [i, { fragment, watch_id }] of responses.entries())
    if (fragment)
      assert.deepEqual([responses[i + 1]?.watch_id, responses[i + 1]?.created], [watch_id, false]);
  const eventsOf = (id: number): number =>
    responses.flatMap((each) => (each.watch_id === BigInt(id) ? each.events : [])).length;
  assert.deepEqual(
    [eventsOf(0), eventsOf(1), responses.filter(({ created }) => created).length],
    [8_000, 8_000, 3],
  );
});

test('transactions return more than a reply in the log can hold, and replace more than the rewrite budget', () => {
  const bench = new KvBench({ sessionReplyBytesMax: 8_000, rewrittenBytesMax: 8_000 });
  const value = bytes('x'.repeat(5_000));
  fill(bench, 4, { value });
  const puts = [0, 1, 2].map((i) => ({
    request_put: { key: bytes(keyOf(i)), value: bytes('new'), prev_kv: true },
  }));
  const before = bench.revision;
  const { header, responses } = bench.ask('Txn', {
    success: [{ request_range: K }, ...puts, { request_range: K }],
  });
  const ranges = [responses[0], responses[4]].map((each) => each?.response_range ?? assert.fail());
  assert.deepEqual(
    ranges.map(({ kvs }) => kvs.map(({ value }) => value.length)),
    [
      [5_000, 5_000, 5_000, 5_000],
      [3, 3, 3, 5_000],
    ],
  );
  assert.deepEqual(
    ranges.map(({ header }) => header?.revision),
    [before, header?.revision],
  );
  assert.equal(ranges[1]?.kvs[0]?.mod_revision, header?.revision);
  assert(responses.slice(1, 4).every(({ response_put: put }) => put?.prev_kv?.value.length === 5_000));
});

test('a transaction without writes does not use the log, and a serializable one needs no read barrier', () => {
  const bench = new KvBench();
  fill(bench, 1_500);
  const { proposals } = bench;
  const compare = (version: number) => [{ ...K, target: 'VERSION', result: 'EQUAL', version } as const];
  assert.equal(
    bench.ask('Txn', { compare: compare(1), success: [{ request_range: K }] }).responses[0]?.response_range
      ?.count,
    1_500,
  );
  bench.service.readBarrier = () => assert.fail('there is no leader');
  const failure = [{ request_range: { ...K, serializable: true, limit: 1 } }];
  const { succeeded, responses } = bench.ask('Txn', { compare: compare(2), failure });
  assert.deepEqual([succeeded, responses[0]?.response_range?.more], [false, true]);
  assert.equal(bench.proposals, proposals);
});

test('a missing lease or revision fails a transaction only in the branch that it takes', () => {
  const bench = new KvBench();
  const put = { request_put: { key: bytes('a') } };
  for (const [op, message] of [
    [{ request_put: { key: bytes('b'), lease: 77n } }, /lease not found/],
    [{ request_range: { ...K, revision: 99 } }, /future revision/],
  ] as const) {
    assert.equal(bench.ask('Txn', { success: [put], failure: [op] }).succeeded, true);
    const { revision } = bench;
    assert.throws(() => bench.ask('Txn', { success: [put, op] }), message);
    assert.equal(bench.revision, revision);
  }
});

test('a range that exceeds the memory for responses fails, unless a limit or a filter makes it small', () => {
  const bench = new KvBench({}, new MemoryAccount(600_000));
  fill(bench, 3_000);
  assert.throws(() => bench.ask('Range', K), /^Error: kvraft: the response needs more than 400000 bytes/);
  const { kvs, more } = bench.ask('Range', { ...K, limit: 31, sort_target: 'VALUE', sort_order: 'DESCEND' });
  assert.deepEqual(
    [kvs.map(({ value }) => textOf(value)), more],
    [[...Array<string>(30).fill('99'), '98'], true],
  );
  assert.equal(bench.ask('Range', { ...K, min_mod_revision: bench.revision - 4 }).kvs.length, 5);
  assert.equal(bench.memory.bytes, 0);
});

test('a large response is built in steps, and shows one revision despite writes in between', (t) => {
  const bench = new KvBench();
  fill(bench, 2_500);
  const sorted = { ...K, sort_target: 'VALUE', sort_order: 'DESCEND' } as const;
  const requests = [
    ['Range', K],
    ['Range', sorted],
    ['Txn', { success: [{ request_range: sorted }] }],
  ] as const;
  for (const [method, request] of requests) {
    const expected = bench.ask(method, request);
    const { call, outcomes } = bench.start(method, request);
    const inSteps = t.mock.method(call, 'answerInSteps');
    bench.settle(() => inSteps.mock.callCount() > 0);
    assert.equal(outcomes.length, 0);
    bench.write(set(keyOf(2_499), String(bench.revision % 100)));
    bench.settle();
    assert.deepEqual([outcomes, bench.memory.bytes], [[expected], 0]);
  }
});

test('a range stops when its client cancels it', () => {
  const bench = new KvBench();
  fill(bench, 4_000);
  const { call, outcomes } = bench.start('Range', K);
  bench.settle(() => bench.memory.bytes > 0);
  call.onAbandoned();
  bench.opened.machine.range = () => assert.fail('the scan continues');
  bench.settle();
  assert.deepEqual([outcomes, bench.memory.bytes], [[], 0]);
});

test('a delete of a missing key reports a revision without that key', () => {
  const bench = new KvBench();
  fill(bench, 1);
  const key = bytes('a');
  const { outcomes } = bench.start('DeleteRange', { key });
  bench.start('Put', { key });
  bench.ask('Put', { key });
  assert.deepEqual([outcomes[0]?.deleted, outcomes[0]?.header?.revision], [0, 2]);
});

test('the first revision can be read and watched until a compaction', () => {
  const bench = new KvBench();
  fill(bench, 2);
  const isWatched = (): boolean =>
    !bench.watch({ ...K, start_revision: 1 }).responses.some(({ canceled }) => canceled);
  bench.ask('Compact', { revision: 1 });
  assert.deepEqual([bench.ask('Range', { ...K, revision: 1 }).count, isWatched()], [0, true]);
  bench.ask('Compact', { revision: 2 });
  bench.restart();
  assert.throws(() => bench.ask('Range', { ...K, revision: 1 }), /compacted/);
  assert.throws(() => bench.ask('Compact', { revision: 2 }), /compacted/);
  assert.deepEqual([bench.ask('Range', { ...K, revision: 2 }).count, isWatched()], [1, false]);
});

test('the first write after a restore gets its large results', () => {
  const bench = new KvBench();
  fill(bench, 3_000);
  bench.onBoth(({ machine }) => run(machine, { command: 'raise-versions', above: 2 ** 40 }, 1_000));
  const { deleted, prev_kvs } = bench.ask('DeleteRange', { ...K, prev_kv: true });
  assert.deepEqual([deleted, prev_kvs.length], [3_000, 3_000]);
});

test('a compaction does not fail the requests that are being answered', () => {
  const bench = new KvBench();
  fill(bench, 9_000);
  const range = bench.start('Range', K);
  bench.settle(() => bench.memory.bytes > 0);
  const removal = bench.start('DeleteRange', { ...K, prev_kv: true });
  const { revision } = bench;
  bench.settle(() => bench.revision > revision);
  bench.onBoth(({ machine }) => run(machine, { command: 'compact', version: machine.version }, 1_000));
  assert.deepEqual([range.outcomes, removal.outcomes], [[], []]);
  bench.settle();
  assert.deepEqual([range.errors, removal.errors], [[], []]);
  assert.deepEqual([range.outcomes[0]?.kvs.length, removal.outcomes[0]?.prev_kvs.length], [9_000, 9_000]);
  assert.throws(() => bench.ask('Range', { ...K, revision }), /compacted/);
});

test('a compaction inside a transaction keeps the state before it', () => {
  const bench = new KvBench();
  fill(bench, 2);
  bench.ask('Txn', { success: [5, 6, 7].map((i) => ({ request_put: { key: bytes(keyOf(i)) } })) });
  bench.ask('Compact', { revision: 5 });
  assert.deepEqual(
    [5, 6].map((revision) => bench.ask('Range', { ...K, revision }).count),
    [2, 5],
  );
});

test('earlier revisions show the chosen id of a lease that has ended', () => {
  const bench = new KvBench();
  const lease = bench.write({ op: 'lease-open', ttlMs: 1_000, name: 777n })[0]?.lease ?? 0;
  fill(bench, 1, { lease });
  bench.write({ op: 'lease-revoke', lease });
  assert.equal(bench.ask('Range', { ...K, revision: 2 }).kvs[0]?.lease, 777n);
});
