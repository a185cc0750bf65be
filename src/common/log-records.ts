// What Raft and the write-ahead log share: entries, the hard state, and the member ids in it.

/**
 * Identifies a Raft member: one incarnation of a server's data directory. The id combines the configured
 * server id (`serverOf`) with the number of times that the server was rebuilt from an empty directory. A
 * rebuilt server is therefore a new member, and its predecessor's votes are never mistaken for its own.
 */
export type MemberId = number;

/** The member id that means an unknown leader, or no vote. */
export const NO_MEMBER: MemberId = -1;

const SERVER_IDS = 65_536;

export const memberId = (serverId: number, generation: number): MemberId =>
  generation * SERVER_IDS + serverId;
export const serverOf = (member: MemberId): number => member % SERVER_IDS;
export const generationOf = (member: MemberId): number => Math.floor(member / SERVER_IDS);

export type EntryType = 'normal' | 'conf-change';

/** One entry of the replicated log. Indexes start at 1; index 0, term 0 stands for "before the first". */
export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly type: EntryType;
  /** Log time in milliseconds, assigned by the leader. It never decreases from one entry to the next. */
  readonly stampMs: number;
  /** Opaque to Raft; empty in the no-op that starts a term. */
  readonly data: Uint8Array;
}

/** The state that must be durable before dependent messages are sent (paper, figure 2). `commitIndex` may lag. */
export interface HardState {
  readonly term: number;
  readonly votedFor: MemberId;
  readonly commitIndex: number;
}

/** The memory overhead of an entry (the object and its byte view), which dominates for small entries. */
export const ENTRY_BYTES = 200;

/** The size of an entry in memory, in which the limits of the log are measured. */
export const entryBytes = ({ data }: Entry): number => ENTRY_BYTES + data.length;
