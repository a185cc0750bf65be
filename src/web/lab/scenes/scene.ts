import type { StageOptions } from '../../../verification/sim/scenarios/stage.ts';
import type { LabStage } from '../engine/lab-stage.ts';

/** A scripted simulation with captions that appear as the events happen. */
export interface Scene {
  /** The scene's identifier in URLs. */
  readonly name: string;
  readonly title: string;
  /** One sentence on what the scene teaches. */
  readonly about: string;
  readonly options: StageOptions;
  /** Called once the servers are idle and `x` is 0. */
  readonly play: (stage: LabStage) => void;
}
