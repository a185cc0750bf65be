import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textOf } from '../../base/byte-strings.ts';
import { createPrng } from '../../base/prng.ts';
import { decodeBlock } from '../backup/backup-block.ts';
import { StateBackup } from '../backup/backup.ts';
import { decodeRecord, isWhole, type RecordView } from '../format/records.ts';
import { append, checkSaved } from '#test/support/state/kv.js';
import { Redis } from '#test/support/state/redis/redis.js';
import { ValueReads } from '#test/support/state/values/value-reads.js';

const MIB = 1024 * 1024;
const KEY = 'redis/0/a';
const ALL = { start: KEY, end: `${KEY}\0`, limit: 1, bytesMax: 1 };

const text = (record: RecordView | null | undefined): string | null => (record ? textOf(record.value) : null);

test('every reader sees the value that a paged string had at its version', () => {
  const redis = new Redis({ valueFileBytesMin: 64 * 1024 });
  const { machine } = redis.opened;
  const prng = createPrng(1);
  const values = new Map<number, string | null>();
  const pins: [ReturnType<typeof machine.pin>, string | null][] = [];
  let model: string | null = null;
  for (let step = 0; step < 80; step++) {
    const [offset, part] = [prng.below(40_000), String(step % 10).repeat(1 + prng.below(5_000))];
    const old: string = model ?? '';
    const choice = prng.below(14);
    if (choice < 7) {
      const bytes = choice === 0 ? '\0'.repeat(9_000) : part;
      redis.call('setrange', 'a', offset, bytes);
      model = old.slice(0, offset).padEnd(offset, '\0') + bytes + old.slice(offset + bytes.length);
    } else if (choice < 10) {
      if (choice === 7) redis.client.do(redis.nowMs, append(KEY, part));
      else redis.call('append', 'a', part);
      model = old + part;
    } else if (choice === 10) {
      redis.call(...(step % 2 === 0 ? ['del', 'a'] : ['rename', 'a', 'b']));
      redis.call('setrange', 'b', offset, 'other');
      model = null;
    } else if (choice === 11) redis.call('expire', 'a', 10_000 + step);
    else if (choice === 12) checkSaved(redis.opened);
    else pins.push([machine.pin(), model]);
    redis.settle();
    values.set(machine.version, model);
    assert.equal(redis.call('get', 'a'), model);
    assert.equal(
      redis.call('getrange', 'a', offset, offset + 5_000),
      (model ?? '').slice(offset, offset + 5_001),
    );
    assert.equal(text(machine.get(KEY)), model);
  }
  values.delete(0);
  for (const [at, value] of values) {
    assert.equal(text(machine.get(KEY, { at })), value);
    assert.equal(text(machine.range(ALL, { at }).entries[0]?.record), value);
  }
  for (const [pin, value] of pins) assert.equal(text(pin.get(KEY)), value);
  const changes = machine.past.changes(1, 1_000, Infinity, { withPrevious: true });
  assert(changes !== 'compacted');
  for (const list of [changes, machine.past.changesOf(KEY, Infinity, 1_000)])
    for (const { key, version, record, previous } of list) {
      if (key === KEY && values.has(version)) assert.equal(text(record), values.get(version));
      if (key === KEY && values.has(version - 1)) assert.equal(text(previous), values.get(version - 1));
    }
  redis.call('flushall');
  redis.settle();
  assert.equal(redis.pageCount, 0);
  checkSaved(redis.opened);
});

test('a few bytes of a large string cost about a page', () => {
  const redis = new Redis({ valueBytesMax: 2 * MIB });
  const { machine, storage } = redis.opened;
  redis.call('set', 'a', 'x'.repeat(MIB));
  const reads = [
    [['getrange', 'a', 500_000, 500_001], 'xx'],
    [['getbit', 'a', 4_000_001], 1],
    [['bitcount', 'a', 700_000, 700_001], 8],
    [['bitpos', 'a', 1, 800_000], 6_400_001],
    [['bitfield_ro', 'a', 'get', 'u8', '#900000'], [120]],
    [['strlen', 'a'], MIB],
  ] as const;
  // The first read verifies the whole value, and the first change cuts it into pages.
  for (const first of [
    ['getbit', 'a', 0],
    ['setbit', 'a', 0, 1],
  ]) {
    redis.call(...first);
    machine.save();
    redis.call('getbit', 'a', 0);
    using counted = new ValueReads();
    for (const [args, reply] of reads) assert.deepEqual(redis.call(...args), reply);
    assert.ok(counted.bytes < 50_000, `${counted.bytes} bytes read`);
  }
  const fileBytes = (): number =>
    [...storage.range({ start: '', end: '\xff' })].reduce((sum, [, { length }]) => sum + length, 0);
  const before = fileBytes();
  redis.call('setbit', 'a', 1_000_000, 1);
  redis.call('setrange', 'a', 300_000, 'abc');
  redis.call('append', 'a', 'abc');
  redis.call('bitfield', 'a', 'incrby', 'u8', '#600000', 1);
  machine.save();
  assert.ok(fileBytes() - before < 40_000, `${fileBytes() - before} bytes written`);
  assert.equal(redis.call('type', 'a'), 'string');
});

test('a backup has a paged string as an ordinary value', () => {
  const redis = new Redis();
  const { machine, storage } = redis.opened;
  redis.call('setrange', 'a', 20_000, 'end');
  machine.save();
  const position = { index: 1, term: 1, stampMs: 1 };
  const backup = new StateBackup({ position, read: (reading) => reading(storage), close: () => undefined });
  const [entry, ...others] = decodeBlock(backup.next(MIB) as Buffer) ?? [];
  assert(entry !== undefined && others.length === 0 && isWhole(entry[1]));
  assert.equal(text(decodeRecord(entry[1])), `${'\0'.repeat(20_000)}end`);
});
