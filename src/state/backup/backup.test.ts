import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { HeldState } from '../../storage/store/store.ts';
import { compress, decompress } from './format.ts';
import { decodeBlock } from './backup-block.ts';
import { heldAt } from '#test/support/state/backup/backup.js';
import { StateBackup } from './backup.ts';
import { Client, expire, open, remove, set } from '#test/support/state/kv.js';
import { decodeRecord } from '../format/records.ts';

/** Returns the key, value and expiry time of each entry in a backup. */
function backedUp(held: HeldState, blockBytes = 1): [string, string, number][] {
  const backup = new StateBackup(held);
  const found: [string, string, number][] = [];
  for (let block = backup.next(blockBytes); block !== null; block = backup.next(blockBytes)) {
    for (const [key, value] of decodeBlock(block) ?? []) {
      const record = decodeRecord(value);
      found.push([key, Buffer.from(record.value).toString('latin1'), record.expiresAtMs]);
    }
  }
  return found;
}

test('a backup contains live keys but not expired or flushed keys that are still stored', () => {
  const opened = open({ expiredKeysMax: 0, purgedRecordsMax: 0 });
  const client = new Client(opened.machine);
  client.batch(10, [set('flushed', 'x'), { op: 'flush' }, set('a', '1'), set('b', '2'), remove('b')]);
  client.batch(10, [set('short', '3', { ttlMs: 50 }), set('long', '4', { ttlMs: 5_000 })]);
  expire(opened.machine, 100);
  const held = heldAt(opened, 100);
  assert.deepEqual(backedUp(held), [
    ['ka', '1', 0],
    ['klong', '4', 5_010],
  ]);
  assert.deepEqual(backedUp(held, 10_000), backedUp(held));
  assert.deepEqual(new StateBackup(held).facts, {
    version: opened.machine.version,
    keys: opened.machine.keyCount,
    logTimeMs: 100,
  });
});

test('a leased key in a backup expires when its lease would have', () => {
  const opened = open();
  const client = new Client(opened.machine);
  const lease = (ttlMs: number): number => client.do(0, { op: 'lease-grant', ttlMs }).lease ?? 0;
  const [long, short] = [lease(10_000), lease(100)];
  client.batch(0, [
    set('held', '1', { lease: long }),
    set('held-shortly', '2', { lease: long, ttlMs: 500 }),
    set('lost', '3', { lease: short }),
  ]);
  assert.deepEqual(backedUp(heldAt(opened, 100)), [
    ['kheld', '1', 10_000],
    ['kheld-shortly', '2', 500],
  ]);
});

test('a backup skips many hidden records over several blocks, which can be empty', async () => {
  const opened = open();
  const client = new Client(opened.machine);
  for (let i = 0; i < 20; i++) client.do(1, set(`flushed-${i}`, 'x'.repeat(500_000)));
  client.batch(1, [{ op: 'flush' }, set('live', '1')]);
  const held = heldAt(opened, 1);
  const block = new StateBackup(held).next(Infinity);
  assert.equal(block?.length, 0);
  assert.deepEqual(decodeBlock(await decompress(await compress(block))), []);
  assert.deepEqual(backedUp(held), [['klive', '1', 0]]);
});
