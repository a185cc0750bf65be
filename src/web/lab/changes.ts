/**
 * The events of a run. The engine records them while the servers run, and the page uses them to display any
 * moment, forwards or backwards. Servers are identified by ID, and times are in simulated milliseconds.
 */

export type Role = 'leader' | 'candidate' | 'pre-candidate' | 'follower';

/** A server's state at one point in time. */
export interface ServerState {
  readonly isUp: boolean;
  /** The reason why the server refuses to start, or an empty string. */
  readonly refusal: string;
  readonly role: Role;
  readonly term: number;
  /** The server's vote in this term, or null if it has not voted. */
  readonly votedFor: number | null;
  /** Null if the server knows of no leader. */
  readonly leaderId: number | null;
  /** Entries before this index have been compacted. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** Each term in the log, with the index of its first entry. Index and term identify an entry (paper §5.3). */
  readonly terms: readonly (readonly [firstIndex: number, term: number])[];
  /** The index of the last entry on disk. */
  readonly durableIndex: number;
  readonly commitIndex: number;
  /** The keys that clients have used in this run, with their values, such as `x = 1`. */
  readonly keys: readonly string[];
  /** The followers that a leader has heard from since its last quorum check. */
  readonly heard: readonly number[];
  /** Injected faults, such as `frozen`, `slow disk`, `full disk` or `clock +1 h`. */
  readonly troubles: readonly string[];
}

/** The category of a message, which determines its shape on the page. */
export type MessageKind =
  | 'heartbeat'
  | 'heartbeat-answer'
  | 'entries'
  | 'entries-answer'
  | 'refusal'
  /** Asks whether the sender could win an election. The response is not binding. */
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
  /** The election timer. When it expires, a follower campaigns, and a leader without a quorum steps down. */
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
      /** Null if the message is lost. */
      readonly arrivesMs: number | null;
      readonly from: number;
      readonly to: number;
      readonly kind: MessageKind;
      /** The sender's term, or the first entry's term if the message carries entries. */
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
      /** The ID of the request. */
      readonly id: number;
      readonly outcome: 'ok' | 'failed' | 'unknown';
      readonly text: string;
    }
  /** A line of the trace, as printed by `kvraft sim --trace`. */
  | { readonly type: 'line'; readonly atMs: number; readonly text: string }
  /** Marks the end of the setup. Entries up to `index` were written during the setup. */
  | { readonly type: 'opening'; readonly atMs: number; readonly index: number }
  /** A scene's caption, and the servers to highlight. */
  | {
      readonly type: 'sentence';
      readonly atMs: number;
      readonly text: string;
      readonly servers: readonly number[];
    }
  /** A short note on what the script is doing. Unlike a caption, it does not pause playback. */
  | { readonly type: 'note'; readonly atMs: number; readonly text: string }
  /** The script has finished. From here on, only the user acts. */
  | { readonly type: 'end'; readonly atMs: number; readonly failure: string | null };
