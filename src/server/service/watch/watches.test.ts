import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import { Guard } from '../../../common/guard.ts';
import { limits } from '../../../common/limits.ts';
import { RELEASE } from '../../../common/releases.ts';
import { createPrng } from '../../../base/prng.ts';
import { rangeOf } from '../../../api/transaction.ts';
import { Client, open, remove, run, set } from '#test/support/state/kv.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';
import { readChanges, type ChangePage } from './pages.ts';
import { TransactionReader } from './transaction-reader.ts';
import type { Watch, WatchRequest } from './watch.ts';
import { largeCase, sample } from '#test/support/full.js';

const PAGE = { changesMax: 100, bytesMax: Infinity };
const LIKE_ETCD = { needsFullAccess: true, withPrevious: true, byTransaction: true };

interface Follower {
  readonly watch: Watch<ChangePage>;
  readonly pages: ChangePage[];
  readonly errors: string[];
}

const versionsOf = ({ pages }: Follower): number[] =>
  pages.flatMap(({ changes }) => changes.map(({ version }) => version));

/** A service on a manual clock, which counts the changes and keys that are read from the history. */
class Bench {
  readonly clock = new ManualClock();
  readonly machine;
  readonly service;
  readonly #client;
  read = 0;
  lastFailure = '';

  constructor(...options: Parameters<typeof open>) {
    const { machine } = open(...options);
    this.machine = machine;
    this.service = new TestService(this.clock, machine);
    this.#client = new Client(machine);
    const [changes, changedKeys] = [
      machine.past.changes.bind(machine.past),
      machine.past.changedKeys.bind(machine.past),
    ];
    const counted = <T extends { readonly length: number }>(found: T): T => {
      this.read += found.length;
      return found;
    };
    machine.past.changes = (...query) => counted(changes(...query));
    machine.past.changedKeys = (...query) => counted(changedKeys(...query));
  }

  write(keys: readonly string[], isAtomic = false): void {
    const ops = keys.map((key) => set(key, 'v'));
    this.#client.batch(1, ops, isAtomic);
  }

  remove(key: string): void {
    this.#client.do(1, remove(key));
  }

  fill(count: number): void {
    for (let i = 0; i < count; i += 1_000) this.write(Array.from({ length: 1_000 }, (_, j) => `other/${j}`));
  }

  /** Runs turns of the event loop until nothing is due. */
  settle(): void {
    while (this.clock.isBusy) this.clock.advance(0);
  }

  open(prefix: string, from: number, options: Partial<WatchRequest> = {}): Follower | KvraftError {
    const pages: ChangePage[] = [];
    const errors: string[] = [];
    const wants = { wantsPuts: true, wantsDeletes: true, wantsPrevious: true };
    const reader = new TransactionReader({ ...PAGE, ...wants, heldBytesMax: Infinity });
    const watch: Watch<ChangePage> | KvraftError = this.service.watch.open<ChangePage>(
      { principal: this.service.self, ranges: [rangeOf(prefix)], from, wantsProgress: true, ...options },
      {
        read: (cursor) => (options.byTransaction === true ? reader.read(cursor) : readChanges(cursor, PAGE)),
        hasCapacity: () => true,
        blocked: () => assert.fail('there is capacity'),
        deliver: (page) => {
          pages.push(page);
          if (!(watch instanceof KvraftError)) watch.resume();
        },
        fail: ({ code, message }) => {
          errors.push(code);
          this.lastFailure = message;
        },
      },
    );
    return watch instanceof KvraftError ? watch : { watch, pages, errors };
  }

  follow(...request: Parameters<Bench['open']>): Follower {
    const follower = this.open(...request);
    if (follower instanceof KvraftError) throw follower;
    return follower;
  }
}

for (const [kind, options] of Object.entries({ plain: {}, 'by transaction': LIKE_ETCD }))
  test(`without a history, a ${kind} watch gets only the values that have existed since it began`, () => {
    const bench = new Bench();
    bench.machine.upgrade(RELEASE, 0);
    const change = { action: 'set-quota', prefix: 'secret/', history: false } as const;
    new Client(bench.machine).do(0, { op: 'access', change });
    const live = bench.follow('', 0, options);
    bench.write(['secret/a', 'plain']);
    bench.remove('secret/a');
    bench.write(['plain', 'secret/b']);
    const late = bench.follow('', 1, options);
    const resumed = bench.follow('', 1, { ...options, since: live.watch.since });
    const others = [bench.follow('plain', 1, options), bench.follow('', 4, options)];
    bench.settle();
    assert.deepEqual([late.errors, late.pages], [['COMPACTED'], []]);
    assert.match(bench.lastFailure, /history off for the prefix "secret\/": read the keys again/);
    for (const follower of [live, resumed]) assert.deepEqual(versionsOf(follower), [1, 2, 3, 4, 5]);
    assert.deepEqual(others.map(versionsOf), [
      [2, 4],
      [4, 5],
    ]);
  });

test('a watch gets the changes of one iteration in one page, and idle watches cause no reads', () => {
  const bench = new Bench();
  const busy = bench.follow('a', 0);
  for (let i = 0; i < 1_000; i++) bench.follow(`idle/${i}`, 0);
  bench.fill(1_000);
  bench.settle();
  assert.equal(bench.read, 0);
  bench.write(['a']);
  bench.write(['ab']);
  assert.equal(busy.pages.length, 0, 'not inside the call that applied them');
  bench.settle();
  assert.deepEqual([busy.pages.length, versionsOf(busy), bench.read], [1, [1_001, 1_002], 2]);
});

test('watches that resume far behind share one scan, in whatever order they arrive', largeCase, () => {
  const bench = new Bench();
  bench.fill(60_000);
  const followers = Array.from({ length: 300 }, (_, i) =>
    bench.follow(`w${i}/`, 1 + ((i * 7_919) % 300) * 200),
  );
  bench.write(followers.map((_, i) => `w${i}/key`));
  bench.settle();
  assert.deepEqual(
    followers.map(versionsOf),
    followers.map((_, i) => [60_001 + i]),
  );
  assert(bench.read < 1.5 * bench.machine.version, `${bench.read} changes were read`);
});

test('a long scan does not delay a watch that is up to date', () => {
  const bench = new Bench();
  bench.fill(40_000);
  bench.write(['late', 'near']);
  const [late, near] = [bench.follow('late', 1), bench.follow('near', 40_000)];
  bench.clock.advance(0);
  assert.deepEqual([versionsOf(late), versionsOf(near)], [[], [40_002]]);
  bench.settle();
  assert.deepEqual(versionsOf(late), [40_001]);
});

test('idle watches get progress at a limited rate until none is far behind, also after the writes have stopped', () => {
  const bench = new Bench();
  const followers = Array.from({ length: 120 }, (_, i) => bench.follow(`idle/${i % 2}`, 0));
  const silent = bench.follow('idle/', 0, { wantsProgress: false });
  const notified = (): number => followers.filter(({ pages }) => pages.length > 0).length;
  const tick = (): number => {
    bench.settle();
    bench.clock.advance(100);
    bench.settle();
    return notified();
  };
  bench.fill(4_000);
  assert.equal(tick(), 0);
  bench.fill(1_000);
  assert.deepEqual([tick(), tick(), tick(), tick()], [50, 100, 120, 120]);
  for (const { pages } of followers) assert.deepEqual(pages, [{ changes: [], isEmpty: true, next: 5_001 }]);
  assert.deepEqual([silent.pages, bench.read], [[], 0]);
});

test('an idle watch gets progress when a compaction has passed its position', () => {
  const bench = new Bench();
  const { pages } = bench.follow('idle', 0, { withPrevious: true });
  bench.write(['a', 'b', 'c']);
  run(bench.machine, { command: 'compact', version: 3 }, 1);
  bench.settle();
  bench.clock.advance(100);
  assert.equal(pages.at(-1)?.next, 4);
});

test('a watch is not left waiting when versions are skipped', () => {
  const bench = new Bench();
  const follower = bench.follow('a', 0);
  run(bench.machine, { command: 'raise-versions', above: 10 }, 1);
  bench.write(['b']);
  bench.settle();
  assert.deepEqual([follower.errors, bench.service.watch.count], [['COMPACTED'], 0]);
});

test('a watch from a future version survives the compaction of earlier changes', () => {
  const bench = new Bench();
  const follower = bench.follow('a', 6, LIKE_ETCD);
  bench.write(['a1', 'a2', 'a3']);
  run(bench.machine, { command: 'compact', version: 3 }, 1);
  bench.settle();
  bench.write(['a4']);
  bench.write(['a5', 'a6'], true);
  run(bench.machine, { command: 'compact', version: 6 }, 1);
  bench.settle();
  assert.deepEqual([versionsOf(follower), follower.errors], [[5, 6], []]);
});

test('watches of any start and distance get each change once, whole transactions if they ask, and no progress below their start', () => {
  for (let seed = 1; seed <= sample(4); seed++) {
    const prng = createPrng(seed);
    const bench = new Bench();
    const { machine } = bench;
    const followers: (Follower & { prefix: string; from: number; byTransaction: boolean })[] = [];
    const key = (): string => `${'abc'[prng.below(3)]}${prng.below(1_000)}`;
    for (let step = 0; step < 150; step++) {
      const choice = prng.below(30);
      if (choice === 0) bench.fill(3_000);
      else if (choice < 12)
        bench.write([...new Set(Array.from({ length: 1 + prng.below(8) }, key))], prng.chance(0.7));
      else if (choice < 18) {
        const byTransaction = prng.chance(0.6);
        const near = Math.max(1, machine.version + 1 - prng.below(10) + (byTransaction ? 9 : 0));
        const from = prng.chance(0.5) ? near : 1 + prng.below(machine.version + 1);
        const prefix = key().slice(0, 1 + prng.below(2));
        followers.push({
          ...bench.follow(prefix, from, byTransaction ? LIKE_ETCD : {}),
          prefix,
          from,
          byTransaction,
        });
      } else bench.clock.advance(prng.below(2) * 100);
      for (const { watch, from } of followers) assert((watch.progress ?? Infinity) >= from - 1);
    }
    bench.settle();
    const all = machine.past.changes(1, Infinity, Infinity, { withPrevious: true });
    assert(all !== 'compacted');
    for (const follower of followers) {
      const { prefix, from, byTransaction, pages } = follower;
      const expected: number[] = all
        .filter(
          ({ key, version, transaction = version }) =>
            key.startsWith(prefix) && (byTransaction ? transaction : version) >= from,
        )
        .map(({ version }) => version);
      assert.deepEqual([versionsOf(follower), follower.errors], [expected, []], `seed ${seed}`);
      for (const { next } of byTransaction ? pages : []) {
        assert(next > from, `seed ${seed}`);
        assert.equal(all[next - 2]?.transaction, next - 1, `seed ${seed}: a page ends with a transaction`);
      }
    }
  }
});

test(
  'after any compaction, a watch from the oldest transaction gets all of it, and an earlier watch is refused',
  largeCase,
  () => {
    let dropped = 0;
    for (let version = 1; version <= 200; version += 3) {
      // Files of about 20 changes, so that some begin in the middle of a transaction.
      const bench = new Bench({ changeLogBytesMax: 100 }, undefined, { bytesMax: 16_000, msMax: Infinity });
      for (let i = 0; i < 30; i++) bench.write('abcdefg'.split(''), true);
      run(bench.machine, { command: 'compact', version }, 1);
      const oldest = bench.machine.revisions.oldestWatchable() || 1;
      assert.equal(oldest, version, 'compaction keeps the start of its transaction');
      if (bench.machine.past.changes(1, 1) === 'compacted') dropped++;
      const follower = bench.follow('', oldest, LIKE_ETCD);
      bench.settle();
      const first = oldest - ((oldest - 1) % 7);
      assert.deepEqual(
        versionsOf(follower),
        Array.from({ length: 211 - first }, (_, i) => first + i),
      );
      if (oldest > 1) assert.throws(() => bench.follow('', oldest - 1, LIKE_ETCD), { code: 'COMPACTED' });
      assert.equal(bench.service.watch.count, 1);
    }
    assert(dropped > 40, `only ${dropped} compactions dropped a file`);
  },
);

test('watches, waits for a change and waits for a lock share one limit, and release it', () => {
  const bench = new Bench();
  const { watch: watches, self: principal } = bench.service;
  bench.write(['lock']);
  const outcomes: (string | null)[] = [];
  const waitForLock = (): (() => void) =>
    watches.waitForLock({ principal, key: 'lock', sinceMs: 0, deadlineMs: Infinity }, (refusal) =>
      outcomes.push(refusal?.code ?? null),
    );
  const cancel = waitForLock();
  bench.settle();
  watches.onNextChange(principal, rangeOf('changed'), 0, () => outcomes.push('changed'));
  const followers = Array.from({ length: limits.watchesMax - 2 }, (_, i) =>
    bench.follow('k', 0, i % 2 === 0 ? LIKE_ETCD : {}),
  );
  assert.throws(() => bench.follow('k', 0), { code: 'OVERLOADED', retryable: true, message: /32768/ });
  assert(watches.onNextChange(principal, rangeOf('k'), 0, () => undefined) instanceof KvraftError);
  waitForLock();
  bench.settle();
  bench.write(['changed']);
  bench.settle();
  assert.deepEqual(outcomes, ['OVERLOADED', 'changed']);
  cancel();
  for (const { watch } of [...followers, ...followers]) watch.close();
  assert.deepEqual([watches.count, bench.machine.isWatched], [0, false]);
});

test('an exception in a protocol reaches the guard of its connection, and other watches continue', () => {
  const bench = new Bench();
  const { watch: watches, gate } = bench.service;
  const caught: unknown[] = [];
  const guard = new Guard(
    (error) => caught.push(error),
    () => undefined,
  );
  const principal = gate.principal({ address: '', certificate: null, guard });
  const bug = (): never => assert.fail('a bug');
  bench.write(['lock']);
  watches.onNextChange(principal, rangeOf('lock'), 0, bug);
  watches.waitForLock({ principal, key: 'lock', sinceMs: 0, deadlineMs: Infinity }, bug);
  watches.position(principal, rangeOf(''), Infinity, bug);
  const ahead = { principal, ranges: [rangeOf('')], from: 100, wantsProgress: false };
  watches.open(ahead, { read: bug, hasCapacity: bug, blocked: bug, deliver: bug, fail: bug });
  const other = bench.follow('lock', 0);
  bench.settle();
  bench.remove('lock');
  bench.settle();
  assert.deepEqual([caught.length, versionsOf(other), watches.count], [4, [2], 1]);
});
