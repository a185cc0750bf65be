/** The logs of a supported release must replay to the same replies, records and state hashes as in a released build. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { encodeCommand } from '#dist/state/commands.js';
import type { KvOptions } from '#dist/state/options.js';
import { set } from '../support/state/kv.ts';
import { table } from '#dist/api/operations.js';
import type { Op } from '#dist/api/ops.js';
import { oneKey, type Comparison, type TransactionStep } from '#dist/api/transaction.js';
import { allOf, everything } from '../support/state/txn/transactions.ts';
import {
  finalReleases,
  newestRelease,
  RELEASE_6,
  releasedBuild,
  whyNotBuildable,
} from '../support/released.ts';
import { drawOptions, RandomLog } from './replay/random-log.ts';
import { loadReleased, Twins, type Released } from './replay/twins.ts';

const skip = whyNotBuildable(newestRelease.commit);
const SEEDS = 100;
const ENTRIES = 150;

const load = async ({ release, commit } = newestRelease): Promise<Released> =>
  loadReleased(release, await releasedBuild(commit));

function replay(released: Released, seed: number): Twins {
  const twins = new Twins(released, drawOptions(createPrng(-seed)));
  const log = new RandomLog(seed, twins);
  for (let entry = 0; entry < ENTRIES; entry++) {
    try {
      log.advance();
    } catch (cause) {
      throw new Error(`seed ${seed} differs at entry ${entry}`, { cause });
    }
  }
  twins.save();
  return twins;
}

for (const each of finalReleases) {
  const name = `random logs of release ${each.release} replay as in the released build`;
  test(name, { skip: whyNotBuildable(each.commit) }, async () => replayAll(await load(each)));
}

function replayAll(released: Released): void {
  const seen = new Set<string>();
  for (let seed = 1; seed <= SEEDS; seed++) for (const kind of replay(released, seed).seen) seen.add(kind);

  const limits = ['deferred', 'too-large', 'quota-exceeded', 'reply-too-large', 'lease-not-found'];
  const required = [
    ...table.flatMap(({ name, hasKey }) =>
      (hasKey ? ['plain', 'atomic'] : ['plain']).map(
        (kind) => `${kind} ${name} ${name === 'delete' ? 'deleted' : 'ok'}`,
      ),
    ),
    ...[...limits, 'not-found', 'not-applied'].map((status) => `plain transaction ${status}`),
    ...['plain', 'atomic'].flatMap((kind) =>
      [
        'append deferred',
        'append too-large',
        'set quota-exceeded',
        'getset reply-too-large',
        'set fenced',
      ].map((result) => `${kind} ${result}`),
    ),
    ...['plain access not-applied', 'malformed', 'access-changed', 'expired', 'compacted'],
  ];
  assert.deepEqual(
    required.filter((kind) => !seen.has(kind)),
    [],
    'the logs reach every operation and limit',
  );
}

test('the comparison detects a machine whose rewrite budget differs', { skip }, async () => {
  const released = await load();
  const raised = (options: Partial<KvOptions> = {}): Partial<KvOptions> => ({
    ...options,
    rewrittenBytesMax: (options.rewrittenBytesMax ?? 0) + 1,
  });
  const planted: Released = {
    ...released,
    open: (options, storage) => released.open(raised(options), storage),
    found: (release, options) => released.found(release, raised(options)),
  };
  assert.throws(() => {
    for (let seed = 1; seed <= SEEDS; seed++) replay(planted, seed);
  }, /differs at entry/);
});

test('transactions reach the scan limit at the same key as in the released build', { skip }, async () => {
  const twins = new Twins(await load(), {});
  twins.apply(encodeCommand({ command: 'register' }), 0);
  let number = 0;
  const statusOf = (...ops: Op[]): string | undefined => {
    const batch = {
      command: 'batch',
      session: 1,
      number: ++number,
      lowest: number,
      atomic: false,
      ops,
    } as const;
    const reply = twins.apply(encodeCommand(batch), number * 10);
    return reply.status === 'ok' ? reply.results[0]?.status : reply.status;
  };
  statusOf(...Array.from({ length: 500 }, (_, i) => set(`key ${i}`, 'v')));

  // 200 scans of 500 keys reach the scan limit exactly. Conditions and steps each have their own limit.
  const exists: Comparison = { range: everything, by: 'changes', relation: 'greater', operand: 0 };
  const conditions = Array.from({ length: 200 }, () => exists);
  const count = (range = everything): TransactionStep => ({
    step: 'get',
    selection: allOf(range, { what: 'count' }),
  });
  const steps = Array.from({ length: 200 }, () => count());
  const transact = (conditions: Comparison[], ifHeld: TransactionStep[], otherwise: TransactionStep[] = []) =>
    statusOf({ op: 'transaction', transaction: { conditions, ifHeld, otherwise } });
  assert.equal(transact(conditions, [...steps, count(oneKey('key 1'))]), 'ok');
  assert.equal(transact([], [...steps, count({ start: 'key 99', end: null })]), 'too-large');

  // A condition past the limit does not hold, and the expired keys of the other branch are still removed.
  statusOf(set('expired', 'v', { ttlMs: 1 }));
  const put: TransactionStep = {
    step: 'put',
    key: 'expired',
    value: Buffer.from('v'),
    lease: 0,
    withPrevious: false,
  };
  assert.equal(transact([...conditions, { ...exists, range: oneKey('key 1') }], [], [put]), 'too-large');
  assert.equal(twins.machine.stored('expired'), undefined);
});

test(
  'each form of SET is deferred as in release 6, by the limits on changes and on replies',
  { skip },
  async () => {
    const released = await load({ release: 6, commit: RELEASE_6 });
    const options = [
      [],
      [],
      ['PX', '3'],
      ['ex', '1'],
      ['PX', '03'],
      ['XX'],
      ['KEEPTTL'],
      ['PX', '1000000000'],
    ];
    const statuses = new Set<string>();
    for (let seed = 0; seed < 30; seed++) {
      const prng = createPrng(seed);
      const pick = <T>(items: readonly T[]): T => items[prng.below(items.length)] as T;
      const twins = new Twins(released, { sessionReplyBytesMax: pick([22, 1_000]) });
      const opOf = (): Op => {
        const args = [pick(['SET', 'SET', 'set', 'Set']), pick(['a', 'b', 'c']), 'v', ...pick(options)];
        return {
          op: 'redis',
          request: { database: 0, resp: 2, commands: [args], watched: pick([[], undefined, undefined]) },
        };
      };
      twins.apply(encodeCommand({ command: 'register' }), 0);
      twins.apply(encodeCommand({ command: 'expire', changeBytesMax: pick([0, 60, 200]) }), 0);
      for (let number = 1; number < 20; number++) {
        const ops = Array.from({ length: 8 }, opOf);
        const batch = { command: 'batch', session: 1, number, lowest: number, atomic: false, ops } as const;
        const reply = twins.apply(encodeCommand(batch), 2 * number, prng.chance(0.7));
        if (reply.status === 'ok') for (const { status } of reply.results) statuses.add(status);
      }
    }
    assert.deepEqual(statuses, new Set(['ok', 'deferred']));
  },
);
