import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { append, bytes, checkSaved, Client, expire, open, remove, run, set } from '#test/support/state/kv.js';
import type { Change } from '../format/change-event.ts';
import type { KvStateMachine } from '../machine/machine.ts';
import { NaiveModel } from '#test/support/state/naive-model.js';
import type { Op } from '../../api/ops.ts';
import type { RecordView } from '../format/records.ts';
import { sample, soak } from '#test/support/full.js';

const runs = soak ? 5_000 : sample(150);

const keys = ['a', 'ab', 'b', 'b\x00', 'b\x00c', 'common-1', 'common-2', 'common-21', 'z\xff', 'z\xff\xff'];
const key = fc.constantFrom(...keys);
const value = fc.constantFrom('', '1', 'x'.repeat(30), 'y'.repeat(300));
const ttlMs = fc.constantFrom(0, 0, 0, 5, 40, -1);
const lease = fc.constantFrom(0, 0, 1, 2, 3);
const op = fc.oneof(
  {
    weight: 8,
    arbitrary: fc
      .record({ key, value, ttlMs, lease })
      .map(({ key, value, ttlMs, lease }): Op => set(key, value, { ttlMs, lease })),
  },
  { weight: 3, arbitrary: key.map((key): Op => remove(key)) },
  { weight: 1, arbitrary: fc.record({ key, value }).map(({ key, value }): Op => append(key, value)) },
  {
    weight: 1,
    arbitrary: fc.record({ key, ttlMs }).map(({ key, ttlMs }): Op => ({ op: 'touch', key, ttlMs })),
  },
);
const stateOp = fc.oneof(
  fc.constantFrom(20, 100).map((ttlMs): Op => ({ op: 'lease-grant', ttlMs })),
  lease.map((lease): Op => ({ op: 'lease-revoke', lease })),
  lease.map((lease): Op => ({ op: 'lease-keep-alive', lease })),
  fc.constant<Op>({ op: 'flush' }),
);
const step = fc.record({
  laterMs: fc.constantFrom(0, 0, 1, 4, 30),
  action: fc.oneof(
    {
      weight: 12,
      arbitrary: fc.record({ ops: fc.array(op, { minLength: 1, maxLength: 5 }), atomic: fc.boolean() }),
    },
    { weight: 2, arbitrary: stateOp.map((op) => ({ ops: [op], atomic: false })) },
    { weight: 3, arbitrary: fc.constantFrom('expire' as const, 'restart' as const) },
    { weight: 1, arbitrary: fc.record({ compactBack: fc.nat(20) }) },
  ),
});

const EVERYTHING = { start: '', end: null, limit: 1_000, bytesMax: Infinity };

/** Converts a record to the model's representation. */
const textual = ({ value, history: _history, ...rest }: RecordView): unknown => ({
  ...rest,
  value: Buffer.from(value).toString('latin1'),
});

/** Reads all keys at a version, page by page. */
function readAt(machine: KvStateMachine, at: number, reverse: boolean): unknown[] {
  const entries: unknown[] = [];
  let bounds: { start: string; end: string | null } = { start: '', end: null };
  for (;;) {
    const page = machine.range({ ...bounds, reverse, limit: 3, bytesMax: Infinity }, { at });
    for (const { key, record } of page.entries) entries.push([key, textual(record)]);
    if (page.next === null) return reverse ? entries.toReversed() : entries;
    bounds = reverse ? { ...bounds, end: page.next } : { ...bounds, start: page.next };
  }
}

/** Returns the events that a watcher receives when it reads `limit` changes at a time. */
function changesFrom(machine: KvStateMachine, from: number, limit: number): Change[] {
  const seen: Change[] = [];
  while (from + seen.length <= machine.version) {
    const events = machine.past.changes(from + seen.length, limit);
    assert(events !== 'compacted' && events.length > 0);
    const keys = machine.past.changedKeys(from + seen.length);
    if (keys !== 'compacted')
      assert.deepEqual(
        keys.slice(0, events.length),
        events.map(({ key }) => key),
      );
    seen.push(...events);
  }
  return seen;
}

/** Checks the keys and the change at every retained version against the model. */
function compare(machine: KvStateMachine, model: NaiveModel): number {
  const { moments } = model;
  const { oldestVersion, version } = machine;
  assert.equal(version, model.state.version);
  for (let at = oldestVersion; at <= version; at++) {
    const moment = moments[at];
    assert(moment !== undefined);
    const visible = model.visible(moment);
    assert.deepEqual(readAt(machine, at, at % 2 === 0), visible, `version ${at}`);
    const seen = new Map(visible);
    const key = keys[at % keys.length] ?? '';
    const record = machine.get(key, { at });
    assert.deepEqual(record && textual(record), seen.get(key), `${key} at version ${at}`);
    const { stampMs } = moment;
    if (stampMs > 0 && (moments[at + 1]?.stampMs ?? Infinity) > stampMs)
      assert.equal(machine.past.versionAt(stampMs), at);
  }
  assert.throws(() => machine.get('a', { at: Math.min(oldestVersion, version) - 1 }), { code: 'COMPACTED' });
  assert.throws(() => machine.get('a', { at: version + 1 }), { code: 'INVALID_ARGUMENT' });
  const events = machine.past.changes(oldestVersion, Infinity, Infinity, { withPrevious: true });
  assert(events !== 'compacted');
  assert.equal(events.length, version + 1 - oldestVersion);
  for (const [i, event] of events.entries()) {
    const { record, previous, transaction, type, key } = event;
    assert.equal(event.version, oldestVersion + i);
    const moment = moments[event.version];
    assert.equal(transaction, moment?.transaction);
    if (type === 'flush') continue;
    assert.deepEqual(record && textual(record), moment?.keys.get(key) ?? null);
    const before = moments[event.version - 1];
    if (before !== undefined) assert.deepEqual(previous && textual(previous), before.keys.get(key) ?? null);
  }
  for (const key of keys) {
    const listed: Change[] = [];
    for (let page = machine.past.changesOf(key, Infinity, 3); page.length > 0;) {
      listed.push(...page);
      page = machine.past.changesOf(key, listed.at(-1)?.version ?? 0, 3);
    }
    const shown = ({ version, type, record, previous }: Change): unknown => [version, type, record, previous];
    const isFlush = ({ version }: Change): boolean => events[version - oldestVersion]?.type === 'flush';
    assert.deepEqual(
      listed
        .filter((change) => !isFlush(change))
        .toReversed()
        .map(shown),
      events.filter((event) => event.key === key).map(shown),
    );
    const flushes: Change[] = events.filter(isFlush);
    for (const { version } of flushes) {
      const before = moments[version - 1];
      const previous = listed.find((change) => change.version === version)?.previous;
      if (previous && before) assert.deepEqual(textual(previous), before.keys.get(key));
    }
  }
  const reported = ({ version, key, type, record }: Change): unknown => [
    ...[version, key, type, record && textual(record)],
  ];
  assert.deepEqual(changesFrom(machine, oldestVersion, 3).map(reported), events.map(reported));
  return events.length;
}

test('every retained version matches the model, whatever happened after it', async () => {
  let compared = 0;
  let compacted = 0;
  /** Small enough that old versions are compacted from time to time. */
  const limits = { bytesMax: 40_000, msMax: 400 };
  const options = { purgedRecordsMax: 2 };
  const property = fc.property(fc.array(step, { minLength: 1, maxLength: 80, size: 'max' }), (steps) => {
    const model = new NaiveModel();
    let opened = open(options, undefined, limits);
    const client = new Client(opened.machine);
    let stampMs = 1;
    for (const { laterMs, action } of steps) {
      stampMs += laterMs;
      client.machine = opened.machine;
      const { version } = opened.machine;
      if (action === 'expire') {
        expire(opened.machine, stampMs);
        model.expire(stampMs);
      } else if (action === 'restart') {
        checkSaved(opened);
        opened = open(options, opened.storage.copy(), limits);
      } else if ('ops' in action) {
        client.batch(stampMs, action.ops, action.atomic);
        model.batch(action.ops, action.atomic, stampMs);
      } else {
        const wanted = Math.max(1, version - action.compactBack);
        const oldest = Math.max(opened.machine.oldestVersion, Math.min(wanted, version));
        const reply = run(opened.machine, { command: 'compact', version: wanted }, stampMs);
        assert.deepEqual(reply, { status: 'compacted', version: oldest });
      }
    }
    compared += compare(opened.machine, model);
    compacted += opened.machine.oldestVersion - 1;
    checkSaved(opened);
    const other = open(options, opened.storage.copy(), limits);
    assert.equal(compare(other.machine, model), opened.machine.version + 1 - opened.machine.oldestVersion);
  });
  await fc.assert(property, { seed: 22, numRuns: runs });
  assert(compared >= 10 * runs, `only ${compared} old versions were compared`);
  assert(compacted >= runs, `only ${compacted} versions were compacted`);
});

test('an ended pin keeps reading from the history until its version is compacted', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.batch(1, [set('a', '1'), set('b', '1', { ttlMs: 50 }), set('c', '1')]);
  const pin = machine.pin();
  const seen = pin.range(EVERYTHING);
  client.batch(2, [set('a', '2'), remove('c'), set('d', '1')]);
  expire(machine, 100);
  pin.end('it was held for too long');
  assert.deepEqual(pin.range(EVERYTHING), seen);
  assert.deepEqual(pin.get('c')?.value, bytes('1'));
  run(machine, { command: 'compact', version: machine.version }, 100);
  assert.throws(() => pin.range(EVERYTHING), { code: 'SNAPSHOT_EXPIRED' });
});

test('old values are found both for a frequently changed key and for a key changed once', () => {
  const { machine } = open();
  const client = new Client(machine);
  client.do(1, set('once', 'old'));
  client.do(1, set('once', 'new'));
  const changes = 40_000;
  for (let i = 0; i < changes; i += 100) {
    client.batch(
      2 + i,
      Array.from({ length: 100 }, (_, j) => set('often', `${i + j}`)),
    );
  }
  for (const back of [1, 7_777, 16_384, 39_999]) {
    const at = machine.version - back;
    assert.deepEqual(machine.get('often', { at })?.value, bytes(`${changes - 1 - back}`));
    assert.deepEqual(machine.get('once', { at })?.value, bytes('new'));
  }
  assert.deepEqual(machine.get('once', { at: 1 })?.value, bytes('old'));
});

test('watches can resume from recent changes even after a compaction', () => {
  const { machine } = open({ changeLogBytesMax: 20_000 }, undefined, { bytesMax: 80_000, msMax: Infinity });
  const client = new Client(machine);
  const write = (count: number): void => {
    for (let i = 0; i < count; i++) client.do(1, set(`${i % 7}`, `${machine.version}`.padEnd(1_000)));
  };
  write(10);
  run(machine, { command: 'compact', version: 10 }, 1);
  assert.equal(machine.past.changes(9, 1, Infinity, { withPrevious: true }), 'compacted');
  const events = changesFrom(machine, 1, 4);
  assert.deepEqual(
    events.map(({ record }) => Number(Buffer.from(record?.value ?? []).toString('latin1'))),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  );
  assert.equal(machine.past.safeFrom, 1);
  write(100);
  run(machine, { command: 'compact', version: 110 }, 1);
  assert.equal(machine.past.changes(1, 1), 'compacted');
  assert.equal(machine.past.changedKeys(1), 'compacted');
  assert(machine.past.safeFrom > 90 && machine.past.safeFrom < 108, `safe from ${machine.past.safeFrom}`);
  assert.equal(changesFrom(machine, 92, 4).length, 19);
});

test('compacted history is not in use, even while its file remains', () => {
  const { machine } = open();
  const client = new Client(machine);
  for (let i = 0; i <= 10; i++) client.do(1, set('a', 'x'.repeat(10_000)));
  const tens = (): number => Math.floor(machine.space.bytesInUse / 10_000);
  assert.equal(tens(), 10);
  run(machine, { command: 'compact', version: 8 }, 2);
  assert.equal(tens(), 3);
  run(machine, { command: 'compact', version: 11 }, 2);
  assert.equal(machine.space.bytesInUse, 0);
});
