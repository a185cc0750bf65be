import { join } from 'node:path';
import type { SystemName } from './load/job.ts';
import type { RowResult } from './report/results.ts';
import { audit, prepare } from './rows/fill.ts';
import type { Effort, Row } from './rows/row.ts';
import type { Round, Sample } from './rows/sample.ts';
import { createSystem, createSystems, versionOf } from './systems/installed.ts';
import type { System, SystemSetup } from './systems/system.ts';

export interface RunnerOptions {
  readonly setup: Omit<SystemSetup, 'keysMax'>;
  readonly effort: Effort;
  readonly systems: readonly SystemName[];
  readonly say: (line: string) => void;
  /** Called after each row with all results so far, in row order, because a long run may be interrupted. */
  readonly onRow: (results: readonly RowResult[]) => void;
}

/** Runs the rows. Rows with the same number of keys share systems, which take turns. */
export async function runRows(rows: readonly Row[], options: RunnerOptions): Promise<RowResult[]> {
  const results = new Map<Row, RowResult>();
  const inOrder = (): RowResult[] => rows.flatMap((row) => results.get(row) ?? []);
  const record = (result: RowResult): void => {
    results.set(result.row, result);
    options.onRow(inOrder());
  };
  const runnable = rows.filter((row) => {
    const reason =
      wanted([row], options).length === 0 ? 'none of its systems is installed' : row.whySkipped?.();
    if (reason) options.say(`${row.id}: skipped: ${reason}`);
    return !reason;
  });
  const sharing = runnable.filter((row) => row.ownSystems === undefined);
  for (const keys of new Set(sharing.map((row) => row.keys)))
    await runSharing(
      sharing.filter((row) => row.keys === keys),
      keys,
      options,
      record,
    );
  for (const row of runnable.filter(({ ownSystems }) => ownSystems !== undefined))
    record(await runRounds(row, options, (name) => measureOwn(row, name, options)));
  return inOrder();
}

function wanted(rows: readonly Row[], { systems }: RunnerOptions): SystemName[] {
  const names = new Set(rows.flatMap((row) => row.systems));
  return [...names].filter((name) => systems.includes(name) && versionOf(name) !== null);
}

/** Only the system whose turn it is runs. A system is never given idle time for its background work. */
async function runSharing(
  rows: readonly Row[],
  keys: number,
  options: RunnerOptions,
  record: (result: RowResult) => void,
): Promise<void> {
  const { setup, effort, say } = options;
  const folder = join(setup.folder, String(keys));
  const { owners, byName } = await createSystems(wanted(rows, options), { ...setup, folder, keysMax: keys });
  // Empty systems are measured while idle, so they keep running.
  const turn = async <T>(system: System, action: () => Promise<T>): Promise<T> => {
    if (keys === 0) return action();
    await system.resume();
    return action().finally(() => system.pause());
  };
  try {
    for (const system of owners) {
      await system.start();
      if (keys === 0) continue;
      await prepare(system, keys, effort, say);
      await system.pause();
    }
    for (const row of rows) {
      const result = await runRounds(row, options, (name) => {
        const system = byName(name);
        return turn(system, () => row.measure(system, effort));
      });
      record(result);
      // Reading the keys back is a pause in the writes, so it follows only a crash and the last row.
      const isLast = row === rows.at(-1);
      if (keys === 0 || (!isLast && row.kills === undefined)) continue;
      for (const system of owners) {
        if (!system.storesKeys || (!isLast && !row.systems.includes(system.name))) continue;
        result.audits[system.name] = await turn(system, () => audit(system, keys));
      }
      record(result);
    }
  } finally {
    for (const system of owners) await system.stop();
  }
}

async function measureOwn(row: Row, name: SystemName, { setup, effort }: RunnerOptions): Promise<Sample> {
  const folder = join(setup.folder, row.id);
  const system = await createSystem(name, {
    ...setup,
    folder,
    keysMax: row.keys,
    ...row.ownSystems?.(effort),
  });
  return row.measure(system, effort).finally(() => system.stop());
}

/** A failed measurement is recorded, and the run continues. */
async function runRounds(
  row: Row,
  options: RunnerOptions,
  measure: (name: SystemName) => Promise<Sample>,
): Promise<RowResult> {
  const { say, effort } = options;
  const names = wanted([row], options);
  const [first] = row.metrics;
  const rounds: Round[] = [];
  const failures: string[] = [];
  while (rounds.length < (row.rounds ?? effort.rounds)) {
    const round: Round = {};
    rounds.push(round);
    for (const name of names) {
      try {
        const sample = await measure(name);
        round[name] = sample;
        const figure = sample.values[first?.key ?? '']?.toFixed(first?.digits);
        say(`${row.id} ${rounds.length}: ${name} ${figure ?? '–'} ${first?.label}`);
      } catch (error) {
        failures.push(`${row.id} failed on ${name}: ${(error as Error).message}`);
        say(failures.at(-1) ?? '');
      }
    }
  }
  return { row, rounds, audits: {}, failures };
}
