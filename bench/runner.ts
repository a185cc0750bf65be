import { join } from 'node:path';
import type { SystemName } from './load/job.ts';
import type { RowResult } from './report/results.ts';
import { audit, fill } from './rows/fill.ts';
import { measureLoad } from './rows/load-rows.ts';
import type { Effort, Row } from './rows/row.ts';
import type { Round } from './rows/sample.ts';
import { standard } from './rows/standard.ts';
import { createSystem, versionOf } from './systems/installed.ts';
import { rest } from './systems/rest.ts';
import type { System } from './systems/system.ts';

/** Systems that the load generator does not fill with keys. */
const WITHOUT_KEYS: ReadonlySet<SystemName> = new Set(['echo', 'nats']);

/** The initial warm-up, as a multiple of the usual one. Without it, the first row would measure the JIT compiler. */
const FIRST_WARM_UP_TIMES = 10;

export interface RunnerOptions {
  readonly folder: string;
  readonly effort: Effort;
  readonly systems: readonly SystemName[];
  readonly say: (line: string) => void;
  /** Called after each row with all results so far, in row order, because a long run may be interrupted. */
  readonly onRow: (results: readonly RowResult[]) => void;
}

/** Runs the rows. Rows with the same number of keys share systems, which run side by side and are measured in turn. */
export async function runRows(rows: readonly Row[], options: RunnerOptions): Promise<RowResult[]> {
  const results = new Map<Row, RowResult>();
  const inOrder = (): RowResult[] => rows.flatMap((row) => results.get(row) ?? []);
  for (const keys of new Set(rows.map((row) => row.keys))) {
    const sharing = rows.filter((row) => row.keys === keys);
    const systems: System[] = [];
    try {
      for (const name of wanted(sharing, options)) systems.push(await startSystem(name, keys, options));
      for (const row of sharing) {
        if (systems.some(({ name }) => row.systems.includes(name))) {
          results.set(row, await runRow(row, systems, options));
        } else {
          options.say(`${row.id}: none of its systems is installed`);
        }
        options.onRow(inOrder());
      }
    } finally {
      for (const system of systems) await system.stop();
    }
  }
  return inOrder();
}

function wanted(rows: readonly Row[], { systems }: RunnerOptions): SystemName[] {
  const names = new Set(rows.flatMap((row) => row.systems));
  return [...names].filter((name) => systems.includes(name) && versionOf(name) !== null);
}

async function startSystem(
  name: SystemName,
  keys: number,
  { folder, say, effort }: RunnerOptions,
): Promise<System> {
  const system = await createSystem(name, join(folder, String(keys)), keys);
  await system.start();
  if (WITHOUT_KEYS.has(name) || keys === 0) return system;
  say(`${name}: writing ${keys} keys …`);
  await fill(system, keys);
  const measureMs = FIRST_WARM_UP_TIMES * effort.warmUpMs;
  if (keys === standard.keys && measureMs > 0)
    await measureLoad(
      system,
      { work: 'write', connections: 50, depth: 1 },
      { ...effort, warmUpMs: 0, measureMs },
    );
  return system;
}

async function runRow(row: Row, running: readonly System[], options: RunnerOptions): Promise<RowResult> {
  const { say, effort } = options;
  const systems = running.filter(({ name }) => row.systems.includes(name));
  const rounds: Round[] = [];
  for (let i = 0; i < (row.rounds ?? effort.rounds); i++) {
    const round: Round = {};
    for (const system of systems) {
      await rest(running);
      const sample = await row.measure(system, effort);
      round[system.name] = sample;
      const [first] = row.metrics;
      const figure =
        first === undefined ? '' : `${(sample.values[first.key] ?? 0).toFixed(first.digits)} ${first.label}`;
      say(`${row.id} ${i + 1}: ${system.name} ${figure}`);
    }
    rounds.push(round);
  }
  const audits: RowResult['audits'] = {};
  for (const system of systems) {
    if (!WITHOUT_KEYS.has(system.name) && row.keys > 0) audits[system.name] = await audit(system, row.keys);
  }
  return { row, rounds, audits };
}
