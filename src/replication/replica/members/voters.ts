import type { MemberId } from '../../raft/types.ts';

/** The members whose clocks and disk space count for the cluster. */
export interface Voters {
  readonly members: readonly MemberId[];
  /** How many of them must be up for an entry to commit. */
  readonly quorum: number;
}

/** The current members, as either engine reports them. */
export interface MemberView {
  /** All members that replicate this server's log. */
  readonly members: readonly MemberId[];
  readonly voters: Voters;
}
