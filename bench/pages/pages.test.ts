import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { test } from 'node:test';
import { allRows } from '../rows/rows.ts';
import type { Round } from '../rows/sample.ts';
import { pages, pageText } from './pages.ts';
import { fileOf, partRows, parts, partsOf, readRecord, type Run } from './record.ts';
import { readmeSection, resultsSection } from './sections.ts';

const record = readRecord();

for (const page of pages) {
  test(`${basename(page.file)} shows the recorded runs`, async () => {
    assert.equal(readFileSync(page.file, 'utf8'), await pageText(page, record), 'run npm run bench:docs');
  });
}

test('the record contains no paths', () => {
  for (const part of parts) if (record[part]) assert.doesNotMatch(readFileSync(fileOf(part), 'utf8'), /\//);
});

test('every row of a part exists', () => {
  const unknown = Object.values(partRows)
    .flat()
    .filter((id) => !allRows.some((row) => row.id === id));
  assert.deepEqual(unknown, []);
});

/** For each row, its rounds: the values of each system. */
type Samples = Record<string, Record<string, Record<string, number>>[]>;

const runOf = (samples: Samples, version = '9.9.9'): Run => ({
  machine: {
    ...{ processor: 'Abacus', cores: 7, memoryGib: 1, kernel: '1', node: 'v1' },
    ...{ syncP50Ms: 1, syncP99Ms: 1, loadAverage: 0 },
  },
  versions: { kvraft: version, 'valkey-async': '1.1.1' },
  settings: { rounds: 3, seconds: 11, warmUp: 1, tailSeconds: 777 },
  rows: Object.entries(samples).map(([id, rounds]) => ({
    id,
    rounds: rounds.map((round): Round =>
      Object.fromEntries(Object.entries(round).map(([system, values]) => [system, { values }])),
    ),
  })),
});

function assertShows(section: string, ...texts: string[]): void {
  for (const text of texts) assert.ok(section.includes(text), `${text}\nis not in\n${section}`);
}

const phases = (perSecond: number, cpuUs: number) => ({
  ...{ addedPerSecond: 3 * perSecond, addedLeaderCpuUs: cpuUs, addedFollowerCpuUs: cpuUs / 2 },
  ...{ processedPerSecond: perSecond, processedLeaderCpuUs: 4 * cpuUs, processedFollowerCpuUs: cpuUs },
});

const local = runOf({
  bullmq: [{ 'kvraft-redis': phases(1_000, 100), valkey: phases(4_000, 20) }],
  'write-50': [{ 'kvraft-redis': { perSecond: 100 }, valkey: { perSecond: 200 } }],
});

const ordinary = (ms: number) => ({
  setP50Ms: ms,
  setMaxMs: 10 * ms,
  getP50Ms: ms / 10,
  cpuPercent: 20 * ms,
});

const cloud = runOf({
  'cloud-set': [
    {
      ...{ 'kvraft-redis': { perSecond: 1_000 }, 'valkey-async': { perSecond: 2_000 } },
      ...{ valkey: { perSecond: 500 }, kvrocks: { perSecond: 250 } },
    },
  ],
  'cloud-ordinary': [
    { 'kvraft-redis': ordinary(1), 'kvraft-leases': ordinary(1), 'valkey-async': ordinary(1) },
    { 'kvraft-redis': ordinary(2), 'kvraft-leases': ordinary(1), 'valkey-async': ordinary(4) },
    { 'kvraft-redis': ordinary(6), 'kvraft-leases': ordinary(1), 'valkey-async': ordinary(4) },
  ],
});

test('the tables derive ratios and capacities from the samples, and mark missing figures', () => {
  assertShows(
    resultsSection({ local }),
    '| BullMQ jobs added | 3,000 | 12,000 | 0.25 | 100; 50 | 20; 10 |',
    '| BullMQ jobs, added and processed | 750 | 2,000 |',
    '| GET | – | – | – | –; – | –; – |',
    'and kvraft 100. The median ratio of their turns is 0.50',
  );
});

test('a maximum is that of all turns, and a ratio is the median of the ratios in each round', () => {
  assertShows(
    resultsSection({ cloud }),
    '| kvraft | 2.0 | – | – | 60 | 0.20 | – | – | – | 40 |',
    '| Valkey | 4.0 | – | – | 40 | 0.40 | – | – | – | 80 |',
    '| Ratio to Valkey | 1.00 |  |  |  | 1.00 |  |  |  | 1.00 |',
    '| The same with `leaseReads` | 0.25 |',
  );
});

test('each part states its own version and effort, and a missing part is left out', () => {
  const tail = runOf({ 'cloud-tail': [{ 'kvraft-redis': { calmMaxMs: 11 } }] }, '8.8.8');
  const failover = runOf({ kill: [{ kvraft: { toNextMs: 100 }, etcd: { toNextMs: 1_000 } }] }, '7.7.7');
  const section = resultsSection({ tail, failover });
  assertShows(
    section,
    'kvraft 8.8.8',
    'Valkey 1.1.1',
    'one turn of 777 s',
    '11 ms for kvraft,',
    'sync time is simulated',
  );
  assertShows(section, 'kvraft 7.7.7', '| Failover, ms | 100 | 1,000 | 0.10 |');
  assert.doesNotMatch(section, /local disk|Throughput|\| Valkey/);
  assert.equal(resultsSection({}), '');
  assert.doesNotMatch(readmeSection({ local }), /cloud/i);
});

test('the README shows both disks and both kinds of Valkey, and says that one disk is simulated', () => {
  assertShows(
    readmeSection({ local, cloud }),
    'The cloud disk is simulated',
    '| SET | 100 | Valkey with `WAITAOF`: 200 | 0.50 |',
    '| SET | 1,000 | Valkey: 2,000 | 0.50 |',
    '| CPU of all servers, % of a core |',
    'about 750 BullMQ jobs',
  );
});

test('a report replaces only the parts of which it has all rows', () => {
  const found = partsOf(runOf({ 'cloud-set': [], 'cloud-tail': [] }));
  assert.deepEqual(found, { tail: runOf({ 'cloud-tail': [] }) });
  assert.throws(() => partsOf(cloud), /all rows of at least one part/);
});
