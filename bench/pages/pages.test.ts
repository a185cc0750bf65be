import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { basename } from 'node:path';
import { test } from 'node:test';
import { allRows } from '../rows/rows.ts';
import type { Round } from '../rows/sample.ts';
import { pages, pageText } from './pages.ts';
import { fileOf, partRows, parts, partsOf, readRecord, type Run, type Runs } from './record.ts';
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
  settings: { rounds: 3, seconds: 11, warmUp: 1 },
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

const local: Runs = [runOf({ bullmq: [{ 'kvraft-redis': phases(1_000, 100), valkey: phases(4_000, 20) }] })];

const cloud: Runs = [
  runOf({
    'cloud-set': [
      {
        'kvraft-redis': { perSecond: 1_000 },
        'valkey-async': { perSecond: 2_000 },
        valkey: { perSecond: 500 },
      },
    ],
    'cloud-ordinary': [
      { 'kvraft-leases': { getP50Ms: 1 }, 'valkey-async': { getP50Ms: 1 } },
      { 'kvraft-leases': { getP50Ms: 2 }, 'valkey-async': { getP50Ms: 4 } },
      { 'kvraft-leases': { getP50Ms: 6 }, 'valkey-async': { getP50Ms: 4 } },
    ],
  }),
];

/** A run in which kvraft has these GET rates, and Valkey 1,000 in each turn. */
const gets = (...rates: number[]): Run =>
  runOf({
    'single-get': rates.map((perSecond) => ({
      'kvraft-single': { perSecond },
      'valkey-alone': { perSecond: 1_000 },
      'floor-reads': { perSecond: 800 },
    })),
  });

const kills = (ms: number, version?: string): Run =>
  runOf({ kill: [{ kvraft: { toNextMs: ms }, etcd: { toNextMs: 1_000 } }] }, version);

test('the tables derive ratios and capacities from the samples, and mark missing figures', () => {
  assertShows(
    resultsSection({ local }),
    '| BullMQ jobs added | 3,000 | 12,000 | 0.25 |',
    '| BullMQ jobs, added and processed | 2,000 |',
    '| GET | – | – | – |',
  );
});

test('a ratio is the median of the ratios in each round, with their range', () => {
  assertShows(
    resultsSection({ cloud }),
    '| kvraft with `leaseReads` | – | – | 2.0 | – | – |',
    '| Valkey | – | – | 4.0 | – | – |',
    '| The same with `leaseReads` | – |  | 1.00 (0.50–1.50) |  | – |',
  );
});

test('runs that agree give the median and the range of all their turns', () => {
  assertShows(
    resultsSection({ single: [gets(400, 500, 520), gets(560, 590, 900)] }),
    'from 2 runs of',
    'the median of 6 turns',
    '| GET, one at a time | 540 | 1,000 | 0.54 (0.40–0.90) | 0.80 |',
  );
});

test('runs that disagree give both results, and no median', () => {
  const single: Runs = [gets(600, 610, 620), gets(400, 500, 700)];
  assertShows(
    resultsSection({ single }),
    '| GET, one at a time | 500 to 610 | 1,000 | 0.50 to 0.61 | 0.80 |',
  );
  assertShows(
    readmeSection({ single, local }),
    '| GET, one at a time | 500 to 610 | Valkey: 1,000 | 0.50 to 0.61 |',
  );
});

test('a figure that one run lacks is not published', () => {
  assertShows(resultsSection({ single: [gets(500), gets()] }), '| GET, one at a time | – | – | – | – |');
});

test('each part states its own version, and a missing part is left out', () => {
  const dump = [{ 'kvraft-single': { startSeconds: 20 }, 'valkey-alone': { startSeconds: 4 } }];
  const section = resultsSection({
    start: [runOf({ 'million-start-dump': dump }, '8.8.8')],
    failover: [kills(100, '7.7.7'), kills(110, '7.7.7')],
  });
  assertShows(section, 'one run of kvraft 8.8.8', 'Valkey 1.1.1', '| From a dump | 20 | 4.0 | 5.00 |');
  assertShows(section, 'kvraft 7.7.7', 'A failover takes 105 (100–110) ms', 'median of 2 kills');
  assert.doesNotMatch(section, /swap costs|local disk|cloud disk|Memory/);
  assert.equal(resultsSection({}), '');
  assert.doesNotMatch(readmeSection({ local }), /cloud|One server/i);
});

test('a condition that all parts share is stated once, and parts with the same origin share a line', () => {
  const section = resultsSection({ local, cloud, failover: [kills(100, '7.7.7')] });
  assert.equal(section.match(/Abacus/g)?.length, 1);
  assertShows(section, '- for the local disk and the cloud disk, from one run of kvraft 9.9.9\n');
  const other = kills(100);
  const failover: Runs = [{ ...other, machine: { ...other.machine, cores: 3 } }];
  assertShows(resultsSection({ local, failover }), '9.9.9, with 7 cores', '9.9.9, with 3 cores');
});

test('the README shows both disks and both kinds of Valkey, and says that one disk is simulated', () => {
  assertShows(
    readmeSection({ local, cloud }),
    'The cloud disk is simulated',
    '| SET | 1,000 | Valkey with `WAITAOF`: 500 | 2.00 |',
    '| SET | 1,000 | Valkey: 2,000 | 0.50 |',
    '| CPU of all servers, % of a core |',
    'about 750 BullMQ jobs',
  );
});

test('reports replace only the parts of which they have all rows', () => {
  const withMore = (run: Run): Run => ({ ...run, rows: [...run.rows, { id: 'cloud-set', rounds: [] }] });
  assert.deepEqual(partsOf([withMore(kills(1)), withMore(kills(2))]), { failover: [kills(1), kills(2)] });
  assert.throws(() => partsOf([gets(1), gets(2)]), /all rows of at least one part/);
});

test('a part is recorded only from two separate runs of the same build', () => {
  assert.throws(() => partsOf([kills(1)]), /"failover" needs the reports of at least two/);
  assert.throws(() => partsOf([kills(1), kills(1)]), /two separate runs/);
  assert.throws(() => partsOf([kills(1), kills(2, '1.0.0')]), /differ in their versions/);
});
