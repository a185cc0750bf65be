import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { test } from 'node:test';
import { pages, pageText } from './pages.ts';
import { readRecord, RECORD_FILE, type RunRecord } from './record.ts';
import { resultsSection } from './sections.ts';

const record = readRecord();

for (const page of pages) {
  test(`${basename(page.file)} shows the recorded run`, async () => {
    assert.equal(readFileSync(page.file, 'utf8'), await pageText(page, record), 'run npm run bench:docs');
  });
}

test('the record contains no paths', () => {
  assert.doesNotMatch(readFileSync(RECORD_FILE, 'utf8'), /\//);
});

test('the tables derive ratios and capacities from the samples, and mark missing figures', () => {
  const phases = (perSecond: number, cpuUs: number) => ({
    values: {
      ...{ addedPerSecond: 3 * perSecond, addedLeaderCpuUs: cpuUs, addedFollowerCpuUs: cpuUs / 2 },
      ...{ processedPerSecond: perSecond, processedLeaderCpuUs: 4 * cpuUs, processedFollowerCpuUs: cpuUs },
    },
  });
  const rounds = [{ 'kvraft-redis': phases(1_000, 100), valkey: phases(4_000, 20) }];
  const section = resultsSection({ ...record, rows: [{ id: 'bullmq', rounds }] } satisfies RunRecord);
  for (const line of [
    '| BullMQ jobs added | 3,000 | 12,000 | 0.25 | 100; 50 | 20; 10 |',
    '| BullMQ jobs, added and processed | 750 | 2,000 |',
    '| GET | – | – | – | –; – | –; – |',
  ])
    assert.ok(section.includes(line), line);
});
