import { scenarios } from '../verification/sim/scenarios/index.ts';
import { labAddress } from './lab-page.ts';
import type { ScenarioResult } from '../verification/sim/scenarios/index.ts';
import type { RunResult } from '../verification/sim/world.ts';

/** What somebody needs who wants to see a world's failure happen again. */
export function describeFailure(result: RunResult, wasTraced: boolean): string {
  const { world, failure, stack, transcript } = result;
  const isRaft = !('viewServers' in world);
  return [
    `seed ${world.seed} failed: ${failure}`,
    `  world: ${JSON.stringify(world)}`,
    ...(wasTraced ? [] : transcript.map((line) => `  ${line}`)),
    ...(stack === null ? [] : [`  ${stack}`]),
    `  again: kvraft sim ${isRaft ? '' : '--engine primary-backup '}--seed ${world.seed} --trace`,
    ...(isRaft ? [`  watch: ${labAddress({ kind: 'world' }, world.seed)}`] : []),
  ].join('\n');
}

/** The same for a scenario. */
export function describeScenarioFailure(
  name: string,
  seed: number,
  { failure, stack, transcript }: ScenarioResult,
  wasTraced: boolean,
): string {
  // The lab knows those of one engine.
  const isShown = scenarios.some((scenario) => scenario.name === name);
  return [
    `${name} failed with seed ${seed}: ${failure}`,
    ...(wasTraced ? [] : transcript.map((line) => `  ${line}`)),
    ...(stack === null ? [] : [`  ${stack}`]),
    `  again: kvraft sim --scenario ${name} --seed ${seed} --trace`,
    ...(isShown ? [`  watch: ${labAddress({ kind: 'scenario', name }, seed)}`] : []),
  ].join('\n');
}
