import type { StageOptions } from '../../../verification/sim/scenarios/stage.ts';
import type { LabStage } from '../engine/lab-stage.ts';

/** A story that explains itself: its sentences come when what they speak of happens. */
export interface Scene {
  /** In addresses. */
  readonly name: string;
  readonly title: string;
  /** What one knows afterwards, in a sentence. */
  readonly about: string;
  readonly options: StageOptions;
  /** Called when the servers have come to rest; `x` is 0 then. */
  readonly play: (stage: LabStage) => void;
}
