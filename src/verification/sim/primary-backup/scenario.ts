import type { PrimaryBackupStage } from './stage.ts';
import type { PrimaryBackupWorldOptions } from './world-options.ts';

/** A scripted sequence of faults that the servers and monitors must survive. */
export interface PrimaryBackupScenario {
  readonly name: string;
  /** A one-sentence description of what the scenario checks. */
  readonly about: string;
  readonly options?: Partial<PrimaryBackupWorldOptions>;
  readonly play: (stage: PrimaryBackupStage) => void;
}
