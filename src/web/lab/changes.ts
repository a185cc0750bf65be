/**
 * What is seen of a run, as data: the engine writes it down while the servers run, and the page shows any moment of it,
 * forwards and backwards. Servers are known by their ids, times are milliseconds of the simulation.
 */

export type Role = 'leader' | 'candidate' | 'pre-candidate' | 'follower';

/** What a server is and holds, from a moment on. */
export interface ServerState {
  readonly isUp: boolean;
  /** Why it refuses to start; empty: it does not. */
  readonly refusal: string;
  readonly role: Role;
  readonly term: number;
  /** In this term; 0: for nobody. */
  readonly votedFor: number;
  /** 0: it knows none. */
  readonly leaderId: number;
  /** Entries before it are forgotten: the state holds them. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The log by terms: each with the index of its first entry. Index and term name an entry (the paper's §5.3). */
  readonly terms: readonly (readonly [firstIndex: number, term: number])[];
  /** Its disk has entries up to here. */
  readonly durableIndex: number;
  readonly commitIndex: number;
  /** The keys that clients of this run asked for, and their values: `x = 1`. */
  readonly keys: readonly string[];
  /** A leader heard these since it last counted who is there. */
  readonly heard: readonly number[];
  /** Of the machine: `frozen`, `slow disk`, `full disk`, `clock +1 h`. */
  readonly troubles: readonly string[];
}

/** What a message is about; the page gives each kind a shape. */
export type MessageKind =
  | 'heartbeat'
  | 'heartbeat-answer'
  | 'entries'
  | 'entries-answer'
  | 'refusal'
  /** Asks whether it could win: that binds nobody. */
  | 'pre-vote-request'
  | 'pre-vote'
  | 'vote-request'
  | 'vote'
  | 'no-vote'
  | 'read'
  | 'read-answer'
  | 'forward'
  | 'snapshot'
  | 'other';

export type Change =
  | { readonly type: 'server'; readonly atMs: number; readonly id: number; readonly state: ServerState }
  /** Without a sign of the leader the server acts at the end of it; a leader without a majority steps down. */
  | {
      readonly type: 'patience';
      readonly atMs: number;
      readonly id: number;
      readonly fromMs: number;
      readonly untilMs: number;
    }
  | { readonly type: 'entry'; readonly index: number; readonly term: number; readonly text: string }
  | {
      readonly type: 'message';
      readonly atMs: number;
      /** Null: it gets lost. */
      readonly arrivesMs: number | null;
      readonly from: number;
      readonly to: number;
      readonly kind: MessageKind;
      /** Of the sender; of the first entry, where there are entries. */
      readonly term: number;
    }
  | {
      readonly type: 'link';
      readonly atMs: number;
      readonly from: number;
      readonly to: number;
      readonly isCut: boolean;
      readonly slowMs: number;
    }
  | {
      readonly type: 'request';
      readonly atMs: number;
      readonly id: number;
      readonly client: string;
      readonly server: number;
      readonly text: string;
    }
  | {
      readonly type: 'answer';
      readonly atMs: number;
      /** Of the request. */
      readonly id: number;
      readonly outcome: 'ok' | 'failed' | 'unknown';
      readonly text: string;
    }
  /** Something that stands in the transcript, as `kvraft sim --trace` prints it. */
  | { readonly type: 'line'; readonly atMs: number; readonly text: string }
  /** What is worth seeing begins here; the log up to `index` was written before. */
  | { readonly type: 'opening'; readonly atMs: number; readonly index: number }
  /** A sentence of a scene, and the servers that it speaks of. */
  | {
      readonly type: 'sentence';
      readonly atMs: number;
      readonly text: string;
      readonly servers: readonly number[];
    }
  /** What a script does, in short; time does not wait for it. */
  | { readonly type: 'note'; readonly atMs: number; readonly text: string }
  /** The script is over; what happens from now on is up to people. */
  | { readonly type: 'end'; readonly atMs: number; readonly failure: string | null };
