import { messageOf } from '../../../common/errors.ts';
import { SimFailure } from '../failure.ts';
import { Stage, type StageOptions } from './stage.ts';

/** A scripted sequence of faults that a cluster must survive. */
export interface Scenario {
  readonly name: string;
  /** A one-sentence description of what the scenario checks. */
  readonly about: string;
  readonly options: StageOptions;
  /** Runs the scenario once all servers have started. Throws on any unexpected behaviour. */
  readonly play: (stage: Stage) => void;
}

export interface ScenarioResult {
  /** The failure message, or null if the scenario passed. */
  readonly failure: string | null;
  readonly stack: string | null;
  readonly transcript: readonly string[];
  readonly digest: string;
  readonly virtualMs: number;
}

/** Runs the scenario, then heals all faults and checks the clients' histories and the servers' state. */
export function runScenario(
  scenario: Scenario,
  seed: number,
  onLine: ((line: string) => void) | null = null,
): ScenarioResult {
  return playOn(new Stage(seed, scenario.options, onLine), scenario.play);
}

/** Like `runScenario`, on a given stage of either engine. */
export function playOn<
  S extends Pick<Stage, 'startAll' | 'finish' | 'digest' | 'transcript'> & {
    readonly scheduler: { readonly nowMs: number };
  },
>(stage: S, play: (stage: S) => void): ScenarioResult {
  let failure: string | null = null;
  let stack: string | null = null;
  try {
    stage.startAll();
    play(stage);
    stage.finish();
  } catch (error) {
    failure = messageOf(error);
    const cause = error instanceof SimFailure && error.cause instanceof Error ? error.cause : error;
    stack = cause instanceof Error ? (cause.stack ?? null) : null;
  }
  const { digest, scheduler } = stage;
  return { failure, stack, transcript: stage.transcript(), digest, virtualMs: scheduler.nowMs };
}
