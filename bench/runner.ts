import { join } from 'node:path';
import type { SystemName } from './load/job.ts';
import type { RowResult } from './report/results.ts';
import { audit, prepare } from './rows/fill.ts';
import { firstTurnOf, type Effort, type Row } from './rows/row.ts';
import type { Round, Sample } from './rows/sample.ts';
import { startSimulated } from './rows/simulation.ts';
import { createSystem, createSystems, versionOf, type Systems } from './systems/installed.ts';
import type { System, SystemSetup } from './systems/system.ts';
import { contenderOf, type Contender, type Variant } from './systems/variants.ts';

export interface RunnerOptions {
  readonly setup: Omit<SystemSetup, 'keysMax'>;
  readonly effort: Effort;
  readonly systems: readonly SystemName[];
  readonly variants: readonly Variant[];
  readonly say: (line: string) => void;
  /** Called after each row with all results so far, in row order, because a long run may be interrupted. */
  readonly onRow: (results: readonly RowResult[]) => void;
}

/** Runs the rows. Rows with the same number of keys and conditions share systems, which take turns. */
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
  for (const first of sharing) {
    const group = sharing.filter(
      ({ keys, conditions }) => keys === first.keys && conditions === first.conditions,
    );
    if (group[0] === first) await runSharing(group, first, options, record);
  }
  for (const row of runnable.filter(({ ownSystems }) => ownSystems !== undefined))
    record(
      await runRounds(row, options, ({ name, variant }, effort) =>
        measureOwn(row, name, setupOf(options, row.id, variant), effort),
      ),
    );
  return inOrder();
}

function wanted(rows: readonly Row[], { systems }: RunnerOptions): SystemName[] {
  const names = new Set(rows.flatMap((row) => row.systems));
  return [...names].filter((name) => systems.includes(name) && versionOf(name) !== null);
}

/** The systems that a variant runs for these rows. The main variant is `undefined`, and runs all of them. */
function wantedOf(variant: Variant | undefined, rows: readonly Row[], options: RunnerOptions): SystemName[] {
  if (variant === undefined) return wanted(rows, options);
  const comparing = rows.filter((row) => row.comparesVariants);
  return wanted(comparing, options).filter((name) => name.startsWith('kvraft'));
}

const setupOf = ({ setup }: RunnerOptions, directory: string, variant?: Variant): RunnerOptions['setup'] => ({
  ...setup,
  ...variant?.setup,
  folder: join(setup.folder, directory, variant?.name ?? 'main'),
});

/** Only the system whose turn it is runs. A system is never given idle time for its background work. */
async function runSharing(
  rows: readonly Row[],
  { keys, conditions }: Pick<Row, 'keys' | 'conditions'>,
  options: RunnerOptions,
  record: (result: RowResult) => void,
): Promise<void> {
  const { say } = options;
  const systems = new Map<Variant | undefined, Systems>();
  const owners = new Map<Contender, System>();
  // Empty systems are measured while idle, so they keep running.
  const turn = async <T>(system: System, action: () => Promise<T>): Promise<T> => {
    if (keys === 0) return action();
    await system.resume();
    return action().finally(() => system.pause());
  };
  try {
    for (const variant of [undefined, ...options.variants]) {
      const setup = { ...setupOf(options, String(keys), variant), keysMax: keys, conditions };
      const created = await createSystems(wantedOf(variant, rows, options), setup);
      systems.set(variant, created);
      for (const system of created.owners) {
        const contender = contenderOf(system.name, variant);
        owners.set(contender, system);
        if (keys === 0) {
          await system.start();
          continue;
        }
        const fill = (): Promise<void> => prepare(system, keys, (step) => say(`${contender}: ${step}`));
        await (conditions ? startSimulated(system, conditions, fill) : system.start().then(fill));
        await system.pause();
      }
    }
    for (const row of rows) {
      const result = await runRounds(row, options, ({ name, variant }, turnEffort) => {
        const system = (systems.get(variant) as Systems).byName(name);
        return turn(system, () => row.measure(system, turnEffort));
      });
      record(result);
      // Reading the keys back is a pause in the writes, so it follows only a crash and the last row.
      const isLast = row === rows.at(-1);
      if (keys === 0 || (!isLast && row.kills === undefined)) continue;
      for (const [contender, system] of owners) {
        if (!system.storesKeys || (!isLast && !row.systems.includes(system.name))) continue;
        result.audits[contender] = await turn(system, () => audit(system, keys));
      }
      record(result);
    }
  } finally {
    for (const system of owners.values()) await system.stop();
  }
}

async function measureOwn(
  row: Row,
  name: SystemName,
  setup: RunnerOptions['setup'],
  effort: Effort,
): Promise<Sample> {
  const system = await createSystem(name, { ...setup, keysMax: row.keys, ...row.ownSystems?.(effort) });
  return row.measure(system, effort).finally(() => system.stop());
}

interface Turn {
  readonly name: SystemName;
  readonly variant: Variant | undefined;
}

/** A failed measurement is recorded, and the run continues. */
async function runRounds(
  row: Row,
  options: RunnerOptions,
  measure: (turn: Turn, effort: Effort) => Promise<Sample>,
): Promise<RowResult> {
  const { say, effort } = options;
  const turns = [undefined, ...options.variants].flatMap((variant) =>
    wantedOf(variant, [row], options).map((name) => ({ name, variant })),
  );
  const [first] = row.metrics;
  const rounds: Round[] = [];
  const failures: string[] = [];
  const take = (turn: Turn, turnEffort: Effort): Promise<Sample | null> =>
    measure(turn, turnEffort).catch((error: unknown) => {
      failures.push(
        `${row.id} failed on ${contenderOf(turn.name, turn.variant)}: ${(error as Error).message}`,
      );
      say(failures.at(-1) ?? '');
      return null;
    });
  const firstTurn = firstTurnOf(row, effort);
  const needsFirstTurn = ({ name }: Turn): boolean => name.startsWith('kvraft') || name === 'floor-reads';
  if (firstTurn !== null) for (const turn of turns.filter(needsFirstTurn)) await take(turn, firstTurn);
  while (rounds.length < (row.rounds ?? effort.rounds)) {
    const round: Round = {};
    rounds.push(round);
    for (const turn of turns) {
      const sample = await take(turn, effort);
      if (sample === null) continue;
      const contender = contenderOf(turn.name, turn.variant);
      round[contender] = sample;
      const figure = sample.values[first?.key ?? '']?.toFixed(first?.digits);
      say(`${row.id} ${rounds.length}: ${contender} ${figure ?? '–'} ${first?.label}`);
    }
  }
  return { row, rounds, audits: {}, failures };
}
