import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '../base/prng.ts';
import { BACKUP_TOPICS, withNote, type BackupReport } from './backup-notes.ts';

test('a server that reloads the report between notes stores the same bytes as one that does not', () => {
  const prng = createPrng(1);
  for (let run = 0; run < 50; run++) {
    let [running, reloaded]: [BackupReport, BackupReport] = [{}, {}];
    for (let nowMs = 0; nowMs < 8; nowMs++) {
      const note = {
        topic: BACKUP_TOPICS[prng.below(3)]!,
        number: prng.below(2),
        text: 'x'.repeat(prng.below(2)),
      };
      running = withNote(running, note, nowMs);
      reloaded = withNote(JSON.parse(JSON.stringify(reloaded)) as BackupReport, note, nowMs);
      assert.equal(JSON.stringify(running), JSON.stringify(reloaded));
    }
  }
});
