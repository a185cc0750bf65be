import { limits } from '../../common/limits.ts';
import type { Prng } from '../../base/prng.ts';
import type { LogStorage } from './raft-log.ts';
import { NO_MEMBER, type ConfState, type Entry, type HardState, type MemberId } from './types.ts';

/** The durable state from which a Raft node starts. */
export interface InitialState extends InitialLog {
  /** The configuration at `appliedIndex`. */
  readonly confState: ConfState;
}

/** The durable state from which either engine starts. */
export interface InitialLog {
  readonly hardState: HardState;
  /** The index and term of the entry before `entries`; (0, 0) if the log was never compacted. */
  readonly baseIndex: number;
  readonly baseTerm: number;
  readonly entries: readonly Entry[];
  /**
   * The last index applied to the state machine. It can be below `baseIndex` only if the entries in between are committed and `stored`.
   * No Ready returns those: the caller reads them with `entriesWithin`.
   */
  readonly appliedIndex: number;
  /**
   * Log time at `appliedIndex`, in milliseconds. If the log is empty after a compaction, this is the only
   * record of the time; without it, a new leader's timestamps would restart at 0.
   */
  readonly appliedStampMs?: number;
  /** Where the entries from an earlier base up to `baseIndex`, and those that are evicted later, can be read. */
  readonly stored?: {
    readonly storage: LogStorage;
    readonly baseIndex: number;
    readonly baseTerm: number;
    /** The entries after `appliedIndex`, up to the start of `entries`, that change the configuration. Other entries among them are ignored. */
    readonly changes?: readonly Entry[];
  };
}

/** The configuration without members. */
export const NO_CONF: ConfState = { voters: [], votersOutgoing: [], learners: [], learnersNext: [] };

/** The initial state of a new member. All founding members must pass the same `voters`. */
export const emptyState = (voters: readonly MemberId[]): InitialState => ({
  hardState: { term: 0, votedFor: NO_MEMBER, commitIndex: 0 },
  baseIndex: 0,
  baseTerm: 0,
  entries: [],
  appliedIndex: 0,
  confState: { ...NO_CONF, voters },
});

/** Timeouts and limits of a Raft node. The caller decides how long a tick is. */
export interface Tuning extends LogTuning {
  /** Election timeout in ticks; the randomised one is drawn from [electionTicks, 2 * electionTicks). */
  readonly electionTicks: number;
  /** Ticks between heartbeats in an idle cluster, if greater than `heartbeatTicks`. 1 disables the idle mode. */
  readonly restTicks?: number;
  /** The largest step by which the first election after a restart raises the term: see `Raft.becomeCandidate`. The default is 1. */
  readonly termStepMax?: number;
}

/** The timeouts and limits that both engines share. */
export interface LogTuning {
  readonly heartbeatTicks: number;
  /** Limits of one AppendEntries message. A single entry is always sent, even if it exceeds them. */
  readonly appendEntriesMax: number;
  readonly appendBytesMax: number;
  /** Limits of the unacknowledged messages per follower. */
  readonly inflightMessagesMax: number;
  readonly inflightBytesMax: number;
  /**
   * `propose` refuses to exceed this many uncommitted bytes in the current term. A single proposal always
   * fits.
   */
  readonly uncommittedBytesMax: number;
  /** Bytes of committed entries returned per Ready. A single entry always fits. */
  readonly committedBytesMax: number;
}

export const defaultTuning: Tuning = {
  electionTicks: 20,
  restTicks: 1,
  heartbeatTicks: 2,
  appendEntriesMax: limits.appendEntriesMax,
  appendBytesMax: limits.appendBytesMax,
  inflightMessagesMax: limits.inflightMessagesMax,
  inflightBytesMax: limits.inflightBytesMax,
  uncommittedBytesMax: limits.uncommittedBytesMax,
  committedBytesMax: limits.appendBytesMax * 4,
};

export interface RaftConfig extends Tuning {
  readonly id: MemberId;
  readonly initial: InitialState;
  readonly prng: Prng;
}

/** The reason why a proposal was rejected. A rejected proposal was not appended. */
export type Refusal = 'not-leader' | 'transferring' | 'overloaded' | 'conf-change-pending' | 'invalid';
