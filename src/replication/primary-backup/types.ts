import type { Entry, InstallSnapshot, MemberId } from '../raft/types.ts';

/**
 * One run of a server process. Views name incarnations, so a server loses its role when it restarts.
 * Incarnations on the same data directory are ordered: the directory is locked, so a message from a later one
 * proves that the earlier one has ended.
 */
export interface Incarnation {
  readonly server: MemberId;
  /**
   * The id of the data directory: 16 random hexadecimal digits, generated at its creation. A different id
   * means different data.
   */
  readonly folder: string;
  /** The number of process starts on this data directory, beginning at 1. */
  readonly boot: number;
}

/** An assignment of the primary and backup roles. Views are numbered from 1, and 0 means that no view exists yet. */
export interface View {
  readonly number: number;
  readonly primary: Incarnation | null;
  readonly backup: Incarnation | null;
}

export const NO_VIEW: View = { number: 0, primary: null, backup: null };

export const sameIncarnation = (a: Incarnation | null, b: Incarnation | null): boolean =>
  a === b ||
  (a !== null && b !== null && a.server === b.server && a.folder === b.folder && a.boot === b.boot);

/** Whether `later` is a restart of `earlier` on the same data directory. */
export const isSuccessor = (later: Incarnation, earlier: Incarnation): boolean =>
  later.server === earlier.server && later.folder === earlier.folder && later.boot > earlier.boot;

/** A server's role in its current view. A server that knows no view is a `spare`. */
export type ViewRole = 'primary' | 'backup' | 'spare';

/**
 * An operation is a log entry whose index is the operation number and whose term is the view that ordered it.
 * The pair identifies it permanently, because a view has one primary, which never reuses a number.
 */
export type Operation = Entry;

interface Envelope {
  readonly from: MemberId;
  readonly to: MemberId;
  /** The sender's view. */
  readonly view: number;
}

/** The primary's operations that follow (prevIndex, prevView), and its commit index. */
export interface Prepare extends Envelope {
  readonly type: 'Prepare';
  readonly prevIndex: number;
  readonly prevView: number;
  readonly entries: readonly Operation[];
  readonly committed: number;
}

/**
 * A response that names the sender's incarnation, so that a restarted backup is not mistaken for the one in the view.
 */
interface BackupResponse extends Envelope {
  readonly folder: string;
  readonly boot: number;
}

/** The response to a Prepare. If accepted, the sender's log is durable and matches the primary's up to `index`. */
export interface PrepareOk extends BackupResponse {
  readonly type: 'PrepareOk';
  readonly accepted: boolean;
  /** If accepted, the last matching index. If rejected, the `prevIndex` that did not match. */
  readonly index: number;
  /** If rejected, the last operation of the sender's log that could match the primary's. */
  readonly hintIndex: number;
  readonly hintView: number;
  /** See `AppendEntriesResponse`. */
  readonly syncMs?: number;
  readonly isWatched?: boolean;
}

/** The primary's heartbeat, which also asks whether its view is still current. */
export interface Commit extends Envelope {
  readonly type: 'Commit';
  readonly committed: number;
  /** The latest round of reads, or 0 before the first. */
  readonly round: number;
}

export interface CommitOk extends BackupResponse {
  readonly type: 'CommitOk';
  readonly round: number;
}

/** Informs a former primary that the sender is in a later view, given in `view`. */
export interface Deposed extends Envelope {
  readonly type: 'Deposed';
}

/** Asks the primary for the operation number that a read must include. */
export interface AskRead extends Envelope {
  readonly type: 'AskRead';
  readonly context: number;
}

export interface ReadConfirmed extends Envelope {
  readonly type: 'ReadConfirmed';
  readonly context: number;
  readonly index: number;
  readonly stampMs: number;
}

/** The replication messages of the primary/backup engine. */
export type ServerMessage = Prepare | PrepareOk | Commit | CommitOk | Deposed | AskRead | ReadConfirmed;

/** The input of a server core: a message from another server, or the local notice that a snapshot has been staged. */
export type ServerInput = ServerMessage | InstallSnapshot;

/** A server's heartbeat to the view service, with its current state. */
export interface Ping {
  readonly type: 'Ping';
  readonly folder: string;
  readonly boot: number;
  /** The view that this incarnation has durably adopted, or 0 before the first. */
  readonly acknowledged: number;
  /** Set by the primary when its backup has every acknowledged write and confirms each new one. */
  readonly inSync: boolean;
  /** Set by the primary when its backup does not respond. */
  readonly unreachable: boolean;
  /** Asks for a replacement, because the server is about to stop or is impaired. */
  readonly leaving: boolean;
  /** Echoes the `question` of the last notice, or 0 before the first. */
  readonly answer: number;
  /** The server's durable state: its latest view number, and the view and index of its last operation. */
  readonly durableView: number;
  readonly lastView: number;
  readonly lastIndex: number;
}

/** The view service's answer to a ping. */
export interface ViewNotice {
  readonly type: 'ViewNotice';
  readonly view: View;
  /** A human-readable reason why no new view can be formed, or an empty string. */
  readonly waiting: string;
  /** A liveness probe, which the receiver must echo in a ping at once. 0 if there is no probe. */
  readonly question: number;
  /** The id of this view service: 32 hexadecimal digits. */
  readonly clusterId: string;
}
