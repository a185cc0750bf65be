import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  compressedRun,
  fileOf,
  itemsOf,
  length,
  listpack,
  magicOf,
  payloadOfRows,
  recordOf,
  SAMPLES,
  string,
  time,
} from '#test/support/rdb.js';
import { retainedBytes } from '#test/support/retained-bytes.js';
import { Crc64 } from './crc64.ts';
import { RdbReader } from './file-reader.ts';
import type { RdbItem } from './items.ts';

function shown(item: RdbItem): string {
  if (item.kind === 'aux') return `${item.name}=${item.value}`;
  if (item.kind === 'library') return `library ${item.name}`;
  if (item.kind === 'loss')
    return `${item.what} ${item.detail ?? item.name.slice(0, 9)}${item.isSkipped ? ' skipped' : ''}`;
  return `${item.database}/${item.name}@${item.expiresAtMs ?? ''} ${item.rows.join(' ')}`;
}

const read = (records: string, version?: number): string[] =>
  itemsOf([fileOf(records, magicOf(version))], 1_000).map(shown);

const KEY = '\0\x01k\x01v';

test('the checksum has the check value of CRC-64/REDIS', () => {
  assert.equal(
    new Crc64().update(Buffer.from('123456789')).digest().readBigUInt64LE(),
    0xe9c6_d914_c4b8_d9can,
  );
});

test('each encoding gives its rows, also one byte at a time', () => {
  for (const [name, [body, rows, version]] of Object.entries(SAMPLES)) {
    const bytes = Array.from(fileOf(recordOf(body), magicOf(version)), (byte) => Buffer.of(byte));
    assert.deepEqual([name, ...itemsOf(bytes).map(shown)], [name, `0/k@ ${rows}`]);
  }
});

test('an expiry time applies to one key, and hints and empty collections are ignored', () => {
  const records = `\xfa\x02db\xc0\x03\xfe\x02\xfb\x01\x01\xf4\x01\x01\x01\xfc${time(5)}\xf8\x41\0\xf9\xff${KEY}${KEY}\xfd\x02\0\0\0${KEY}\x02\x01e\0`;
  assert.deepEqual(read(records), ['db=3', '2/k@5 v', '2/k@ v', '2/k@2000 v']);
});

test('hashes refer to the templates of their file', () => {
  assert.deepEqual(read(`\xf2\x05\x01\x01f\x1e\x01a${listpack(5, 'x')}\x20\x01b\x05\x01y`, 15), [
    '0/a@ f,x',
    '0/b@ f,y',
  ]);
});

test('what kvraft cannot represent is reported, and the next key is read', () => {
  const module = `${length(0x45e2_5238_df91_2c03n)}\x02\x02\x031234\x0412345678\x05${compressedRun(2)}\0`;
  const cases: readonly (readonly [records: string, items: string[], version?: number])[] = [
    [`\x07\x01j${module}`, ['moduleValue of type ReJSON-RL skipped']],
    [`\xf7${module}`, ['moduleData ReJSON-RL']],
    [`\xf5${string('#!lua name=lib\ncode')}`, ['library lib']],
    [`\xfe${length(10_000)}${KEY}\xfe\0`, ['database above 9999 skipped']],
    [recordOf('\0\0', 'n'.repeat(9_000)), ['longKey nnnnnnnnn skipped']],
    [recordOf(`\x01\x03\x01a${compressedRun(64_000)}\x01b`), ['largeValue k skipped']],
    [recordOf(`\x16\x02\x01a\x01x${time(1_000)}\x01b\x01y${time(1_001)}`), ['0/k@ b,y,1001'], 80],
    [recordOf(`\x18${time(1_000)}\x02\x01\x01a\x01x\x02\x01b\x01y`), ['0/k@ b,y,1001'], 12],
    [`\xf3\x01spec\x02\x01\0${KEY}`, ['0/k@ v', 'keyMetadata k'], 13],
    ['\xf3\x03job\x01\x01\x02', ['slotImport job'], 80],
  ];
  for (const [records, items, version] of cases)
    assert.deepEqual(read(records + KEY, version), [...items, '0/k@ v']);
});

const streamOf = (...rows: string[]): string =>
  recordOf(
    payloadOfRows(
      'stream',
      rows.map((row) => row.split(' ')),
    ).slice(0, -10),
    's',
  );

test('an unreadable value is reported with its key, and the next key is read', () => {
  const group = ['entry 1-0 f v', 'stream 1-0 1 0-0', 'group g 1-0 1'];
  for (const records of [
    streamOf('entry 2-0 f v', 'entry 1-0 f v', 'stream 2-0 2 0-0'),
    streamOf(...group, 'group g 1-0 1'),
    streamOf(...group, 'consumer g c 1 1', 'delivered g c 0-0 1 1'),
    recordOf(`\x10${listpack('field')}`, 's'),
  ]) {
    const [loss, next] = itemsOf([fileOf(records + KEY)]);
    assert.ok(loss?.kind === 'loss' && next?.kind === 'key');
    assert.deepEqual([loss.what, loss.name, loss.isSkipped, next.name], ['unreadable', 's', true, 'k']);
  }
});

test('a pending entry takes little memory until its consumer has been read', () => {
  const count = 20_000;
  const pending = Array.from({ length: count }, (_, at) => `delivered g c ${at + 1}-0 1700000000000 1`);
  const file = fileOf(
    streamOf(`stream ${count}-0 ${count} 0-0`, 'group g 0-0 0', 'consumer g c 1 1', ...pending),
  );
  // The file ends with the 16 bytes of each id of the consumer.
  const end = file.length - 16 * count;
  const reader = new RdbReader();
  const before = retainedBytes();
  reader.push(file.subarray(0, end));
  const bytes = retainedBytes() - before;
  assert(bytes < 64 * count, `${bytes} bytes`);
  const rows = reader.push(file.subarray(end)).flatMap((item) => (item.kind === 'key' ? item.rows : []));
  assert.deepEqual(
    rows.slice(-count).map((row) => row.join(' ')),
    pending,
  );
});

test('damage that hides the end of a value names its key', () => {
  assert.throws(() => read('\xfe\x02\x12\x01q\x01\x09'), /list is invalid \(key "q" of database 2\)/);
});

test('the counters of a stream are corrected if they contradict its entries', () => {
  assert.deepEqual(read(streamOf('entry 1-0 f v', 'entry 5-0 f v', 'stream 3-0 1 0-0', 'group g 1-0 -7')), [
    '0/s@ entry,1-0,f,v entry,5-0,f,v stream,5-0,2,0-0 group,g,1-0,-1',
  ]);
});

test('a large collection arrives in parts before its end has been read', () => {
  const file = fileOf(recordOf(`\x01${length(1_200)}${'\x01a'.repeat(1_200)}`));
  const reader = new RdbReader();
  const parts = (chunk: Buffer): unknown =>
    reader
      .push(chunk)
      .map((item) => item.kind === 'key' && [item.rows.length, item.isFirst, item.hasMore].join());
  assert.deepEqual(parts(file.subarray(0, -20)), ['500,true,true', '500,false,true']);
  assert.deepEqual(parts(Buffer.concat([file.subarray(-20), Buffer.from('more')])), ['200,false,false']);
  assert.equal(reader.rest.toString(), 'more');
});

test('a truncated, damaged or newer file is refused, but a checksum is optional', () => {
  const file = fileOf(KEY);
  for (let end = 0; end < file.length; end++)
    assert.throws(() => itemsOf([file.subarray(0, end)]), { fault: 'truncated' });
  assert.throws(() => itemsOf([file.with(13, 0)]), /checksum is wrong/);
  assert.throws(() => read(KEY, 40), { fault: 'newer' });
  assert.throws(() => read('\x70', 15), { fault: 'newer' });
  assert.throws(() => read('\x70'), { fault: 'damaged' });
  assert.equal(itemsOf([file.fill(0, file.length - 8)]).length, 1);
});
