import type { StreamState, Summary } from './stream.ts';

/** What a tab wants of the worker. */
export interface Wish {
  /** Of one watch. */
  readonly id: number;
  /** Null: it ends. */
  readonly prefix: string | null;
}

/** What the worker tells a tab. */
export type News =
  { readonly id: number; readonly summary: Summary } | { readonly id: number; readonly state: StreamState };
