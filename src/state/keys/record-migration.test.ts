import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  checkSaved,
  Client,
  expire,
  open,
  remove,
  run,
  set,
  textOf,
  type Opened,
} from '#test/support/state/kv.js';
import { hasHistory, historyOf, recordKey, type KeyHistory } from '../format/records.ts';
import { upgradedFromRelease1 } from '#test/support/state/release-1.js';
import { sample } from '#test/support/full.js';

const records = ({ storage }: Opened): [string, Uint8Array][] =>
  [...storage.range({ start: recordKey(''), end: 'l' })].map(([key, record]) => [key.slice(1), record]);

const history = ({ storage }: Opened, key: string): KeyHistory => historyOf(storage.get(recordKey(key))!);

/** Applies expire commands until nothing is due, and returns how many were needed. */
function migrate({ machine }: Opened): number {
  let commands = 0;
  for (
    let dueMs = machine.nextDeadlineMs();
    dueMs !== null && dueMs < 1e6;
    dueMs = machine.nextDeadlineMs()
  ) {
    expire(machine, Math.max(dueMs, machine.stampMs));
    commands++;
  }
  return commands;
}

function filled(keys: number): { opened: Opened; client: Client } {
  const opened = open({ purgedRecordsMax: 10, sessionTtlMs: 1e9 }, upgradedFromRelease1(keys));
  return { opened, client: new Client(opened.machine) };
}

test('the migration adds a history to every record, in batches, without changing its contents', () => {
  const { opened } = filled(95);
  const before = records(opened).map(([key]) => [key, { ...opened.machine.get(key)! }]);
  assert(records(opened).every(([, record]) => !hasHistory(record)));
  assert(migrate(opened) >= 10, 'each batch has ten records');
  assert(records(opened).every(([, record]) => hasHistory(record)));
  assert.deepEqual(
    records(opened).map(([key]) => [key, { ...opened.machine.get(key)! }]),
    before,
  );
  const { version } = opened.machine.get('key 7')!;
  assert.deepEqual(history(opened, 'key 7'), { created: version, changes: 1, modified: version });
  checkSaved(opened);
});

test('an interrupted migration resumes where it stopped', () => {
  const { opened } = filled(95);
  for (let i = 0; i < 4; i++) expire(opened.machine, opened.machine.nextDeadlineMs()!);
  checkSaved(opened);
  const restarted = open({ purgedRecordsMax: 10, sessionTtlMs: 1e9 }, opened.storage.copy());
  assert.equal(migrate(restarted), migrate(opened));
  assert.deepEqual(records(restarted), records(opened));
  assert.equal(restarted.machine.stateHash(), opened.machine.stateHash());
});

test("a record's history has the version that created the key and its number of changes", () => {
  const { opened, client } = filled(1);
  migrate(opened);
  client.do(200, set('a', 'first'));
  const { version } = client.do(200, set('a', 'second', { ttlMs: 500 }));
  client.do(200, { op: 'touch', key: 'a', ttlMs: 900 });
  client.do(200, set('key 0', 'new'));
  assert.deepEqual(history(opened, 'a'), { created: version - 1, changes: 2, modified: version });
  assert.deepEqual(history(opened, 'key 0'), { created: 1, changes: 2, modified: version + 1 });
  client.batch(300, [remove('a'), set('a', 'third')], true);
  assert.deepEqual(history(opened, 'a'), { created: version + 3, changes: 1, modified: version + 3 });
});

test('records written by one atomic batch carry the version of its last change', async () => {
  const keys = ['a', 'b', 'c'];
  const op = fc.record({
    key: fc.constantFrom(...keys),
    kind: fc.constantFrom('set', 'append', 'touch', 'delete'),
  });
  const batches = fc.array(fc.record({ atomic: fc.boolean(), ops: fc.array(op, { maxLength: 5 }) }));
  const property = fc.property(batches, (steps) => {
    const opened = open({ sessionTtlMs: 1e9 });
    const client = new Client(opened.machine);
    const expected = new Map<string, KeyHistory>();
    for (const { atomic, ops } of steps) {
      const from = opened.machine.version + 1;
      const made = ops.map(({ key, kind }) => {
        if (kind === 'touch') return { op: 'touch', key, ttlMs: 0 } as const;
        if (kind === 'append') return { op: 'append', key, value: Buffer.from('x'), when: 'always' } as const;
        return kind === 'set' ? set(key, 'y') : remove(key);
      });
      client.batch(1, made, atomic);
      const changes = opened.machine.past.changes(from, Infinity);
      assert(changes !== 'compacted');
      for (const { key, version, type } of changes) {
        if (type !== 'put') expected.delete(key);
        else {
          const modified = atomic ? opened.machine.version : version;
          const { created, changes } = expected.get(key) ?? { created: modified, changes: 0 };
          expected.set(key, { created, changes: changes + 1, modified });
        }
      }
      for (const key of keys) {
        const seen = textOf(opened.machine, key) === undefined ? undefined : history(opened, key);
        assert.deepEqual(seen, expected.get(key));
      }
    }
    run(opened.machine, { command: 'expire' }, 1);
    checkSaved(opened);
  });
  await fc.assert(property, { seed: 31, numRuns: sample(300) });
});
