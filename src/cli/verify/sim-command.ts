import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Option, type Command } from 'commander';
import { invalid, messageOf } from '../../common/errors.ts';
import { runScenario, scenarios, type ScenarioResult } from '../../verification/sim/scenarios/index.ts';
import { Totals } from '../../verification/sim/totals.ts';
import {
  primaryBackupScenarios,
  runPrimaryBackupScenario,
} from '../../verification/sim/primary-backup/scenarios.ts';
import { runPrimaryBackupWorld } from '../../verification/sim/primary-backup/world.ts';
import { runWorld } from '../../verification/sim/world.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { writeOutput } from '../../common/output-files.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { parseCount } from '../program/options.ts';
import { describeFailure, describeScenarioFailure } from './sim-failure.ts';

interface SimOptions {
  readonly seed: number;
  readonly seeds: number;
  readonly engine: 'raft' | 'primary-backup';
  readonly steps?: number;
  readonly scenario?: string;
  readonly trace?: true;
  readonly history?: string;
}

export function registerSim(program: Command): void {
  withExitCodes(program.command('sim'), { ...basicExitCodes, 1: 'an invariant was violated' })
    .summary('run simulations')
    .description(
      'run clusters on a simulated clock, network and disk, inject faults, and check all invariants',
    )
    .option('--seed <number>', 'seed of the first simulation', parseCount, 1)
    .option('--seeds <count>', 'number of simulations, with consecutive seeds', parseCount, 1)
    .addOption(
      new Option('--engine <name>', 'replication engine').choices(['raft', 'primary-backup']).default('raft'),
    )
    .option('--steps <count>', 'stop each simulation after this many events', parseCount)
    .option(
      '--scenario <name>',
      'run a named scenario instead of random simulations; "list" prints the names',
    )
    .option('--trace', 'print every event as it happens')
    .option('--history <directory>', 'write the client histories to this directory, for kvraft check')
    .addHelpText('after', '\nThe same seed always produces exactly the same run.')
    .action((options: SimOptions) => {
      if (options.scenario !== undefined) return runNamedScenario(options.scenario, options);
      const startedMs = performance.now();
      const totals = new Totals();
      for (let seed = options.seed; seed < options.seed + options.seeds; seed++) {
        const run = options.engine === 'raft' ? runWorld : runPrimaryBackupWorld;
        const result = run(seed, {
          ...(options.trace ? { onLine: (line: string) => console.log(line) } : {}),
          ...(options.steps === undefined ? {} : { stepsMax: options.steps }),
        });
        totals.add(result);
        if (options.history !== undefined) writeHistories(options.history, seed, result.histories());
        if (result.failure !== null) console.log(describeFailure(result, options.trace === true));
      }
      const seconds = (performance.now() - startedMs) / 1_000;
      console.log(
        `${counted(options.seeds, 'simulation')} in ${seconds.toFixed(1)} s, ${totals.failed} of them failed`,
      );
      for (const line of totals.describe()) console.log(line);
      if (totals.failed > 0) process.exitCode = exitCodes.failed;
    });
}

/** Writes one file per model, because a history is checked against a single model. */
function writeHistories(directory: string, seed: number, histories: ReadonlyMap<string, string>): void {
  try {
    mkdirSync(directory, { recursive: true });
    for (const [model, text] of histories) writeOutput(join(directory, `${seed}-${model}.jsonl`), text);
  } catch (error) {
    throw invalid(`cannot write to ${directory}: ${messageOf(error)}`);
  }
}

/** Runs the named scenario with each seed, or lists all scenarios. */
function runNamedScenario(name: string, { seed, seeds, trace }: SimOptions): void {
  if (name === 'list') {
    for (const scenario of [...scenarios, ...primaryBackupScenarios])
      console.log(`${scenario.name.padEnd(32)}${scenario.about}`);
    return;
  }
  const play = runnerOf(name);
  if (play === null) {
    const message = `unknown scenario ${name}: use "--scenario list" to see the names`;
    throw invalid(message);
  }
  let failures = 0;
  for (let at = seed; at < seed + seeds; at++) {
    const result = play(at, trace ? (line) => console.log(line) : null);
    if (result.failure === null) continue;
    failures++;
    console.log(describeScenarioFailure(name, at, result, trace === true));
  }
  console.log(`${name} with ${counted(seeds, 'seed')}, ${failures} of them failed`);
  if (failures > 0) process.exitCode = exitCodes.failed;
}

type Play = (seed: number, onLine: ((line: string) => void) | null) => ScenarioResult;

/** Returns a function that runs the named scenario of either engine, or null if the name is unknown. */
function runnerOf(name: string): Play | null {
  const scenario = scenarios.find((each) => each.name === name);
  if (scenario !== undefined) return (seed, onLine) => runScenario(scenario, seed, onLine);
  const other = primaryBackupScenarios.find((each) => each.name === name);
  return other === undefined ? null : (seed, onLine) => runPrimaryBackupScenario(other, seed, onLine);
}
