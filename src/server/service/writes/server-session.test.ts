import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { RELEASE } from '../../../common/releases.ts';
import { append, remove } from '#test/support/state/kv.js';
import type { BatchCommand, Op } from '../../../api/ops.ts';
import type { WriteOutcome } from '../kv-service.ts';
import { Bench, opened, set } from '#test/support/server/service/server-session.js';
import { largeCase } from '#test/support/full.js';

test('an operation that the cluster version does not support is refused, but not because a server lags', () => {
  const bench = new Bench();
  const tooNew: Op = { op: 'access', change: { action: 'set-settings', settings: { redisRdbVersion: 11 } } };
  const outcomes: WriteOutcome[] = [];
  const ask = (): void => bench.service.write([tooNew], 500, (outcome) => outcomes.push(outcome));
  const confirm = (): void => bench.reads.shift()?.({ ok: true, stampMs: 0 });
  ask();
  assert.equal(outcomes.length, 0, 'this server may be behind');
  confirm();
  assert.match(outcomes[0]?.ok === false ? outcomes[0].error.message : '', /kvraft upgrade/);
  ask();
  bench.reads.shift()?.({ ok: false, error: new KvraftError('TIMEOUT', 'no majority') });
  assert.equal(outcomes[1]?.ok === false && outcomes[1].error.code, 'TIMEOUT');
  bench.turn();
  assert.equal(bench.proposed.length, 0);
  ask();
  bench.machine.upgrade(RELEASE, 0);
  confirm();
  ask();
  bench.turn();
  bench.execute();
  bench.execute();
  assert.deepEqual([outcomes[2]?.ok, outcomes[3]?.ok], [true, true]);
});

test('a session is registered once, before the first batch', () => {
  const bench = new Bench();
  const outcomes = [bench.write('a'), bench.write('b')];
  bench.turn();
  assert.equal(bench.proposed.length, 1);
  assert.equal(bench.execute().command, 'register');
  assert.equal(bench.nextBatch().ops.length, 2);
  for (const [outcome] of outcomes) assert.ok(outcome?.ok);
});

test('the writes of one iteration form one batch, and each call gets its own results', () => {
  const bench = opened();
  const a = bench.write('a');
  const b = bench.write('b');
  bench.turn();
  assert.equal(bench.proposed.length, 1);
  assert.deepEqual(
    bench.nextBatch().ops.map((op) => 'key' in op && op.key),
    ['a', 'b'],
  );
  assert.deepEqual(a, [{ ok: true, results: [{ status: 'ok', version: 2 }], stampMs: 0 }]);
  assert.deepEqual(b, [{ ok: true, results: [{ status: 'ok', version: 3 }], stampMs: 0 }]);
});

test('nothing is executed between an operation that reads back and its callback', () => {
  const bench = opened();
  const visit: Op = { op: 'visit', key: 'a', ttlMs: 5, vivifyTtlMs: null, recacheMs: null };
  bench.write('a');
  const seen: unknown[] = [];
  for (let i = 0; i < 2; i++) {
    bench.service.write([visit], 500, (outcome) => {
      const record = bench.get('a');
      assert.ok(outcome.ok);
      seen.push([outcome.results[0]?.version, record?.version, record?.expiresAtMs, outcome.stampMs]);
    });
  }
  bench.write('a');
  bench.turn();
  assert.equal(bench.proposed.length, 3, 'the visits are a batch of their own');
  for (let i = 0; i < 3; i++) bench.nextBatch();
  assert.deepEqual(seen, [
    [2, 2, 5, 0],
    [2, 2, 5, 0],
  ]);
});

test('a key with a lease reports the expiry time of the lease', () => {
  const bench = opened();
  const put = { op: 'set', value: Buffer.from('v'), flags: 0, ttlMs: 0, when: 'always' } as const;
  for (const op of [
    { op: 'lease-grant', ttlMs: 50 },
    { ...put, key: 'a', lease: 1 },
  ] satisfies Op[]) {
    bench.service.write([op], 500, (outcome) => assert.ok(outcome.ok));
    bench.turn();
    bench.nextBatch();
  }
  assert.equal(bench.get('a')?.expiresAtMs, 50);
});

test('batches are numbered in order and carry the lowest unanswered number', () => {
  const bench = opened();
  for (const key of ['a', 'b', 'c']) {
    bench.write(key);
    bench.pass(1);
  }
  const [a, b, c] = bench.proposed.map(({ command }) => command as BatchCommand);
  assert.deepEqual([a?.number, b?.number, c?.number], [2, 3, 4]);
  assert.deepEqual([a?.lowest, b?.lowest, c?.lowest], [2, 2, 2]);
  bench.execute();
  bench.write('d');
  bench.pass(1);
  assert.equal(bench.last().lowest, 3);
});

test('writes that arrive while a batch is in flight wait for it and form the next batch', () => {
  const bench = opened();
  bench.write('a');
  bench.turn();
  bench.write('b');
  bench.turn();
  bench.write('c');
  bench.turn();
  assert.equal(bench.proposed.length, 1);
  bench.nextBatch();
  assert.equal(bench.last().ops.length, 2);
});

test('if a batch is slow, the next one is sent after a millisecond', () => {
  const bench = opened();
  bench.write('a');
  bench.turn();
  bench.write('b');
  bench.pass(0.5);
  assert.equal(bench.proposed.length, 1);
  bench.write('c');
  bench.pass(0.5);
  assert.equal(bench.proposed.length, 2);
  assert.equal(bench.last().ops.length, 2);
});

test('the next batch waits for closed-loop clients, and stops waiting once they do not return', () => {
  const bench = opened();
  const write = (clients: number): void => {
    for (let i = 0; i < clients; i++) bench.write(`k${i}`);
    bench.turn();
  };
  write(10);
  write(10);
  bench.nowMs++;
  bench.nextBatch();
  assert.equal(bench.proposed.length, 0, 'ten calls are waiting, and ten more are expected');
  write(10);
  assert.equal(bench.last().ops.length, 20);
  write(2);
  bench.pass(2);
  assert.equal(bench.proposed.length, 1, 'two late calls wait for the others');
  bench.nextBatch();
  bench.pass(0.5);
  assert.equal(bench.proposed.length, 0);
  bench.pass(0.5);
  assert.equal(bench.last().ops.length, 2, 'no client returned');
});

test('batches beyond the in-flight limit wait for one to complete', () => {
  const bench = opened();
  for (let i = 0; i < 300; i++) {
    bench.write(`k${i}`);
    bench.pass(1);
  }
  assert.equal(bench.proposed.length, 256);
  assert.equal(bench.nextBatch().ops.length, 1);
  assert.equal(bench.last().ops.length, 44, 'the waiting calls form one batch');
});

test('an expired session is replaced, and the batch executes in the new one', () => {
  const bench = opened();
  bench.machine.apply(Buffer.from(bench.machine.deadlineCommand()), 10 * 60 * 1_000);
  bench.nowMs = 10 * 60 * 1_000;
  const outcomes = bench.write('a', bench.nowMs + 500);
  bench.turn();
  bench.nextBatch();
  assert.deepEqual([...outcomes], []);
  assert.equal(bench.execute().command, 'register');
  bench.nextBatch();
  assert.ok(outcomes[0]?.ok);
});

test('a batch that may have executed in an expired session has an unknown outcome', () => {
  const bench = opened();
  const outcomes = bench.write('a');
  bench.turn();
  bench.machine.apply(Buffer.from(bench.machine.deadlineCommand()), 10 * 60 * 1_000);
  bench.nowMs = 10 * 60 * 1_000;
  bench.execute(true);
  const [outcome] = outcomes;
  assert.ok(outcome !== undefined && !outcome.ok);
  assert.equal(outcome.error.outcome, 'unknown');
});

test('a failed batch passes its error and outcome to its calls', () => {
  const bench = opened();
  const outcomes = bench.write('a');
  bench.turn();
  const error = new KvraftError('TIMEOUT', 'late', { outcome: 'unknown' });
  bench.fail(error);
  assert.deepEqual(outcomes, [{ ok: false, error }]);
});

test('a batch with an unknown outcome never executes after one submitted after its failure', () => {
  const bench = opened();
  for (const key of ['a', 'b']) {
    bench.write(key);
    bench.pass(1);
  }
  const [first, open] = bench.proposed.splice(0);
  assert.ok(first !== undefined && open !== undefined);
  open.done({ ok: false, error: new KvraftError('TIMEOUT', 'late', { outcome: 'unknown' }) });
  const [outcome] = [bench.write('b')];
  bench.pass(1);
  assert.equal(
    bench.proposed.length,
    0,
    'while an earlier batch is in flight, the failed one could still execute',
  );
  first.done({ ok: true, result: bench.machine.apply(first.bytes, bench.nowMs) });
  bench.turn();
  bench.pass(1);
  bench.nextBatch();
  assert.ok(outcome?.[0]?.ok);
  const version = bench.machine.get('b')?.version;
  const late = bench.machine.apply(open.bytes, bench.nowMs);
  assert.equal(late.status, 'stale');
  assert.equal(bench.machine.get('b')?.version, version);
});

/** Appends ten times to a 400-byte value in one call, and returns the outcomes. Two appends fit in a log entry. */
function appendToLong(bench: Bench): WriteOutcome[] {
  bench.service.write([append('long', 'x'.repeat(400))], 500, () => undefined);
  bench.turn();
  bench.nextBatch();
  const outcomes: WriteOutcome[] = [];
  const ops = Array.from({ length: 10 }, (_, i) => append('long', String(i)));
  bench.service.write(ops, 500, (outcome) => outcomes.push(outcome));
  return outcomes;
}

/** Deletes `count` 400-byte values in one call, and returns the outcomes. Two deletes fit in a log entry. */
function removeLong(bench: Bench, count: number): WriteOutcome[] {
  const keys = Array.from({ length: count }, (_, i) => `long-${i}`);
  const writes = keys.map((key) => ({ ...set(key), value: Buffer.alloc(400) }));
  bench.service.write(writes, 500, () => undefined);
  bench.turn();
  bench.nextBatch();
  const outcomes: WriteOutcome[] = [];
  const removals = keys.map((key) => remove(key));
  bench.service.write(removals, 500, (outcome) => outcomes.push(outcome));
  return outcomes;
}

test('deferred appends to a large value continue in order and do not block other writes', () => {
  const bench = opened();
  const appended = appendToLong(bench);
  const behind = bench.write('behind');
  bench.turn();
  assert.equal(bench.nextBatch().ops.length, 11);
  bench.pass(1);
  const sizes = [bench.nextBatch(), bench.nextBatch()].map(({ ops }) => ops.length);
  assert.deepEqual(sizes.toSorted(), [1, 8]);
  assert.ok(behind[0]?.ok, 'a write that was only queued behind the appends is sent separately');
  for (const left of [6, 4, 2]) {
    const later = bench.write('later');
    bench.pass(1);
    const sizes = [bench.nextBatch(), bench.nextBatch()].map(({ ops }) => ops.length);
    assert.deepEqual(sizes.toSorted(), [1, left]);
    assert.ok(later[0]?.ok);
  }
  const [outcome] = appended;
  assert.ok(outcome?.ok);
  assert.deepEqual(
    outcome.results.map(({ status }) => status),
    Array.from({ length: 10 }, () => 'ok'),
  );
  assert.equal(Buffer.from(bench.machine.get('long')?.value ?? []).toString('latin1', 400), '0123456789');
});

test('a call that deletes many large values proceeds in steps and does not block other writes', () => {
  const bench = opened();
  const outcomes = removeLong(bench, 7);
  bench.turn();
  assert.equal(bench.nextBatch().ops.length, 7);
  for (const left of [5, 3, 1]) {
    const other = bench.write('other');
    bench.pass(1);
    const sizes = [bench.nextBatch(), bench.nextBatch()].map(({ ops }) => ops.length);
    assert.deepEqual(sizes.toSorted(), [1, left].toSorted());
    assert.ok(other[0]?.ok);
  }
  const [outcome] = outcomes;
  assert.ok(outcome?.ok);
  assert.deepEqual(
    outcome.results.map(({ status }) => status),
    Array.from({ length: 7 }, () => 'deleted'),
  );
});

test(
  'deferred writes of large values make progress even if other writes saturate the session',
  largeCase,
  () => {
    const bench = opened();
    const outcomes = removeLong(bench, 5);
    const short = Array.from({ length: 4_096 }, (_, i) => set(`short-${i}`));
    const others = (count: number): void => {
      for (let i = 0; i < count; i++) bench.service.write(short, 500, () => undefined);
    };
    others(20);
    bench.turn();
    for (let batches = 0; outcomes.length === 0; batches++) {
      assert.ok(batches < 60, 'only the batches already in flight go first');
      others(1);
      bench.nextBatch();
    }
    assert.ok(outcomes[0]?.ok);
  },
);

test('appends to a large value complete oldest first, however many more arrive', () => {
  const bench = opened();
  const first = appendToLong(bench);
  bench.turn();
  for (let round = 0; first.length === 0; round++) {
    assert.ok(round < 8, 'two appends complete per round');
    for (let i = 0; i < 4; i++) bench.service.write([append('long', 'z')], 500, () => undefined);
    bench.pass(1);
    bench.nextBatch();
  }
  const text = Buffer.from(bench.machine.get('long')?.value ?? []).toString('latin1', 400);
  assert.equal(text.replaceAll('z', ''), '0123456789');
});

test('a partly executed call is never reported as not applied', () => {
  const bench = opened();
  const appended = appendToLong(bench);
  bench.turn();
  bench.nextBatch();
  bench.pass(1);
  bench.fail(new KvraftError('OVERLOADED', 'overloaded'));
  const [outcome] = appended;
  assert.ok(outcome !== undefined && !outcome.ok);
  assert.deepEqual([outcome.error.code, outcome.error.outcome], ['OVERLOADED', 'unknown']);
});

test('while no session can be registered, each write waits until its own deadline', () => {
  const bench = new Bench();
  const early = bench.write('a', 100);
  const late = bench.write('b', 200);
  bench.turn();
  bench.nowMs = 100;
  bench.fail(new KvraftError('TIMEOUT', 'no leader'));
  const [outcome] = early;
  assert.ok(outcome !== undefined && !outcome.ok);
  assert.equal(outcome.error.outcome, 'not-applied');
  assert.equal(bench.execute().command, 'register');
  bench.nextBatch();
  const [answer] = late;
  assert.ok(answer !== undefined && answer.ok);
});

test('a server that stops fails its waiting calls', () => {
  const bench = new Bench();
  const outcomes = bench.write('a');
  bench.turn();
  bench.fail(new KvraftError('STOPPED', 'stopping'));
  const [outcome] = outcomes;
  assert.ok(outcome !== undefined && !outcome.ok);
  assert.equal(outcome.error.code, 'STOPPED');
});

test('a write whose large reply was executed in a snapshot fails with an unknown outcome, and is not repeated', () => {
  const bench = opened();
  bench.machine.upgrade(RELEASE, 0);
  const outcomes: WriteOutcome[] = [];
  const swap = (): void => {
    const op = { op: 'getset', key: 'a', value: Buffer.alloc(300_000) } as const;
    bench.service.write([op], 500, (outcome) => outcomes.push(outcome));
    bench.pass(10);
  };
  for (let round = 0; round < 2; round++) {
    swap();
    bench.nextBatch();
  }
  assert.equal(outcomes[1]?.ok && outcomes[1].results[0]?.value?.length, 300_000);
  swap();
  bench.machine.apply(bench.proposed[0]!.bytes, bench.nowMs);
  const { version } = bench.machine;
  bench.execute(true);
  const [, , lost] = outcomes;
  assert.ok(lost?.ok === false && lost.error.outcome === 'unknown');
  assert.match(lost.error.message, /may have been executed/);
  assert.deepEqual([bench.proposed.length, bench.machine.version], [0, version]);
});

test('no batch gets further ahead of an unanswered one than its session allows', () => {
  const bench = opened();
  bench.write('stuck', Infinity);
  bench.pass(10);
  const stuck = bench.proposed.shift()!;
  let batches = 1;
  for (; batches <= limits.sessionRepliesMax; batches++) {
    bench.write('a', Infinity);
    bench.pass(10);
    if (bench.proposed.length === 0) break;
    bench.nextBatch();
  }
  assert.equal(batches, limits.sessionRepliesMax);
  bench.proposed.push(stuck);
  bench.nextBatch();
  assert.equal(bench.nextBatch().ops.length, 1);
});
