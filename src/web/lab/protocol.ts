import type { Action, TimedAction } from '../../verification/sim/manual/actions.ts';
import type { Change } from './changes.ts';
import type { Play } from './play.ts';

/** What the page and its worker, in which the servers run, say to each other. */

export type Order =
  /** Begins another run; `text` is as `formatPlay` wrote it. Runs are numbered, so that late news of an older one is known. */
  | { readonly type: 'open'; readonly run: number; readonly text: string }
  /** Lets time go on to there. */
  | { readonly type: 'advance'; readonly run: number; readonly toMs: number }
  /** Somebody does something now, which is the moment up to which time has gone. */
  | { readonly type: 'do'; readonly run: number; readonly deed: Action };

export interface Titled {
  readonly name: string;
  readonly title: string;
  readonly about: string;
}

/** All that can be played. */
export interface Library {
  readonly scenes: readonly Titled[];
  readonly scenarios: readonly Titled[];
}

export type News =
  | { readonly type: 'library'; readonly library: Library }
  /** Null: the text names nothing that can be played. */
  | { readonly type: 'opened'; readonly run: number; readonly play: Play | null; readonly servers: number }
  | {
      readonly type: 'changes';
      readonly run: number;
      readonly changes: readonly Change[];
      /** All that happened up to then is told. */
      readonly edgeMs: number;
      /** Whether the order is carried out. */
      readonly isDone: boolean;
      /** What was done, and when. */
      readonly deed?: TimedAction;
    };
