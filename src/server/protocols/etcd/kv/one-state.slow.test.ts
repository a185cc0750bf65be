/** Compares the etcd port with a model in which every deletion is immediate, however the store spreads out the work. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng, type Prng } from '../../../../base/prng.ts';
import { decodeBlock } from '../../../../state/backup/backup-block.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { StateBackup } from '../../../../state/backup/backup.ts';
import { bytes, set } from '#test/support/state/kv.js';
import { isInRange, type KeyRange } from '../../../../api/transaction.ts';
import { readChanges, type ChangePage } from '../../../service/watch/pages.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { KeyValue } from '../wire/messages/header.ts';
import type { RequestOp } from '../wire/messages/kv.ts';
import { boundsOf, KvBench, textOf, type Watching } from '#test/support/server/protocols/etcd/kv/kv-bench.js';
import { soak } from '#test/support/full.js';

const seeds = soak ? 1_000 : 12;
const OPTIONS = {
  eagerKeysMax: 3,
  expiredKeysMax: 1,
  purgedRecordsMax: 2,
  sessionReplyBytesMax: 600,
  sessionTtlMs: 1e12,
};
/** Keys with a TTL, whose deletions watches can get late. */
const WITH_TTL = 't';
const ALL: KeyRange = { start: '', end: null };

type Pairs = readonly (readonly [key: string, value: string])[];

const pairsOf = (kvs: readonly ValueOf<typeof KeyValue>[]): Pairs =>
  kvs.map(({ key, value }) => [textOf(key), textOf(value)]);
const sorted = (pairs: Iterable<readonly [string, string]>): Pairs =>
  [...pairs].sort(([a], [b]) => (a < b ? -1 : 1));
const inRange = (pairs: Pairs, range: KeyRange): Pairs => pairs.filter(([key]) => isInRange(range, key));
const withoutTtl = (pairs: Pairs): Pairs => pairs.filter(([key]) => !key.startsWith(WITH_TTL));

/** The values that each key has had, with null for a deletion. */
class Timelines extends Map<string, (string | null)[]> {
  add(key: string, value: string | null): void {
    this.set(key, [...(this.get(key) ?? []), value]);
  }
}

/** A watcher of the RPC and HTTP APIs, which gets the removals instead of an announcement. It reconnects after every page. */
class Follower {
  readonly seen = new Timelines();
  from = 1;

  /** Resumes from the position that the server reported, or else from the last event. */
  poll(bench: KvBench, usesPosition: boolean): void {
    const pages: ChangePage[] = [];
    const watch = bench.service.watch.open<ChangePage>(
      { principal: bench.service.self, ranges: [ALL], from: this.from, wantsProgress: true },
      {
        read: (cursor) => readChanges(cursor, { changesMax: 5, bytesMax: Infinity }),
        hasCapacity: () => true,
        blocked: () => assert.fail(),
        deliver: (page) => pages.push(page),
        fail: (error) => assert.fail(error),
      },
    );
    assert(!(watch instanceof Error));
    bench.settle(() => pages.length > 0);
    watch.close();
    for (const { type, key, record, version } of pages[0]?.changes ?? []) {
      assert(version >= this.from, 'each event has a version of its own, in order');
      this.from = version + 1;
      if (type !== 'flush') this.seen.add(key, record && textOf(record.value));
      else for (const [key, values] of this.seen) if (values.at(-1) !== null) this.seen.add(key, null);
    }
    if (usesPosition) this.from = watch.next;
  }
}

class Run {
  readonly bench = new KvBench(OPTIONS);
  readonly #timelines = new Timelines();
  readonly #follower = new Follower();
  readonly #prng: Prng;
  readonly #keys = new Map<string, { value: string; lease: number; endMs: number }>();
  /** The log time at which each lease ends. */
  readonly #leases = new Map<number, number>();
  readonly #states = new Map<number, Pairs>([[1, []]]);
  readonly #watches: (Watching & { range: KeyRange; after: number })[] = [];
  readonly #pins: { pin: ReturnType<KvBench['opened']['machine']['pin']>; state: Pairs }[] = [];
  #values = 0;

  constructor(seed: number) {
    this.#prng = createPrng(seed);
    for (const prefix of ['a', 'b1'])
      this.bench.write({ op: 'access', change: { action: 'set-quota', prefix, keys: 1_000 } });
  }

  step(): void {
    const prng = this.#prng;
    const { bench } = this;
    const choice = prng.below(100);
    if (choice < 40) for (let i = prng.below(6); i >= 0; i--) this.#put(this.#key());
    else if (choice < 45)
      for (let i = prng.below(7); i >= 0; i--) this.#put(`${WITH_TTL}${prng.below(9)}`, 30);
    else if (choice < 52)
      this.#leases.set(bench.write({ op: 'lease-grant', ttlMs: 100 })[0]?.lease ?? 0, bench.stampMs + 100);
    else if (choice < 56) this.#revoke();
    else if (choice < 72) this.#transact();
    else if (choice < 88) this.#pass(prng.below(40));
    else if (choice < 89) {
      bench.write({ op: 'flush' });
      for (const key of this.#keys.keys()) this.#delete(key);
    } else if (choice < 91) {
      bench.restart();
      this.#pins.length = 0;
    } else if (choice < 94) this.#pins.push({ pin: bench.opened.machine.pin(), state: this.#state });
    else this.#watch();
    if (prng.chance(0.1))
      for (let i = prng.below(12); i >= 0; i--) this.#follower.poll(bench, prng.chance(0.5));
    this.#check();
  }

  /** Lets the store finish its work, and checks everything that has seen the run. */
  finish(): void {
    const { bench } = this;
    const { machine, storage } = bench.opened;
    do this.#pass(200);
    while ((machine.nextDeadlineMs() ?? Infinity) < 1e11);
    this.#check();
    bench.settle();
    assert.equal(
      [...storage.range({ start: 'k', end: 'l' })].length,
      this.#keys.size,
      'no hidden record is left',
    );
    for (const { prefix, used } of machine.quotas)
      assert.equal(used.keys, this.#state.filter(([key]) => key.startsWith(prefix)).length);
    for (const { pin, state } of this.#pins) {
      const { entries } = pin.range({ ...ALL, limit: Infinity, bytesMax: Infinity });
      assert.deepEqual(
        entries.map(({ key, record }) => [key, textOf(record.value)]),
        state,
      );
    }
    for (const watch of this.#watches) this.#replay(watch);
    while (this.#follower.from <= machine.version) this.#follower.poll(bench, true);
    assert.deepEqual(this.#follower.seen, this.#timelines, 'a key is deleted before it is written again');
    bench.restart();
  }

  get #state(): Pairs {
    return sorted([...this.#keys].map(([key, { value }]) => [key, value]));
  }

  #set(key: string, value: string, lease = 0, endMs = Infinity): void {
    this.#keys.set(key, { value, lease, endMs });
    this.#timelines.add(key, value);
  }

  #delete(key: string): void {
    this.#keys.delete(key);
    this.#timelines.add(key, null);
  }

  #pick<T>(items: Iterable<T>): T | undefined {
    const all = [...items];
    return all[this.#prng.below(all.length || 1)];
  }

  #key(): string {
    return `${this.#pick('abc')}${this.#prng.below(3)}${this.#prng.below(3)}`;
  }

  #range(): KeyRange {
    const start = this.#key().slice(0, this.#prng.below(3));
    return { start, end: this.#prng.chance(0.3) ? null : `${start}~` };
  }

  #value(): string {
    return String(this.#values++).padEnd(this.#prng.chance(0.2) ? 100 : 1, '.');
  }

  #put(
    key: string,
    ttlMs = 0,
    lease = this.#prng.chance(0.7) ? (this.#pick(this.#leases.keys()) ?? 0) : 0,
  ): void {
    const value = this.#value();
    assert.equal(this.bench.write(set(key, value, { lease, ttlMs }))[0]?.status, 'ok');
    this.#set(key, value, lease, ttlMs === 0 ? Infinity : this.bench.stampMs + ttlMs);
    this.#record(this.bench.revision);
  }

  #revoke(): void {
    const lease = this.#pick(this.#leases.keys());
    if (lease === undefined) return;
    this.bench.write({ op: 'lease-revoke', lease });
    this.#leases.set(lease, 0);
    this.#expire();
  }

  #expire(): void {
    const { stampMs } = this.bench;
    for (const [lease, endMs] of this.#leases) if (endMs <= stampMs) this.#leases.delete(lease);
    for (const [key, { lease, endMs }] of this.#keys)
      if (endMs <= stampMs || (lease !== 0 && !this.#leases.has(lease))) this.#delete(key);
  }

  /** Either an expire command or a write is the first to see the new time. */
  #pass(ms: number): void {
    const { bench } = this;
    bench.stampMs += ms;
    const isLeaseDue = [...this.#leases.values()].some((endMs) => endMs <= bench.stampMs);
    this.#expire();
    if (isLeaseDue && this.#prng.chance(0.5)) this.#put(this.#key(), 0, 0);
    else bench.expire();
  }

  #transact(): void {
    const prng = this.#prng;
    const success: Draft<RequestOp>[] = [];
    const expected: { count: number; kvs: Pairs }[] = [];
    const written = new Set<string>();
    // A transaction can put keys into a range that it deletes only if that range has no end.
    const hasPuts = prng.chance(0.5);
    for (let i = prng.below(4); i >= 0; i--) {
      const prev_kv = prng.chance(0.5);
      const key = this.#key();
      const kind = this.#pick(['get', 'delete', ...(hasPuts && !written.has(key) ? ['put', 'put'] : [])]);
      const range =
        kind === 'put'
          ? { start: key, end: `${key}\0` }
          : { ...this.#range(), ...(hasPuts && kind === 'delete' && { end: null }) };
      const before = inRange(this.#state, range);
      expected.push({
        count: kind === 'put' ? 0 : before.length,
        kvs: kind === 'get' || prev_kv ? before : [],
      });
      if (kind === 'get') success.push({ request_range: boundsOf(range.start, range.end) });
      else if (kind === 'delete') {
        success.push({ request_delete_range: { ...boundsOf(range.start, range.end), prev_kv } });
        for (const [key] of before) this.#delete(key);
      } else {
        const value = this.#value();
        success.push({ request_put: { key: bytes(key), value: bytes(value), prev_kv } });
        written.add(key);
        this.#set(key, value);
      }
    }
    const { header, responses } = this.bench.ask('Txn', { success });
    const results = responses.map(
      ({ response_range: get, response_delete_range: remove, response_put: put }) => ({
        count: get?.count ?? remove?.deleted ?? 0,
        kvs: pairsOf(get?.kvs ?? remove?.prev_kvs ?? (put?.prev_kv ? [put.prev_kv] : [])),
      }),
    );
    assert.deepEqual(results, expected);
    this.#record(header?.revision ?? 0);
  }

  #watch(): void {
    const range = this.#range();
    const after = this.#pick(this.#states.keys()) ?? 1;
    const request = { ...boundsOf(range.start, range.end), start_revision: after + 1, prev_kv: true };
    this.#watches.push({ ...this.bench.watch(request), range, after });
  }

  #record(revision: number): void {
    const state = this.#state;
    assert.deepEqual(state, this.#states.get(revision) ?? state, `revision ${revision} has one state`);
    this.#states.set(revision, state);
  }

  #check(): void {
    const { bench } = this;
    const { header, kvs } = bench.ask('Range', boundsOf('', null));
    assert.deepEqual(pairsOf(kvs), this.#state);
    this.#record(header?.revision ?? 0);
    assert.equal(bench.ask('Range', { ...boundsOf('', null), count_only: true }).count, this.#keys.size);
    const [revision, state] = this.#pick(this.#states) ?? assert.fail();
    const range = this.#range();
    const earlier = bench.ask('Range', { ...boundsOf(range.start, range.end), revision });
    assert.deepEqual(pairsOf(earlier.kvs), inRange(state, range), `revision ${revision}`);
    if (!this.#prng.chance(0.1)) return;
    const backup = new StateBackup(heldAt(bench.opened, bench.stampMs)).next(Infinity);
    const saved = (decodeBlock(backup ?? Buffer.of()) ?? []).flatMap(([key]) =>
      key.startsWith('k') ? [key.slice(1)] : [],
    );
    assert.deepEqual(
      saved,
      this.#state.map(([key]) => key),
    );
  }

  /** A watch has the state of every revision right after that revision's events, which arrive together. */
  #replay({ responses, range, after }: Watching & { range: KeyRange; after: number }): void {
    const seen = new Map(inRange(this.#states.get(after) ?? [], range));
    const events = responses.flatMap(({ events }) => events);
    let through = after;
    for (const { header, events } of responses.slice(1)) {
      assert(
        events.every(({ kv }) => (kv?.mod_revision ?? 0) > through),
        'a revision is in one response',
      );
      through = header?.revision ?? 0;
    }
    for (const [revision, state] of [...this.#states].sort(([a], [b]) => a - b)) {
      if (revision < after) continue;
      const before = new Map(seen);
      while ((events[0]?.kv?.mod_revision ?? Infinity) <= revision) {
        const { type, kv, prev_kv: previous } = events.shift() ?? assert.fail();
        const key = textOf(kv?.key);
        const expected = seen.has(key) ? before.get(key) : undefined;
        if (!key.startsWith(WITH_TTL)) assert.equal(previous && textOf(previous.value), expected, key);
        if (type === 'PUT') seen.set(key, textOf(kv?.value));
        else assert(seen.delete(key) || key.startsWith(WITH_TTL), `${key} is deleted once`);
      }
      assert.deepEqual(
        withoutTtl(sorted(seen)),
        withoutTtl(inRange(state, range)),
        `a watch at revision ${revision}`,
      );
    }
    assert.deepEqual(sorted(seen), inRange(this.#state, range));
  }
}

test('every revision is one state for reads, transactions, watches, pins and backups', () => {
  let announcements = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const run = new Run(seed);
    try {
      for (let step = 0; step < 120; step++) run.step();
      run.finish();
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
    const changes = run.bench.opened.machine.past.changes(1, Infinity);
    if (changes !== 'compacted')
      announcements += changes.filter(({ type }) => type === 'announcement').length;
  }
  assert(announcements > 5 * seeds, `only ${announcements} deletions were spread out`);
});

test('the `prev_kv` of a key that a transaction changes twice is from the previous revision', () => {
  const put = (key: string): Draft<RequestOp> => ({ request_put: { key: bytes(key), value: bytes('new') } });
  const remove = { request_delete_range: boundsOf('a', 'z') };
  // With the lower limit, an announcement deletes the keys.
  for (const eagerKeysMax of [1, 100]) {
    const bench = new KvBench({ eagerKeysMax });
    for (const key of 'acd') bench.write(set(key, 'old'));
    const { responses } = bench.watch({ ...boundsOf('a', 'c'), filters: ['NOPUT'], prev_kv: true });
    const success = [[put('a'), put('b')], [remove]].map((ops) => ({ request_txn: { success: ops } }));
    bench.ask('Txn', { success });
    bench.settle();
    const events = responses.flatMap(({ events }) => events);
    assert.deepEqual(
      events.map(({ prev_kv: kv }) => kv && [textOf(kv.value), kv.mod_revision]),
      [['old', 2], undefined],
    );
  }
});

test('a transaction that keeps the value of a key that it has deleted fails as a whole', () => {
  const bench = new KvBench();
  bench.write(set('a', 'old'));
  const success = [
    { request_delete_range: boundsOf('', null) },
    { request_put: { key: bytes('a'), ignore_value: true } },
  ];
  assert.throws(() => bench.ask('Txn', { success }), /key not found/);
  assert.equal(bench.revision, 2);
});

test('a key that a transaction deletes and puts again survives a compaction at that revision', () => {
  const bench = new KvBench();
  bench.write(set('a', 'old'));
  const put = { key: bytes('a'), value: bytes('new') };
  bench.ask('Txn', { success: [{ request_delete_range: boundsOf('', null) }, { request_put: put }] });
  const { revision } = bench;
  bench.ask('Compact', { revision });
  bench.write(set('a', 'newer'));
  assert.deepEqual(pairsOf(bench.ask('Range', { key: bytes('a'), revision }).kvs), [['a', 'new']]);
});
