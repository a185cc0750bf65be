import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { RELEASE } from '../../common/releases.ts';
import { bytes, checkSaved, Client, deleteFrom, expire, open, run, set } from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import { allOps, type OpParts } from '#test/support/state/op-arbitraries.js';
import { getSaved } from './saved-values.ts';
import { sample, soak } from '#test/support/full.js';

const runs = soak ? 3_000 : sample(80);

const keys = ['a', 'b', 'c', 'd', 'e\xff', 'f\x00'];
const parts: OpParts = {
  key: fc.constantFrom(...keys),
  value: fc.nat(200).map((length) => bytes(''.padEnd(length, `${length} `))),
  flags: fc.constant(0),
  ttlMs: fc.constantFrom(0, 0, 0, 5, 100),
  version: fc.integer({ min: 1, max: 60 }),
  by: fc.constant(1n),
  lease: fc.constantFrom(1, 2),
};
const put = fc
  .record({ key: parts.key, value: parts.value })
  .map(({ key, value }) => set(key, '', { value }));
const step = fc.oneof(
  { weight: 8, arbitrary: fc.array(fc.oneof(put, allOps(parts)), { minLength: 1, maxLength: 5 }) },
  { weight: 1, arbitrary: parts.key.map((key) => [deleteFrom(key)]) },
  { weight: 8, arbitrary: fc.constantFrom(...(['expire', 'step', 'save', 'restart', 'compact'] as const)) },
);

/** Everything that can be read from this version on, as text. */
function contents(machine: KvStateMachine, from: number): string {
  const found: unknown[] = [
    machine.stateHash(),
    machine.past.changes(from, Infinity, Infinity, { withPrevious: true }),
  ];
  for (let at = from; at <= machine.version; at++)
    found.push(machine.range({ start: '', end: null, limit: 99, bytesMax: Infinity }, { at }));
  for (const key of keys)
    found.push(machine.past.changesOf(key, Infinity, 99).filter(({ version }) => version >= from));
  return show(found);
}

const show = (found: unknown): string =>
  JSON.stringify(found, function (this: Record<string, unknown>, name, value: unknown) {
    const raw = this[name];
    return raw instanceof Uint8Array ? Buffer.from(raw).toString('latin1') : value;
  });

test('a machine with value files gives the same results, history and hash as one without', async () => {
  let retained = 0;
  const common = { purgedRecordsMax: 2, eagerKeysMax: 1, changeLogBytesMax: 0, sessionTtlMs: 1e12 };
  const options = { ...common, separatedBytesMin: 40, valueFileBytesMin: 500 };
  const limits = { bytesMax: 16 * 600, msMax: Infinity };
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    let opened = open(options, undefined, limits);
    const expected = open({ ...common, separatedBytesMin: Infinity }).machine;
    for (const machine of [opened.machine, expected]) machine.upgrade(RELEASE, 0);
    const [client, other] = [new Client(opened.machine), new Client(expected)];
    for (const [i, action] of steps.entries()) {
      const { machine } = opened;
      const stampMs = 1 + 3 * i;
      if (action === 'step') machine.save(100);
      else if (action === 'save') checkSaved(opened);
      else if (action === 'restart') {
        checkSaved(opened);
        opened = open(options, opened.storage.copy(), limits);
        client.machine = opened.machine;
      } else if (action === 'expire') {
        machine.apply(expected.deadlineCommand(stampMs), stampMs);
        expire(expected, stampMs);
      } else if (action === 'compact') {
        const version = Math.max(1, machine.version - 12);
        for (const each of [machine, expected]) run(each, { command: 'compact', version }, stampMs);
      } else assert.equal(show(client.batch(stampMs, action)), show(other.batch(stampMs, action)));
    }
    checkSaved(opened);
    const from = opened.machine.oldestVersion;
    assert.equal(from, expected.oldestVersion);
    assert.equal(contents(opened.machine, from), contents(expected, from));
    retained += getSaved(opened.storage).retained.next;
  });
  await fc.assert(property, { seed: 34, numRuns: runs });
  assert.ok(retained > 3 * runs, `the history referred to only ${retained} values`);
});

test('the removals that follow a large delete are not in use once the delete is compacted', () => {
  const { machine } = open({ eagerKeysMax: 1 });
  machine.upgrade(RELEASE, 0);
  const client = new Client(machine);
  for (const key of keys) client.do(1, set(key, 'x'.repeat(10_000)));
  machine.save();
  client.do(1, deleteFrom(''));
  const { version } = machine;
  for (let stampMs = 2; machine.keyCount > 0; stampMs += 100) expire(machine, stampMs);
  assert.ok(machine.version > version && machine.space.bytesInUse > 60_000);
  run(machine, { command: 'compact', version }, machine.stampMs);
  assert.ok(machine.space.bytesInUse < 1_000);
});

test('writes between those removals count as in use, and the removals do not', () => {
  const VALUE_BYTES = 100_000;
  for (const removeAll of [deleteFrom(''), { op: 'flush' } as const]) {
    // The values are in value files, or in the history's own files.
    for (const separatedBytesMin of [1_000, Infinity]) {
      const { machine } = open({ eagerKeysMax: 1, purgedRecordsMax: 1, separatedBytesMin });
      machine.upgrade(RELEASE, 0);
      const client = new Client(machine);
      const valuesInUse = (): number => Math.round(machine.space.bytesInUse / VALUE_BYTES);
      for (const key of keys) client.do(1, set(key, 'x'.repeat(VALUE_BYTES)));
      machine.save();
      client.do(1, removeAll);
      const { version } = machine;
      for (let i = 1; i <= 2 * keys.length; i++) {
        expire(machine, 100 * i);
        client.do(100 * i, set('small', i === 3 ? 'x'.repeat(VALUE_BYTES) : '1'));
      }
      assert.equal(valuesInUse(), keys.length + 1);
      for (const compactedTo of [version, version + 2]) {
        run(machine, { command: 'compact', version: compactedTo }, machine.stampMs);
        assert.equal(valuesInUse(), 1);
      }
      run(machine, { command: 'compact', version: machine.version }, machine.stampMs);
      assert.equal(machine.space.bytesInUse, 0);
    }
  }
});
