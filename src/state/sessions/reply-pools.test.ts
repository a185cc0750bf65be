import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BatchCommand, Op } from '../../api/ops.ts';
import type { Reply } from '../../api/replies.ts';
import { createPrng } from '../../base/prng.ts';
import { limits } from '../../common/limits.ts';
import { RELEASE } from '../../common/releases.ts';
import { decodeCommand, encodeCommand, type Command } from '../commands.ts';
import type { KvOptions } from '../options.ts';
import { append, checkSaved, open, register, run, set, textOf } from '#test/support/state/kv.js';

const KIB = 1024;
const MIB = 1024 * KIB;
const { replySparedMs } = limits;

const touch = (key: string): Op => ({ op: 'touch', key, ttlMs: 0 });
const getset = (key: string, text: string): Op => ({ op: 'getset', key, value: Buffer.from(text) });
const redis = (...commands: string[][]): Op => ({
  op: 'redis',
  request: { database: 0, resp: 2, commands, watched: [] },
});

/** The statuses of the operations, or that of the reply. */
const statuses = (reply: Reply): string =>
  reply.status === 'ok' ? reply.results.map(({ status }) => status).join() : reply.status;

class Bench {
  readonly opened;
  readonly #options: Partial<KvOptions>;
  nowMs = 1;

  constructor(options: Partial<KvOptions> = {}) {
    this.#options = { valueBytesMax: limits.valueBytesCeiling, ...options };
    this.opened = open(this.#options);
    this.machine.upgrade(RELEASE, 0);
  }

  get machine() {
    return this.opened.machine;
  }

  run(command: Command): Reply {
    return run(this.machine, command, this.nowMs);
  }

  /** The first batch of a new session. */
  first(ops: readonly Op[], more: Partial<BatchCommand> = {}): BatchCommand {
    const session = register(this.machine, this.nowMs);
    return { command: 'batch', session, number: 1, lowest: 1, atomic: false, ops, ...more };
  }

  /** Stores a value, and leaves no session behind. */
  put(key: string, bytes: number): void {
    const batch = this.first([set(key, 'v'.repeat(bytes))]);
    assert.equal(statuses(this.run(batch)), 'ok');
    this.run({ command: 'end-session', session: batch.session });
  }

  /** Lets new sessions run these operations, a millisecond apart, until one is deferred. Returns their batches. */
  exhaust(ops: readonly Op[]): { held: BatchCommand[]; deferred: BatchCommand } {
    const held: BatchCommand[] = [];
    for (; held.length < 200; this.nowMs++) {
      const batch = this.first(ops);
      if (statuses(this.run(batch)).includes('deferred')) return { held, deferred: batch };
      held.push(batch);
    }
    assert.fail('the replies have no bound');
  }

  /** Returns a machine that has loaded the saved state. */
  restarted() {
    checkSaved(this.opened);
    const { machine } = open(this.#options, this.opened.storage.copy());
    assert.equal(machine.stateHash(), this.machine.stateHash());
    assert.equal(machine.recordedReplyBytes, this.machine.recordedReplyBytes);
    return machine;
  }
}

const next = (batch: BatchCommand, ops = batch.ops): BatchCommand => ({
  ...batch,
  number: batch.number + 1,
  lowest: batch.number + 1,
  ops,
});

test("a server's large reply is returned once, and only its execution is recorded", () => {
  const bench = new Bench();
  bench.put('a', MIB);
  const batch = bench.first([getset('a', 'new'), append('b', 'x')], { isServer: true });
  const reply = bench.run(batch);
  assert.equal(reply.status === 'ok' && reply.results[0]?.value?.length, MIB);
  assert.ok(bench.machine.recordedReplyBytes < KIB);
  for (const machine of [bench.restarted(), bench.machine]) {
    assert.equal(run(machine, batch, 1).status, 'results-lost');
    assert.equal(textOf(machine, 'b'), 'x');
  }
});

test("a server's replies are recorded up to its share, and its batches never wait", () => {
  const bench = new Bench();
  bench.put('a', 100 * KIB);
  const first = bench.first([touch('a')], { isServer: true });
  const batches = Array.from({ length: 100 }, (_, at) => ({ ...first, number: at + 1 }));
  for (const batch of batches) assert.equal(statuses(bench.run(batch)), 'ok');
  assert.equal(batches.filter((batch) => bench.run(batch).status === 'ok').length, 5);
  bench.exhaust([touch('a')]);
  assert.equal(statuses(bench.run(bench.first([touch('a')], { isServer: true }))), 'ok');
});

test("a client's write waits while its reply does not fit, and smaller replies do not", () => {
  const bench = new Bench();
  bench.put('a', MIB);
  bench.put('medium', 10 * KIB);
  const { held } = bench.exhaust([touch('a')]);
  assert.equal(held.length, 8);
  const swap = bench.first([append('b', 'x'), getset('a', 'new'), append('b', 'y')]);
  assert.equal(statuses(bench.run(swap)), 'ok,deferred,deferred');
  assert.equal(
    statuses(bench.run(bench.first([append('b', 'z'), getset('a', 'new')], { atomic: true }))),
    'deferred,deferred',
  );
  assert.equal(statuses(bench.run(bench.first([touch('medium'), append('c', 'x')]))), 'ok,ok');
  assert.equal(textOf(bench.machine, 'a')?.length, MIB);
  assert.equal(textOf(bench.machine, 'b'), 'x');

  bench.run({ command: 'keep-alive', session: held[0]!.session, lowest: 2 });
  assert.equal(statuses(bench.run(swap)), 'ok,deferred,deferred', 'a second copy does not run');
  assert.equal(statuses(bench.run(next(swap, swap.ops.slice(1)))), 'ok,ok');
  assert.equal(textOf(bench.machine, 'a'), 'new');
});

test('a batch whose statuses do not fit is deferred whole, and stays so', () => {
  const bench = new Bench();
  const ops = Array.from({ length: 4_096 }, () => ({ op: 'check', key: 'a', version: null }) as const);
  const { deferred, held } = bench.exhaust(ops);
  const refusal = bench.run(deferred);
  for (const { session } of held) bench.run({ command: 'end-session', session });
  assert.ok(bench.machine.recordedReplyBytes < KIB);
  assert.deepEqual(run(bench.restarted(), deferred, bench.nowMs), refusal);
  assert.equal(statuses(refusal), ops.map(() => 'deferred').join());
});

test('a value of the largest size is recorded, whatever its pool holds', () => {
  const bench = new Bench();
  bench.put('a', limits.valueBytesCeiling);
  bench.put('b', MIB);
  bench.run(bench.first([touch('b')]));
  const swap = bench.first([getset('a', 'new')]);
  bench.run(swap);
  const again = run(bench.restarted(), swap, 1);
  assert.equal(again.status === 'ok' && again.results[0]?.value?.length, limits.valueBytesCeiling);
});

test('a Redis reply that RPC cannot send is recorded as the error that its client gets', () => {
  const bench = new Bench();
  bench.put('redis/0/a', 10 * MIB);
  const batch = bench.first([redis(['GET', 'a'], ['GETDEL', 'a'])]);
  bench.run(batch);
  assert.ok(bench.machine.recordedReplyBytes < KIB);
  const again = bench.run(batch);
  assert.ok(again.status === 'ok');
  assert.match(Buffer.from(again.results[0]!.value!).toString(), /^-ERR the commands were executed/);
});

test('overdue replies are evicted oldest first, only for another reply, and their batches never run again', () => {
  const bench = new Bench();
  bench.put('a', MIB);
  const { held, deferred } = bench.exhaust([touch('a'), append('log', 'x')]);
  bench.nowMs += 10 * replySparedMs;
  for (const { session } of held) bench.run({ command: 'keep-alive', session });
  assert.equal(statuses(bench.run(held[0]!)), 'ok,ok');
  assert.equal(statuses(bench.run(next(deferred))), 'ok,ok', 'keep-alives protect no reply');
  for (const machine of [bench.restarted(), bench.machine]) {
    const lost = held.map((batch) => run(machine, batch, bench.nowMs).status === 'results-lost');
    assert.deepEqual(lost, [true, true, false, false, false, false, false, false]);
    assert.equal(textOf(machine, 'log')?.length, held.length + 1);
    assert.equal(statuses(run(machine, next(held[0]!), bench.nowMs)), 'ok,ok', 'the session continues');
  }
});

test('after an outage, clients get new time to fetch their replies', () => {
  const bench = new Bench();
  const outage = { lastStampMs: 1, durationMs: 60_000 };
  assert.equal(bench.machine.resumeCommand(outage, false), null);
  bench.put('a', MIB);
  const { deferred } = bench.exhaust([touch('a')]);
  bench.machine.apply(bench.machine.resumeCommand(outage, false)!, (bench.nowMs += outage.durationMs));
  assert.equal(statuses(bench.run(next(deferred))), 'deferred');
  bench.nowMs += replySparedMs;
  assert.equal(statuses(bench.run(next(next(deferred)))), 'ok');
});

test('a busy client cannot keep the space for large replies', () => {
  const bench = new Bench();
  bench.put('a', 9 * MIB);
  const { held, deferred } = bench.exhaust([touch('a')]);
  assert.equal(statuses(bench.run(next(held[0]!))), 'deferred');
  assert.equal(statuses(bench.run(next(deferred))), 'ok');
});

for (const clients of [4, 12]) {
  test(`${clients} busy clients with smaller replies cannot starve a larger one`, () => {
    const bench = new Bench();
    bench.put('a', MIB);
    bench.put('b', 9 * MIB);
    const busy = Array.from({ length: clients }, () => bench.first([touch('a')]));
    for (const batch of busy) bench.run(batch);
    bench.run(next(busy[0]!));
    assert.equal(statuses(bench.run(bench.first([touch('b')]))), 'ok');
  });
}

test('while the small replies fill their pool, each session executes only its lowest batch', () => {
  const bench = new Bench({ replyPoolBytes: [1_500, MIB, MIB] });
  const first = bench.first([append('a', 'x')]);
  const verdicts = [1, 2, 3, 4, 5, 6, 7].map((number) => statuses(bench.run({ ...first, number })));
  assert.deepEqual(verdicts, ['ok', 'ok', 'ok', 'ok', 'ok', 'ok', 'window-full']);
  const other = bench.first([append('a', 'x')]);
  assert.equal(statuses(bench.run({ ...other, number: 2 })), 'window-full');
  assert.equal(statuses(bench.run(other)), 'ok');
});

test('the commands of bounded replies survive their encoding', () => {
  const batch = {
    command: 'batch',
    session: 1,
    number: 2,
    lowest: 1,
    atomic: false,
    isServer: true,
  } as const;
  const commands: Command[] = [
    { ...batch, ops: [set('a', 'x')] },
    { ...batch, ops: [touch('a')], access: { user: 1, version: 2 } },
    { command: 'keep-alive', session: 1, lowest: 2 },
    { command: 'keep-alive', session: 1, user: 20, lowest: 2 },
  ];
  for (const command of commands) {
    assert.deepEqual(decodeCommand(encodeCommand(command)), command);
  }
});

test('random batches run at most once within the bound, and a restart changes no outcome', () => {
  const options = {
    replyPoolBytes: [4_000, 4_000, 8_000],
    pooledReplyBytesMax: [400, 1_000],
    replySparedMs: 30,
  } as const;
  const sizes = [1, 300, 2_000];
  const prng = createPrng(1);
  const bench = new Bench(options);
  for (const bytes of sizes) bench.put(`k${bytes}`, bytes);
  const latest = Array.from({ length: 12 }, (_, at) => bench.first([], at < 2 ? { isServer: true } : {}));
  const sent: BatchCommand[] = [];
  const seen = new Set<string>();
  let twin = bench.restarted();
  for (let step = 0; step < 2_000; step++) {
    bench.nowMs += prng.below(2);
    const at = prng.below(latest.length);
    const last = latest[at]!;
    const ops = [touch(`k${sizes[prng.below(sizes.length)]}`), append(`token${step}`, 'x')];
    latest[at] = { ...next(last, ops), ...(prng.chance(0.8) && { lowest: last.lowest }) };
    sent.push(latest[at]);
    // Send one of the recent batches, so that some are repeated, some are reordered and some are lost.
    const batch = sent[Math.max(0, sent.length - 1 - prng.below(30))]!;
    const reply = bench.run(batch);
    assert.equal(statuses(run(twin, batch, bench.nowMs)), statuses(reply));
    seen.add(statuses(reply));
    if (step % 100 === 0) twin = bench.restarted();
    assert.equal(twin.stateHash(), bench.machine.stateHash());
    // A pool can be exceeded by one reply, by each client's lowest batch, and by the markers of each server's unacknowledged ones.
    assert.ok(bench.machine.recordedReplyBytes <= 16_000 + 1_000 + 2_400 + 10 * 400 + 2 * 20 * 256);
  }
  for (let step = 0; step < sent.length; step++) assert.notEqual(textOf(bench.machine, `token${step}`), 'xx');
  assert.deepEqual([...seen].sort(), ['deferred,deferred', 'ok,ok', 'results-lost', 'stale', 'window-full']);
});
