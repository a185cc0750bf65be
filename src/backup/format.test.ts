import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { KvraftError } from '../common/errors.ts';
import { encodeBlock as encodeEntries, type BackupEntry } from '../state/backup/backup-block.ts';
import { encodeBlock, MAGIC, sealOf, type BackupHead, type BackupTotals } from '../state/backup/format.ts';
import { BackupFile } from './reader.ts';
import { BackupWriter } from '../state/backup/writer.ts';

const head: BackupHead = {
  id: 'ab'.repeat(16),
  clusterId: 'cd'.repeat(16),
  takenAt: '2026-01-31T12:00:00.000Z',
  version: 2 ** 53 - 1,
  logTimeMs: 123,
  program: '0.2.0',
};

async function written(blocks: readonly (readonly BackupEntry[])[]): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  const writer = new BackupWriter((bytes) => Promise.resolve(void chunks.push(Uint8Array.from(bytes))));
  await writer.begin(head);
  for (const entries of blocks) await writer.add(encodeEntries(entries));
  await writer.finish();
  return Buffer.concat(chunks);
}

async function* inChunks(file: Buffer, size = file.length || 1): AsyncGenerator<Buffer> {
  for (let at = 0; at < file.length; at += size) yield await Promise.resolve(file.subarray(at, at + size));
}

interface Found {
  readonly head: BackupHead;
  readonly entries: readonly BackupEntry[];
  readonly totals: BackupTotals;
}

async function read(file: Buffer, chunkBytes?: number): Promise<Found> {
  const backup = await BackupFile.open(inChunks(file, chunkBytes), 'x.kvb');
  const entries: BackupEntry[] = [];
  const blocks = backup.blocks();
  for (let step = await blocks.next(); ; step = await blocks.next()) {
    if (step.done === true) return { head: backup.head, entries, totals: step.value };
    entries.push(...step.value.entries);
  }
}

test('a backup may end with the checksum trailer that etcd clients expect, but with nothing else', async () => {
  for (const value of ['', 'x'.repeat(400), 'another length']) {
    const file = await written([[['ka', Buffer.from(value)]]]);
    const sealed = Buffer.concat([file, sealOf(file.length, createHash('sha256').update(file))]);
    assert.equal(sealed.length % 512, 32);
    const hash = createHash('sha256').update(sealed.subarray(0, -32)).digest();
    assert.deepEqual(sealed.subarray(-32), hash);
    assert.equal((await read(sealed, 100)).totals.keys, 1);
    for (const wrong of [sealed.subarray(0, -1), Buffer.concat([sealed, Buffer.alloc(1)])])
      await assert.rejects(read(wrong), /unexpected data after the last block/);
  }
});

const key = fc
  .uint8Array({ minLength: 1, maxLength: 20 })
  .map((bytes) => `k${Buffer.from(bytes).toString('latin1')}`);
const value = fc.uint8Array({ maxLength: 300 }).map((bytes) => Buffer.from(bytes));
const blocks = fc.array(fc.array(fc.tuple(key, value), { minLength: 1, maxLength: 5 }), { maxLength: 6 });

test('a backup round-trips with any chunk size', async () => {
  await fc.assert(
    fc.property(blocks, fc.integer({ min: 1, max: 500 }), async (blocks, chunkBytes) => {
      const entries = blocks.flat();
      const found = await read(await written(blocks), chunkBytes);
      assert.deepEqual(found.head, head);
      assert.deepEqual(found.entries, entries);
      const bytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
      assert.deepEqual(found.totals, { keys: entries.length, users: 0, bytes });
    }),
    { seed: 1 },
  );
});

test('a file that is truncated at any byte is reported with its length', async () => {
  const file = await written([[['ka', Buffer.from('1')]], [['kb', Buffer.from('2')]]]);
  for (let bytes = 1; bytes < file.length; bytes++) {
    await assert.rejects(read(file.subarray(0, bytes), 7), {
      code: 'STORE_DAMAGED',
      message: new RegExp(`x\\.kvb is truncated: it ends at byte ${bytes}, `),
    });
  }
});

test('a corrupt byte is detected at any offset', async () => {
  const file = await written([[['ka', Buffer.from('1')]], [['kb', Buffer.from('2')]]]);
  for (let at = 0; at < file.length; at++) {
    const damaged = Buffer.from(file);
    damaged[at] = (damaged[at] ?? 0) ^ 0x10;
    await assert.rejects(
      read(damaged),
      (error) => error instanceof KvraftError && error.message.includes('x.kvb'),
    );
  }
});

test('missing, duplicated or reordered blocks are reported at the first wrong block', async () => {
  const parts: Buffer[] = [];
  const writer = new BackupWriter((bytes) => Promise.resolve(void parts.push(Buffer.from(bytes))));
  await writer.begin(head);
  for (const name of ['ka', 'kb', 'kc']) await writer.add(encodeEntries([[name, Buffer.from('1')]]));
  await writer.finish();
  const [magic, first, a, b, c, end] = parts as [Buffer, Buffer, Buffer, Buffer, Buffer, Buffer];
  const expected = (parts: readonly Buffer[], message: RegExp): Promise<void> =>
    assert.rejects(read(Buffer.concat(parts)), { code: 'STORE_DAMAGED', message });
  await expected([magic, first, a, c, end], /block 2, byte \d+, is block 3: part of the file is missing/);
  await expected([magic, first, a, a, b, c, end], /block 2, byte \d+, is block 1/);
  await expected([magic, first, b, a, c, end], /block 1, byte \d+, is block 2/);
  await expected([magic, a, b, c, end], /block 0, byte 16, is block 1/);
  await expected([magic, first, a, b, c, end, end], /unexpected data after the last block/);
  const short = encodeBlock(4, 'end', Buffer.from('{"keys":2,"bytes":3}'));
  await expected([magic, first, a, b, c, short], /contains 3 keys, but its last block records 2/);
});

test('other file types and newer formats are distinguished from a damaged backup', async () => {
  const refused = (text: string, code: string, message: RegExp): Promise<void> =>
    assert.rejects(read(Buffer.from(text)), { code, message });
  await refused(
    '{"key":"a","value":"1"}\n',
    'INVALID_ARGUMENT',
    /x\.kvb is not a kvraft backup.* kvraft load/,
  );
  await refused('', 'INVALID_ARGUMENT', /x\.kvb is not a kvraft backup$/);
  const ofEtcd = Buffer.concat([Buffer.alloc(16), Buffer.from('edda0ced02000000', 'hex')]);
  await assert.rejects(read(ofEtcd), { message: /x\.kvb is not a kvraft backup: .* kvraft import etcd$/ });
  await refused(MAGIC.replace('1', '2'), 'UNSUPPORTED_VERSION', /format 2, and this kvraft reads format 1/);
});
