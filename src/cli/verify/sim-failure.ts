import { scenarios } from '../../verification/sim/scenarios/index.ts';
import { labAddress } from './lab-page.ts';
import type { ScenarioResult } from '../../verification/sim/scenarios/index.ts';
import type { RunResult } from '../../verification/sim/world.ts';

/** Describes a failed simulation and how to reproduce it. */
export function describeFailure(result: RunResult, wasTraced: boolean): string {
  const { world, failure, stack, transcript } = result;
  const isRaft = !('viewServers' in world);
  return [
    `seed ${world.seed} failed: ${failure}`,
    `  parameters: ${JSON.stringify(world)}`,
    ...(wasTraced ? [] : transcript.map((line) => `  ${line}`)),
    ...(stack === null ? [] : [`  ${stack}`]),
    `  reproduce: kvraft sim ${isRaft ? '' : '--engine primary-backup '}--seed ${world.seed} --trace`,
    ...(isRaft && !world.redisScripts ? [`  watch: ${labAddress({ kind: 'world' }, world.seed)}`] : []),
  ].join('\n');
}

/** Describes a failed scenario and how to reproduce it. */
export function describeScenarioFailure(
  name: string,
  seed: number,
  { failure, stack, transcript }: ScenarioResult,
  wasTraced: boolean,
): string {
  // The lab supports only the scenarios of the Raft engine.
  const isShown = scenarios.some((scenario) => scenario.name === name);
  return [
    `${name} failed with seed ${seed}: ${failure}`,
    ...(wasTraced ? [] : transcript.map((line) => `  ${line}`)),
    ...(stack === null ? [] : [`  ${stack}`]),
    `  reproduce: kvraft sim --scenario ${name} --seed ${seed} --trace`,
    ...(isShown ? [`  watch: ${labAddress({ kind: 'scenario', name }, seed)}`] : []),
  ].join('\n');
}
