import type { Action, TimedAction } from '../../verification/sim/manual/actions.ts';
import type { Change } from './changes.ts';
import type { Play } from './play.ts';

/** The messages between the page and the worker that runs the simulation. */

export type WorkerCommand =
  /** Starts a run from the output of `formatPlay`. The run number identifies late messages from earlier runs. */
  | { readonly type: 'open'; readonly run: number; readonly text: string }
  /** Advances the simulation to `toMs`. */
  | { readonly type: 'advance'; readonly run: number; readonly toMs: number }
  /** Applies a user action at the current simulated time. */
  | { readonly type: 'do'; readonly run: number; readonly action: Action };

export interface Titled {
  readonly name: string;
  readonly title: string;
  readonly about: string;
}

/** The available scenes and scenarios. */
export interface Library {
  readonly scenes: readonly Titled[];
  readonly scenarios: readonly Titled[];
}

export type WorkerMessage =
  | { readonly type: 'library'; readonly library: Library }
  /** `play` is null if the text does not specify a valid play. */
  | { readonly type: 'opened'; readonly run: number; readonly play: Play | null; readonly servers: number }
  | {
      readonly type: 'changes';
      readonly run: number;
      readonly changes: readonly Change[];
      /** All changes up to this time have been sent. */
      readonly edgeMs: number;
      /** True if the command has completed. */
      readonly isDone: boolean;
      /** The action that was applied, with its time. */
      readonly action?: TimedAction;
    };
