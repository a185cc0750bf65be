import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { partialName } from '../../common/output-files.ts';
import { ExportFile } from './export-file.ts';

let directory: string;
before(() => void (directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'))));
after(() => rmSync(directory, { recursive: true, force: true }));

test('an export that is truncated at any byte resumes at the incomplete line', async () => {
  const file = join(directory, 'export.jsonl');
  const lines = ['a', 'b'].map((key) => `${JSON.stringify({ key, value: 'ä' })}\n`);
  const text = Buffer.from(lines.join(''));
  const first = text.length / 2;
  for (const bytes of [0, 5, first - 1, first, first + 5, text.length - 1, text.length]) {
    writeFileSync(partialName(file), text.subarray(0, bytes));
    const target = await ExportFile.open(file, true);
    const whole = Math.floor(bytes / first);
    assert.equal(target.lastKey ?? undefined, [undefined, 'a', 'b'][whole]);
    for (const line of lines.slice(whole)) await target.write(line);
    await target.finish();
    assert.deepEqual(readFileSync(file), text);
  }
});

test('if the final rename fails, the partial file is kept and can be closed', async () => {
  const taken = join(directory, 'taken');
  mkdirSync(taken);
  const target = await ExportFile.open(taken, false);
  await target.write('line\n');
  await assert.rejects(target.finish(), /rename/);
  await target.leave();
  assert.equal(readFileSync(partialName(taken), 'utf8'), 'line\n');
});
