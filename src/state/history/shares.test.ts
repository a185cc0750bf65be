import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSaved, Client, expire, open, remove, set } from '#test/support/state/kv.js';
import { createPrng } from '../../base/prng.ts';
import { History } from './history.ts';
import type { Change } from '../format/change-event.ts';
import type { KvStateMachine } from '../machine/machine.ts';
import { type HistoryScope, scopeOf } from '../format/history-shares.ts';

const LIMITS = { bytesMax: 64 * 1024, msMax: 3_600_000 };
const OPTIONS = { changeLogBytesMax: 1_000, separatedBytesMin: 400, valueFileBytesMin: 8_000 };

function changesFrom(machine: KvStateMachine, from: number, scope: HistoryScope): Change[] {
  const all: Change[] = [];
  for (let next = from; next <= machine.version; next = (all.at(-1) as Change).version + 1) {
    const chunk = machine.past.changes(next, 7, Infinity, { withPrevious: true, scope });
    assert(chunk !== 'compacted');
    all.push(...chunk);
  }
  return all;
}

test('a busy queue compacts only the history of Redis keys, and no reader misses a change', (t) => {
  const prng = createPrng(1);
  let opened = open(OPTIONS, undefined, LIMITS);
  // The first changes of Redis keys go to the main log, as at release 3.
  const append = Reflect.get(History.prototype, 'append');
  const sharing = t.mock.method(
    History.prototype,
    'append',
    function (this: History, ...entry: Parameters<History['append']>) {
      const { reservedDatabases } = this;
      this.reservedDatabases = () => 0;
      append.apply(this, entry);
      this.reservedDatabases = reservedDatabases;
    },
  );
  const writes: { version: number; nowMs: number; key: string; value: string | undefined }[] = [];
  let client = new Client(opened.machine);
  const valueAt = (key: string, at: number): string | undefined =>
    writes.findLast((write) => write.key === key && write.version <= at)?.value;
  for (let nowMs = 1; nowMs <= 1_200; nowMs++) {
    const { machine } = opened;
    if (nowMs === 20) sharing.mock.restore();
    const key = (prng.chance(0.04) ? 'config/' : 'redis/0/') + prng.below(3);
    const isRemoved = machine.get(key) !== undefined && prng.chance(0.2);
    const value = isRemoved ? undefined : String(nowMs).padEnd(prng.chance(0.3) ? 500 : 50);
    client.do(nowMs, value === undefined ? remove(key) : set(key, value));
    writes.push({ version: machine.version, nowMs, key, value });
    if ((machine.nextDeadlineMs() ?? Infinity) <= nowMs) expire(machine, nowMs);
    if (nowMs % 25 === 0) machine.save();
    if (nowMs % 500 !== 0) continue;
    checkSaved(opened);
    opened = open(OPTIONS, opened.storage, LIMITS);
    assert.equal(opened.machine.stateHash(), machine.stateHash());
    client = new Client(opened.machine);
  }
  const { machine } = opened;
  const { oldestVersion } = machine;
  assert(oldestVersion > 600 && machine.oldestVersionIn('main') === 1);
  const textAt = (key: string, at: number): string | undefined => {
    const record = machine.get(key, { at });
    return record && Buffer.from(record.value).toString();
  };
  for (const { version, nowMs } of writes.filter((_, i) => i % 7 === 0)) {
    assert.equal(textAt('config/0', version), valueAt('config/0', version));
    const at = machine.past.versionAt(nowMs) as number;
    assert.equal(textAt('config/1', at), valueAt('config/1', version));
    if (version >= oldestVersion) assert.equal(textAt('redis/0/0', at), valueAt('redis/0/0', version));
    else assert.throws(() => textAt('redis/0/0', at), { code: 'COMPACTED' });
  }
  assert.throws(
    () => machine.range({ start: '', end: null, limit: 9, bytesMax: Infinity }, { at: oldestVersion - 1 }),
    { code: 'COMPACTED' },
  );
  assert.equal(machine.past.changes(oldestVersion - 1, 1, Infinity, { withPrevious: true }), 'compacted');
  const seen = (from: number, scope: HistoryScope, prefix: string): unknown[] =>
    changesFrom(machine, from, scope)
      .filter(({ key }) => key.startsWith(prefix))
      .map(({ version, key, record }) => [
        version,
        key,
        record ? Buffer.from(record.value).toString() : undefined,
      ]);
  const written = (from: number, prefix: string): unknown[] =>
    writes.flatMap(({ version, key, value }) =>
      version >= from && key.startsWith(prefix) ? [[version, key, value]] : [],
    );
  assert.deepEqual(seen(1, 'main', 'config/'), written(1, 'config/'));
  assert.deepEqual(seen(oldestVersion, 'all', ''), written(oldestVersion, ''));

  for (let count = 0; (machine.nextDeadlineMs() ?? Infinity) <= 2 * LIMITS.msMax; count++) {
    assert(count < 5, 'compaction by age makes progress');
    expire(machine, 2 * LIMITS.msMax);
  }
  assert.equal(machine.oldestVersionIn('main'), machine.version);
});

test('only a range that overlaps a Redis database needs the history of Redis keys', () => {
  const scopes = [
    ['a', 'b'],
    ['redis/host', 'redis/hosu'],
    ['redis/15/a', 'redis/15/b'],
    ['a', null],
  ] as const;
  assert.deepEqual(
    scopes.map(([start, end]) => scopeOf([{ start, end }])),
    ['main', 'main', 'all', 'all'],
  );
});
