import type { Durations } from '../base/durations.ts';

/** Statistics of a server's own requests since it started, across all leaders. */
export interface Measures {
  /** Proposed commands. Each holds the writes of this server's clients in one turn, or one client's batch. */
  readonly proposals: {
    /** The number of proposals in flight. */
    readonly count: number;
    readonly failed: number;
    readonly durations: Durations;
  };
  /** Linearizable reads. Each covers the requests of one connection in one turn. */
  readonly reads: { readonly failed: number; readonly durations: Durations };
}
