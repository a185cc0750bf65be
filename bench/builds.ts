import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pairedTable, type Pair } from './report/paired.ts';
import { plainText } from './report/table.ts';
import { prepare } from './rows/fill.ts';
import { firstTurnOf, type Effort, type Row } from './rows/row.ts';
import { loadMetrics } from './rows/load-rows.ts';
import { standard } from './rows/standard.ts';
import { Kvraft } from './systems/kvraft.ts';
import type { SystemSetup } from './systems/system.ts';

export interface BuildsOptions {
  readonly setup: Omit<SystemSetup, 'keysMax'>;
  readonly effort: Effort;
  readonly say: (line: string) => void;
  /** Whether the servers of this checkout require authentication. */
  readonly withUsers: boolean;
}

const isLoad = ({ metrics, keys }: Row): boolean => metrics === loadMetrics && keys === standard.keys;

/**
 * Measures this checkout and another built one alternately, pausing the servers of the idle build.
 * Returns text tables.
 */
export async function compareBuilds(
  checkout: string,
  rows: readonly Row[],
  { setup, effort, say, withUsers }: BuildsOptions,
): Promise<string> {
  const loads = rows.filter((row) => isLoad(row) && row.systems.includes('kvraft'));
  if (loads.length === 0)
    throw new Error('builds can only be compared on load rows, such as write-50 and read-50x16');
  const other = resolve(checkout);
  if (!existsSync(join(other, 'dist', 'bundle', 'main.js'))) {
    throw new Error(`${other} holds no build of kvraft: run "npm run build" there`);
  }
  const name = withUsers ? 'kvraft-users' : 'kvraft';
  const setupIn = (folder: string): SystemSetup => ({
    ...setup,
    folder: join(setup.folder, folder),
    keysMax: standard.keys,
  });
  const builds = [
    await Kvraft.create(setupIn('this'), { name }),
    await Kvraft.create({ ...setupIn('other'), checkout: other }),
  ] as const;
  try {
    for (const build of builds) {
      await build.start();
      await prepare(build, standard.keys, (step) => say(`${build.name}: ${step}`));
      await build.pause();
    }
    const tables: string[] = [];
    for (const row of loads) {
      const pairs = await takeTurns(row, builds, effort, say);
      tables.push(plainText(pairedTable(row.title, row.metrics, pairs)));
    }
    return tables.join('\n\n');
  } finally {
    for (const build of builds) await build.stop();
  }
}

/** Measures pairs of samples, alternating which build goes first. */
async function takeTurns(
  row: Row,
  [own, other]: readonly [Kvraft, Kvraft],
  effort: Effort,
  say: BuildsOptions['say'],
): Promise<Pair[]> {
  const turn = async (build: Kvraft, turnEffort = effort): Promise<Pair[number]> => {
    await build.resume();
    const { values } = await row.measure(build, turnEffort);
    await build.pause();
    return values;
  };
  const firstTurn = firstTurnOf(row, effort);
  if (firstTurn !== null) for (const build of [own, other]) await turn(build, firstTurn);
  const pairs: Pair[] = [];
  while (pairs.length < effort.rounds) {
    if (pairs.length % 2 === 0) {
      pairs.push([await turn(own), await turn(other)]);
    } else {
      const others = await turn(other);
      pairs.push([await turn(own), others]);
    }
    say(`${row.id} ${pairs.length} of ${effort.rounds}`);
  }
  return pairs;
}
