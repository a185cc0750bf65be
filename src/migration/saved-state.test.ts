import assert from 'node:assert/strict';
import { Readable } from 'node:stream';
import { test } from 'node:test';
import { encodeBlock } from '../state/backup/backup-block.ts';
import { namespaces } from '../state/format/namespaces.ts';
import { COLLECTION, encodeRecord, mark, recordKey } from '../state/format/records.ts';
import { BackupWriter } from '../state/backup/writer.ts';
import { LOAD_PREFIX } from '../api/export/own-keys.ts';
import { SavedState } from './saved-state.ts';
import { collectionTypes } from '../api/collections/commands.ts';

test('a saved state marks every type of collection, and omits pages and progress records', async () => {
  const view = {
    version: 1,
    flags: 0,
    expiresAtMs: 0,
    lease: 0,
    value: Buffer.alloc(COLLECTION.headerBytes),
  };
  const chunks: Uint8Array[] = [];
  const writer = new BackupWriter(async (bytes) => void chunks.push(bytes));
  await writer.begin({ id: '', clusterId: '', takenAt: '', version: 1, logTimeMs: 0, program: '' });
  await writer.add(
    encodeBlock([
      [recordKey(`${LOAD_PREFIX}a`), encodeRecord(view)],
      [`${namespaces.page}a`, Uint8Array.of(1)],
      ...collectionTypes.map((type) => [recordKey(type), encodeRecord({ ...view, type })] as const),
      [recordKey('stale'), encodeRecord({ ...view, marks: mark.stale })],
    ]),
  );
  await writer.finish();
  await using state = await SavedState.create('');
  // The second attempt replaces the first.
  await state.save(Readable.from(chunks.slice(0, 2)));
  await state.save(Readable.from(chunks));
  const found: string[] = [];
  for await (const keys of state.keys())
    found.push(...keys.map(({ key, isCollection }) => `${key.toString()} ${isCollection}`));
  assert.deepEqual(found, [...collectionTypes.map((type) => `${type} true`), 'stale false']);
});
