/** Reads and watches of a history that is compacted all the time, compared with those of a replica that keeps all of it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { TestService } from '#test/support/server/service/service.js';
import { checkSaved, Client, open, remove, run, set, textOf as valueOf } from '#test/support/state/kv.js';
import type { Op } from '../../../api/ops.ts';
import { NO_ORIGIN } from '../../../api/redis/request.ts';
import { textOf } from '../../../base/byte-strings.ts';
import { KvraftError } from '../../../common/errors.ts';
import { createPrng, type Prng } from '../../../base/prng.ts';
import { RELEASE } from '../../../common/releases.ts';
import { rangeOf } from '../../../api/transaction.ts';
import { decodeCommand, type ExpireCommand } from '../../../state/commands.ts';
import { scopeOf, scopeOfKey } from '../../../state/format/history-shares.ts';
import type { RecordView } from '../../../state/format/records.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import { readChanges, type ChangePage } from './pages.ts';
import { TransactionReader } from './transaction-reader.ts';
import type { Watch } from './watch.ts';
import { soak } from '#test/support/full.js';

const SEEDS = soak ? 10 : 2;
const STEPS = 600;
const LIMITS = { bytesMax: 256 * 1024, msMax: 3_600_000 };
const OPTIONS = {
  changeLogBytesMax: 20_000,
  separatedBytesMin: 400,
  valueFileBytesMin: 30_000,
  eagerKeysMax: 2,
  expiredKeysMax: 1,
  purgedRecordsMax: 1,
};
const PAGE = { changesMax: 3, bytesMax: Infinity };
const KEYS = ['config/0', 'config/1', 'config/2', 'redis/0/a', 'redis/0/b', 'redis/0/c', 'z'];
const PREFIXES = ['config/', 'config/', 'z', 'redis/0/', ''];

const pick = <T>(prng: Prng, items: readonly T[]): T => items[prng.below(items.length)] as T;
const text = (record: RecordView | null | undefined): string | undefined =>
  record ? textOf(record.value) : undefined;

/** Mostly changes of paged strings. Some transactions, leases and deleted ranges include keys of both shares. */
function drawOps(prng: Prng, step: number, lease: number): Op[] {
  const redis = (...lines: string[]): Op[] => {
    const commands = lines.map((line) => line.split(' '));
    return [{ op: 'redis', request: { database: 0, resp: 2, origin: NO_ORIGIN, commands, watched: [] } }];
  };
  const name = (): string => pick(prng, ['a', 'b', 'c']);
  const change = (): string =>
    `setrange ${name()} ${prng.below(20_000)} ${`${step}.`.repeat(1 + prng.below(900))}`;
  const put = (): Op =>
    set(pick(prng, KEYS), String(step), pick(prng, [{}, { lease }, { lease }, { ttlMs: 9 }]));
  const range = { start: pick(prng, ['', 'config/1', 'redis/']), end: pick(prng, [null, 'redis/0/c']) };
  const ifHeld = [{ step: 'delete', range, withPrevious: false } as const];
  const rare: Op[][] = [
    [{ op: 'flush' }],
    [{ op: 'transaction', transaction: { conditions: [], ifHeld, otherwise: [] } }],
    [{ op: 'lease-revoke', lease }],
    [{ op: 'lease-revoke', lease }],
  ];
  if (prng.chance(0.05)) return pick(prng, rare);
  if (prng.chance(0.2)) return pick(prng, [[put()], [put(), put(), put()], [remove(pick(prng, KEYS))]]);
  if (prng.chance(0.7)) return redis(change());
  return pick(prng, [
    redis(change(), change(), change()),
    redis(change(), `rename ${name()} ${name()}`, change()),
    redis(`copy ${name()} ${name()} replace`),
    redis(`pexpire ${name()} ${1 + prng.below(30)}`),
    redis(`del ${name()}`, change()),
  ]);
}

interface Plan {
  readonly prefix: string;
  readonly from: number;
  readonly byTransaction: boolean;
}

/** A watch that pauses after each page until `resume` is called. */
class Follower {
  readonly events: unknown[] = [];
  error: KvraftError | null = null;
  #paused: Watch<ChangePage> | null = null;
  readonly watch: Watch<ChangePage> | null = null;

  constructor(service: TestService, { prefix, from, byTransaction }: Plan) {
    const wants = { wantsPuts: true, wantsDeletes: true, wantsPrevious: true, heldBytesMax: Infinity };
    const reader = new TransactionReader({ ...PAGE, ...wants });
    const request = { principal: service.self, ranges: [rangeOf(prefix)], from, wantsProgress: false };
    const opened = service.watch.open<ChangePage>(
      { ...request, needsFullAccess: true, withPrevious: byTransaction, byTransaction },
      {
        read: (cursor) => (byTransaction ? reader.read(cursor) : readChanges(cursor, PAGE)),
        hasCapacity: () => true,
        blocked: () => assert.fail('there is capacity'),
        deliver: ({ changes }) => {
          for (const { version, type, key, record, previous } of changes)
            this.events.push([version, type, key, text(record), text(previous)]);
          this.#paused = this.watch;
        },
        fail: (error) => (this.error = error),
      },
    );
    if (opened instanceof KvraftError) this.error = opened;
    else this.watch = opened;
  }

  /** Returns false if the watch was not paused. */
  resume(): boolean {
    const paused = this.#paused;
    this.#paused = null;
    paused?.resume();
    return paused !== null;
  }
}

/** Checks each key at an earlier version. Only a version before the history of its share can be refused. */
function checkReads(machine: KvStateMachine, at: number, values: readonly (string | undefined)[]): void {
  for (const [index, key] of KEYS.entries()) {
    const read = (): unknown[] => [
      text(machine.get(key, { at })),
      text(machine.range({ ...rangeOf(key), limit: 1, bytesMax: 1 }, { at }).entries[0]?.record),
    ];
    if (at < Math.min(machine.version, machine.oldestVersionIn(scopeOfKey(key))))
      assert.throws(read, { code: 'COMPACTED' });
    else assert.deepEqual(read(), [values[index], values[index]], `${key} at ${at}`);
  }
}

/** Returns the number of watches that have started in a gap of the Redis share, and have reached the end. */
function simulate(seed: number): number {
  const prng = createPrng(seed);
  const clock = new ManualClock();
  const opened = open(OPTIONS, undefined, LIMITS);
  const { machine } = opened;
  const whole = open(OPTIONS).machine;
  const [service, wholeService] = [machine, whole].map((each) => new TestService(clock, each)) as [
    TestService,
    TestService,
  ];
  if (seed % 2 === 1) for (const each of [machine, whole]) each.upgrade(RELEASE, 0);
  const clients = [machine, whole].map((each) => new Client(each));
  const states: [version: number, values: (string | undefined)[]][] = [];
  const followers: { plan: Plan; follower: Follower; isInGap: boolean }[] = [];
  const settle = (): void => {
    while (clock.isBusy) clock.advance(0);
  };
  let lease = 0;
  for (let step = 1; step <= STEPS; step++) {
    if (step === 40) for (const each of [machine, whole]) each.upgrade(RELEASE, step);
    if (machine.lease(lease) === undefined)
      for (const client of clients) lease = client.do(step, { op: 'lease-grant', ttlMs: 60 }).lease ?? 0;
    const ops = step === 1 ? [set('z', '')] : drawOps(prng, step, lease);
    for (const client of clients) client.batch(step, ops, ops.length > 1);
    if (machine.version > (states.at(-1)?.[0] ?? 0))
      states.push([machine.version, KEYS.map((key) => valueOf(machine, key))]);
    if ((machine.nextDeadlineMs() ?? Infinity) <= step) {
      const command = machine.deadlineCommand(step);
      machine.apply(command, step);
      const {
        oldest: _all,
        oldestRedis: _redis,
        ...others
      } = decodeCommand(command, RELEASE) as ExpireCommand;
      run(whole, others, step);
    }
    assert.equal(machine.version, whole.version);
    if (prng.chance(0.003)) run(machine, { command: 'compact', version: pick(prng, states)[0] }, step);
    if (prng.chance(0.1)) machine.save();
    if (prng.chance(0.02)) {
      checkSaved(opened);
      machine.load();
    }
    const oldest = states.find(([version]) => version >= machine.oldestVersion);
    for (const state of [oldest, pick(prng, states)]) if (state !== undefined) checkReads(machine, ...state);
    if (prng.chance(0.05)) {
      const prefix = pick(prng, PREFIXES);
      const first = Math.max(1, machine.oldestVersionIn(scopeOf([rangeOf(prefix)])) - 5);
      const from = first + prng.below(prng.chance(0.5) ? 10 : machine.version + 2 - first);
      const plan = { prefix, from: Math.min(from, machine.version + 1), byTransaction: prng.chance(0.5) };
      followers.push({
        plan,
        follower: new Follower(service, plan),
        isInGap: from < machine.oldestVersion - 20,
      });
    }
    for (const [index, { follower }] of followers.entries())
      if (prng.chance(index % 2 === 0 ? 0.9 : 0.05)) follower.resume();
    settle();
  }
  for (const { plan, follower } of followers) {
    const expected = new Follower(wholeService, plan);
    do settle();
    while ([follower.resume(), expected.resume()].includes(true));
    const { events, error, watch } = follower;
    const about = JSON.stringify(plan);
    assert.deepEqual(
      events,
      error === null ? expected.events : expected.events.slice(0, events.length),
      about,
    );
    if (error === null) continue;
    assert.equal(error.code, 'COMPACTED', about);
    assert(
      (watch?.next ?? plan.from) < machine.revisions.oldestWatchable(scopeOf([rangeOf(plan.prefix)])),
      about,
    );
  }
  return followers.filter(({ follower, isInGap }) => isInGap && follower.error === null).length;
}

test('compaction changes no value of a paged string and no event of a watch, also across gaps in the Redis share', () => {
  let crossed = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      crossed += simulate(seed);
    } catch (cause) {
      throw new Error(`seed ${seed} failed`, { cause });
    }
  }
  assert(crossed >= SEEDS, `only ${crossed} watches have crossed a gap`);
});
