import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RELEASE } from '../../common/releases.ts';
import { bytes, checkSaved, Client, expire, open, run } from '#test/support/state/kv.js';
import type { Opened } from '#test/support/state/kv.js';
import type { KvStateMachine } from './machine.ts';
import { NaiveModel } from '#test/support/state/naive-model.js';
import { allOps, keyOps } from '#test/support/state/op-arbitraries.js';
import type { OpParts } from '#test/support/state/op-arbitraries.js';
import type { KvOptions } from '../options.ts';
import type { OpResult } from '../../api/replies.ts';
import { encodeResult } from '../../api/transaction-codec.ts';
import { sample, soak } from '#test/support/full.js';

const runs = soak ? 20_000 : sample(400);

/** Purges in small batches, and otherwise avoids limits that the model does not implement. */
const options: Partial<KvOptions> = { purgedRecordsMax: 2, sessionTtlMs: 1e12 };

const keys = ['a', 'b', 'c', 'd', 'e\xff', 'f\x00'];
const parts: OpParts = {
  key: fc.constantFrom(...keys),
  value: fc.constantFrom('', '0', '7', '41  ', '18446744073709551615', 'x', '\xff\x00').map(bytes),
  flags: fc.constantFrom(0, 1, 0xffff_ffff),
  ttlMs: fc.constantFrom(0, 0, 0, 1, 5, 20, 100),
  version: fc.integer({ min: 1, max: 60 }),
  by: fc.constantFrom(0n, 1n, 9n, 2n ** 64n - 1n),
  lease: fc.constantFrom(1, 2, 3, 4),
};
const batch = fc.record({
  kind: fc.constant('batch' as const),
  batch: fc.oneof(
    fc.record({
      atomic: fc.constant(false),
      ops: fc.array(allOps(parts), { maxLength: 4, size: 'max' }),
    }),
    fc.record({
      atomic: fc.constant(true),
      ops: fc.array(keyOps(parts), { maxLength: 4, size: 'max' }),
    }),
  ),
  /** A fence on the key's current version, minus `off`. */
  fence: fc.option(fc.record({ lock: parts.key, off: fc.constantFrom(0, 0, 1) }), {
    freq: 5,
    nil: undefined,
  }),
});
const step = fc.record({
  laterMs: fc.constantFrom(0, 0, 0, 1, 4, 30),
  action: fc.oneof(
    { weight: 10, arbitrary: batch },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant('expire' as const) }) },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant('quota' as const),
        prefix: fc.constantFrom('', 'a', 'e'),
        keys: fc.constantFrom(undefined, 0, 1, 2, 4),
        bytes: fc.constantFrom(undefined, 3, 10, 30),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constantFrom('save' as const, 'restart' as const, 'upgrade' as const),
      }),
    },
  ),
});

const comparable = (results: readonly OpResult[]): unknown =>
  results.map(({ value, outcome, ...rest }) => ({
    ...rest,
    value: value && Buffer.from(value).toString('latin1'),
    outcome: outcome && Buffer.from(encodeResult(outcome)).toString('latin1'),
  }));

/** Returns the keys and values as reconstructed by a watcher of all changes. */
function watched(machine: KvStateMachine): Map<string, string> {
  const seen = new Map<string, string>();
  let next = 1;
  while (next <= machine.version) {
    const events = machine.past.changes(next, Infinity);
    assert(events !== 'compacted' && events.length > 0);
    for (const { type, key, record, version } of events) {
      assert.equal(version, next++, 'no change is missing');
      if (type === 'flush') seen.clear();
      else if (record === null) assert(seen.delete(key), 'a removed key existed before');
      else seen.set(key, Buffer.from(record.value).toString('latin1'));
    }
  }
  return seen;
}

function compare({ machine }: Opened, model: NaiveModel): void {
  const { state } = model;
  assert.equal(machine.version, state.version);
  assert.equal(machine.keyCount, state.keys.size);
  assert.equal(machine.leaseCount, state.leases.size);
  const seen = keys.flatMap((key) => {
    const record = machine.get(key);
    return record === undefined
      ? []
      : [[key, { ...record, value: Buffer.from(record.value).toString('latin1') }]];
  });
  assert.deepEqual(seen, model.visible());
  const stored = new Map([...state.keys].map(([key, { value }]) => [key, value]));
  assert.deepEqual(watched(machine), stored);
}

test('the state machine matches a naive model under random operations and restarts', async () => {
  const met = new Set<string>();
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const model = new NaiveModel();
    let opened = open(options);
    const client = new Client(opened.machine);
    let stampMs = 0;
    for (const { laterMs, action } of steps) {
      stampMs += laterMs;
      if (action.kind === 'batch') {
        const { atomic, ops } = action.batch;
        const { lock, off } = action.fence ?? { lock: '', off: 0 };
        const fence =
          action.fence === undefined
            ? undefined
            : { lock, token: Math.max(0, (model.state.keys.get(lock)?.version ?? 0) - off) };
        client.machine = opened.machine;
        const results = client.batch(stampMs, ops, atomic, fence);
        assert.deepEqual(comparable(results), comparable(model.batch(ops, atomic, stampMs, fence)));
        results.forEach(({ status }, i) => met.add(`${ops[i]?.op} ${status}`));
      } else if (action.kind === 'quota') {
        const { kind: _kind, prefix, ...limits } = action;
        const change = { action: 'set-quota', prefix, ...limits } as const;
        client.machine = opened.machine;
        // An empty batch makes the model apply any delayed flush that is due.
        model.batch([], false, stampMs);
        assert.equal(client.do(stampMs, { op: 'access', change }).status, 'ok');
        // The model counts keys instantly, so wait until the machine has finished counting.
        while ([...opened.machine.quotas].some(({ isCounted }) => !isCounted)) {
          stampMs = Math.max(stampMs, opened.machine.nextDeadlineMs() ?? 0);
          expire(opened.machine, stampMs);
          model.expire(stampMs);
        }
        model.quotas.set(prefix, limits);
      } else if (action.kind === 'expire') {
        expire(opened.machine, stampMs);
        model.expire(stampMs);
      } else if (action.kind === 'upgrade') {
        opened.machine.upgrade(RELEASE, stampMs);
      } else {
        checkSaved(opened);
        if (action.kind === 'restart') opened = open(options, opened.storage.copy());
      }
      compare(opened, model);
    }
    while ((opened.machine.nextDeadlineMs() ?? Infinity) < 1e11) {
      stampMs = Math.max(stampMs, opened.machine.nextDeadlineMs() ?? 0);
      run(opened.machine, { command: 'expire' }, stampMs);
      model.expire(stampMs);
    }
    compare(opened, model);
    checkSaved(opened);
    const stored = [...opened.storage.range({ start: 'k', end: 'l' })].length;
    assert.equal(stored, opened.machine.keyCount, 'all flushed records were purged');
  });
  await fc.assert(property, { seed: 21, numRuns: runs });
  assert(met.size >= 50, `only ${met.size} kinds of results were covered`);
});
