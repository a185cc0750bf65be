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

/** The load generator writes no keys to them. */
const WITHOUT_KEYS: ReadonlySet<SystemName> = new Set(['echo', 'nats']);

/** Systems take writes for so many times the warm-up of a turn before the first row, which would else measure Node's compiler. */
const FIRST_WARM_UP_TIMES = 10;

export interface RunnerOptions {
  readonly folder: string;
  readonly effort: Effort;
  readonly systems: readonly SystemName[];
  readonly say: (line: string) => void;
  /** Called after each row, with all results so far in the order of the rows: a run of hours may be cut short. */
  readonly onRow: (results: readonly RowResult[]) => void;
}

/** Runs rows: those that want as many keys use the same systems, which stand side by side and are measured in turn. */
export async function runRows(rows: readonly Row[], options: RunnerOptions): Promise<RowResult[]> {
  const results = new Map<Row, RowResult>();
  const inOrder = (): RowResult[] => rows.flatMap((row) => results.get(row) ?? []);
  for (const keys of new Set(rows.map((row) => row.keys))) {
    const sharing = rows.filter((row) => row.keys === keys);
    const systems: System[] = [];
    try {
      for (const name of wanted(sharing, options)) systems.push(await standUp(name, keys, options));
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

async function standUp(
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

async function runRow(row: Row, standing: readonly System[], options: RunnerOptions): Promise<RowResult> {
  const { say, effort } = options;
  const systems = standing.filter(({ name }) => row.systems.includes(name));
  const rounds: Round[] = [];
  for (let i = 0; i < (row.rounds ?? effort.rounds); i++) {
    const round: Round = {};
    for (const system of systems) {
      await rest(standing);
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
