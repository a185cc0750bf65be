import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Spool } from './spool.ts';

const CHUNKS = Array.from({ length: 100 }, (_, at) => `${at},`.padStart(4));

for (const fileBytes of [1, 10, 1_000])
  test(`reads that overlap writes return every byte in order, with a file size of ${fileBytes}`, async () => {
    for (const readBytes of [3, 4, 100]) {
      await using spool = new Spool(fileBytes);
      let text = '';
      for (const chunk of CHUNKS) {
        const [bytes] = await Promise.all([spool.read(readBytes), spool.write(Buffer.from(chunk))]);
        text += String(bytes ?? '');
      }
      for await (const bytes of spool) text += String(bytes);
      assert.equal(text, CHUNKS.join(''));
      assert.equal(spool.unreadBytes, 0);
    }
  });
