import type { StreamState, Summary } from './stream.ts';

/** A message from a tab to the shared worker. */
export interface WatchRequest {
  /** Identifies the watch. */
  readonly id: number;
  /** The prefix to watch, or null to cancel the watch. */
  readonly prefix: string | null;
}

/** A message from the shared worker to a tab. */
export type WorkerMessage =
  | { readonly id: number; readonly summary: Summary }
  | { readonly id: number; readonly state: StreamState; readonly position: number };
