import type { MemberId } from '../../raft/types.ts';

/** The members whose clocks and disk space count for the cluster. */
export interface Voters {
  readonly members: readonly MemberId[];
  /** How many of them must be up for an entry to commit. */
  readonly quorum: number;
}
