import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Client, open, remove, set } from '#test/support/state/kv.js';
import type { KvStateMachine } from '../machine/machine.ts';
import type { Op } from '../../api/ops.ts';
import { EntryLog } from '../format/entry-log.ts';

const MIB = 1024 * 1024;

function machineWith(count: number, opOf: (i: number) => Op, batch = 100): KvStateMachine {
  const { machine } = open();
  const client = new Client(machine);
  for (let i = 0; i < count; i += batch) {
    const ops = Array.from({ length: batch }, (_, j) => opOf(i + j));
    client.batch(1, ops);
  }
  assert.equal(machine.version, count);
  return machine;
}

const hotKey = (count: number): KvStateMachine => machineWith(count, (i) => set('hot', `${i}`));

/** How many bytes of the history an action reads, and how many keys it decodes. */
function workOf(t: TestContext, action: () => void): { readonly bytes: number; readonly keys: number } {
  const read = t.mock.method(EntryLog.prototype, 'read');
  const { toString } = Buffer.prototype as Pick<Buffer, 'toString'>;
  let keys = 0;
  // `t.mock` is not used here, because it would record each of the many calls.
  Object.assign(Buffer.prototype, {
    toString(this: Buffer, ...args: Parameters<Buffer['toString']>) {
      keys++;
      return toString.apply(this, args);
    },
  });
  try {
    action();
  } finally {
    Object.assign(Buffer.prototype, { toString });
    read.mock.restore();
  }
  return { bytes: read.mock.calls.reduce((sum, { result }) => sum + (result?.length ?? 0), 0), keys };
}

test("a page of a key's history costs the same at any depth", (t) => {
  const machine = hotKey(20_000);
  for (const before of [Infinity, 15_000, 5_000, 101]) {
    const { bytes, keys } = workOf(t, () => {
      const values = machine.past
        .changesOf('hot', before, 100)
        .map(({ record }) => String(Buffer.from(record?.value ?? [])));
      const newest = Math.min(before, 20_001) - 2;
      assert.deepEqual(
        values,
        Array.from({ length: 100 }, (_, i) => `${newest - i}`),
      );
    });
    assert(bytes < MIB / 4 && keys < 3_000, `${bytes} bytes and ${keys} keys before version ${before}`);
  }
});

test('large values are not read far beyond what a reply can hold', (t) => {
  const machine = machineWith(30, () => set('hot', 'x'.repeat(MIB / 2)), 1);
  const { bytes } = workOf(t, () => assert.equal(machine.past.changesOf('hot', Infinity, 100).length, 3));
  assert(bytes < 3 * MIB, `${bytes} bytes`);
  assert.equal(machine.past.changedKeys(2, 100).length, 16);
});

test('reading the oldest value of a key costs the same however often the key has changed since', (t) => {
  const machine = machineWith(20_000, (i) => (i % 2 === 0 ? set('hot', `${i}`) : remove('hot')));
  const all = { start: '', end: null, limit: 10, bytesMax: Infinity };
  const { bytes, keys } = workOf(t, () => {
    assert.equal(machine.get('hot', { at: 1 })?.version, 1);
    for (const reverse of [false, true])
      assert.equal(machine.range({ ...all, reverse }, { at: 1 }).entries[0]?.record.version, 1);
  });
  assert(bytes < MIB / 4 && keys < 200, `${bytes} bytes and ${keys} keys`);
});

test('replaying the changes of a key reads each of them a constant number of times', (t) => {
  const machine = hotKey(20_000);
  const { keys } = workOf(t, () => {
    for (let from = 1; from <= machine.version; from += 1_000)
      assert.equal(machine.past.changes(from, 1_000, Infinity, { withPrevious: true }).length, 1_000);
  });
  assert(keys < 2 * machine.version, `${keys} keys`);
});
