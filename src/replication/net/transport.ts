import type { SpaceLevel } from '../../common/state-machine.ts';
import type { ReleaseNeed } from '../../common/releases.ts';
import type { Ping, ServerMessage, ViewNotice } from '../primary-backup/types.ts';
import type { MemberId, Message } from '../raft/types.ts';
import type { OwnAddress } from './server-address.ts';
import { limits } from '../../common/limits.ts';
import { netLimits } from './net-limits.ts';

/** A proposal that a follower forwards to the leader. */
export interface Forward {
  readonly type: 'Forward';
  /** The opaque bytes for the leader to append. */
  readonly data: Uint8Array;
  /** The sender's id for the proposal. */
  readonly proposal: number;
}

/** Reports that a forwarded proposal was definitely not appended. */
export interface ForwardRefused {
  readonly type: 'ForwardRefused';
  readonly proposal: number;
  readonly reason: 'not-leader' | 'overloaded' | 'no-space';
  /** The human-readable disk error, for `no-space`. */
  readonly detail: string;
}

/** Reports that the sender's forwards have had no result. */
export interface ForwardOverdue {
  readonly type: 'ForwardOverdue';
  /** The id of the last one. */
  readonly proposal: number;
}

/** One chunk of a snapshot. The chunk with `seq` 0 opens the transfer, and the one with `last` ends it. */
export interface SnapshotChunk {
  readonly type: 'SnapshotChunk';
  /** The transfer id, unique within one run of the sender. */
  readonly transfer: number;
  readonly seq: number;
  readonly term: number;
  readonly index: number;
  readonly indexTerm: number;
  readonly stampMs: number;
  /** The configuration at `index`, encoded by the replica. */
  readonly conf: Uint8Array;
  readonly data: Uint8Array;
  readonly last: boolean;
  /** In the first chunk, a low estimate of the disk space that the snapshot needs. */
  readonly diskBytes?: number;
}

/** Acknowledges that all chunks below `next` are staged. `failed` aborts the transfer. */
export interface SnapshotAck {
  readonly type: 'SnapshotAck';
  readonly transfer: number;
  readonly next: number;
  readonly failed: boolean;
}

/** Asks the leader to add a new or rebuilt server, whose member id the cluster does not know yet. */
export interface Join {
  readonly type: 'Join';
}

/** Sends the leader's log time to its followers. Otherwise a follower that was down would resume from a stale time. */
export interface LogTimeNotice {
  readonly type: 'LogTime';
  readonly term: number;
  readonly logTimeMs: number;
  /** True if the log records all downtime up to this log time. */
  readonly isContinuous?: boolean;
  /** The last index that all connected followers have. It requires `isContinuous` to be present. */
  readonly slowestIndex?: number;
}

/** The leader asks for a member's wall clock. */
export interface ClockRequest {
  readonly type: 'ClockRequest';
  readonly term: number;
  readonly logTimeMs: number;
}

/** The sender's wall clock, with the fields of the request. */
export interface ClockResponse {
  readonly type: 'ClockResponse';
  readonly term: number;
  readonly logTimeMs: number;
  readonly wallMs: number;
}

/** Reports that a long entry or read keeps the sender from serving its clients. It is repeated while that lasts. */
export interface StallNotice {
  readonly type: 'Stalled';
  /** How long the sender's event loop has been blocked. */
  readonly elapsedMs: number;
}

/** Reports how full the sender's disk is. It is sent once a second, unless the sender has never lacked space. */
export interface SpaceNotice {
  readonly type: 'DiskSpace';
  readonly level: SpaceLevel;
  /** True if the disk is nearly full only until the sender has freed space, for which writes can wait. */
  readonly isFreeing?: boolean;
  /** How much one entry can change on the sender's disk. Absent without a limit, and without `isFreeing`. */
  readonly changeBytesMax?: number;
}

/** Asks for a `FitnessReport`. */
export interface FitnessRequest {
  readonly type: 'FitnessRequest';
}

/** What keeps a server from leading at any speed, from the least to the most severe. */
export const DEFECTS = ['none', 'damaged', 'certificate-expired', 'disk-unwritable', 'quarantined'] as const;
export type Defect = (typeof DEFECTS)[number];

/** The sender's condition. For `syncMs` and `pausedPercent`, see `Vitals`. */
export interface FitnessReport {
  readonly type: 'FitnessReport';
  readonly defect: Defect;
  readonly syncMs: number;
  readonly pausedPercent: number;
  /** True if neither the sender's log nor its store is keeping it from acknowledging entries. */
  readonly awaitsEntries: boolean;
  /** See `Transport.receivedBytes`. */
  readonly receivedBytes: number;
}

/** Any message between servers. */
export type PeerMessage =
  | Message
  | ServerMessage
  | Ping
  | ViewNotice
  | Forward
  | ForwardRefused
  | ForwardOverdue
  | SnapshotChunk
  | SnapshotAck
  | Join
  | LogTimeNotice
  | ClockRequest
  | ClockResponse
  | StallNotice
  | SpaceNotice
  | FitnessRequest
  | FitnessReport;

/** Whether the message belongs to the Raft protocol. */
export const isRaftMessage = (message: PeerMessage): message is Message =>
  'from' in message && 'term' in message;

/** Whether the message belongs to the primary/backup replication protocol. */
export const isServerMessage = (message: PeerMessage): message is ServerMessage =>
  'from' in message && 'view' in message;

/** The identity that a server presents at the start of every connection. */
export interface PeerIdentity {
  /** 32 hexadecimal digits, or empty while the cluster is bootstrapping. */
  readonly clusterId: string;
  readonly member: MemberId;
  /** 16 random hexadecimal digits, generated when the data directory was created. */
  readonly incarnation: string;
  /** The newest release that the peer's build supports (see `common/releases.ts`). */
  readonly release: number;
  /** The draft of `release` that the peer's build implements. Absent for a final release. */
  readonly draft?: number;
  /** The release that the peer's cluster requires, as far as the peer knows. */
  readonly needs: ReleaseNeed;
  /** The peer's advertised endpoints. Monitors do not send them. */
  readonly place?: OwnAddress;
  /** Whether the peer knows that its data directory is a copy of another server's. */
  readonly isClone?: boolean;
}

/** Whether two cluster ids differ. An empty id, of a server that has not joined a cluster yet, matches any. */
export const isOtherCluster = (one: string, other: string): boolean =>
  one !== '' && other !== '' && one !== other;

/** What a server knows to be committed. */
export interface PeerHistory {
  /** The latest terms, oldest first, each with the index of an entry that has it. All entries up to the next term do too. */
  readonly terms: readonly (readonly [term: number, firstIndex: number])[];
  /** The commit index. */
  readonly lastIndex: number;
  /** The voters of its configuration if the server is the leader, and otherwise none. */
  readonly leads: readonly MemberId[];
}

export interface TransportHandler {
  /** Returns this server's identity. Called for every handshake. */
  identity(): PeerIdentity;
  /** Returns null to admit the peer, or a reason to reject it, which is sent to the peer and logged. */
  admit(peer: PeerIdentity): string | null;
  onMessage(from: MemberId, message: PeerMessage): void;
  /** Called when an outgoing connection to the peer is established and its identity has been admitted. */
  onConnected(peer: MemberId): void;
  /**
   * Called when the connection to a server is lost. Called again with `refused` if its host then refuses a
   * reconnect, which means that no process is listening.
   */
  onDisconnected(serverId: number, refused: boolean): void;
  /** Called when a peer has found that this server runs on a copy of a running server's data directory. */
  onCloned?(reason: string): void;
  /** Returns this server's history for a handshake, or null if it has none to compare. */
  history?(): PeerHistory | null;
  /** Called on both ends before `admit`, with the history of a peer of this cluster. Returns null, or a reason to reject the peer. */
  compareHistory?(serverId: number, history: PeerHistory): string | null;
}

/** How often, and for how long, a peer repeats the heartbeat of a blocked server. */
export interface Repetition {
  readonly intervalMs: number;
  readonly forMs: number;
}

/** A repetition is renewed after this many intervals. A blocked peer reads nothing, so more requests would fill the socket. */
export const RENEWAL_INTERVALS = 4;

/**
 * Carries messages between servers. Delivery is unreliable: a message may be lost, but is never altered. Each
 * pair of servers has two channels, each ordered for the lifetime of its connection. One carries
 * AppendEntries and Prepare with entries, the probes that follow them, SnapshotChunk and Forward. The other
 * carries all other messages, which may overtake those. Sending never blocks; messages beyond the limits are
 * dropped.
 */
export interface Transport {
  start(handler: TransportHandler): void;
  /** Queues a message to be sent at the end of this event-loop iteration. Returns false if it was dropped. */
  send(to: MemberId, message: PeerMessage): boolean;
  /** Sends the queued messages now. Absent in transports that send every message at once. */
  flush?(): void;
  /**
   * Sends messages, and the queued ones as far as possible, while the event loop is blocked. Call it once per interval. Calls
   * between two renewals can be skipped, because the peer repeats the last message. Absent in transports that send every message at once.
   */
  sendWhileBlocked?(to: MemberId, messages: readonly PeerMessage[], repetition: Repetition): void;
  /** Whether an outgoing connection to the server is established. */
  connected(serverId: number): boolean;
  /** The bytes that have arrived on a member's current bulk connection, including those of an incomplete message. */
  receivedBytes?(from: MemberId): number;
  /** Disconnects a server, forcing a new handshake. */
  dismiss(serverId: number): void;
  close(done: () => void): void;
}

/**
 * The connections that a server opens to each peer. Small messages have their own, so that heartbeats and
 * votes never wait behind log entries. `standby` serves a blocked server (see `tcp-standby.ts`).
 */
export type Channel = 'control' | 'bulk' | 'standby';

export const channels: readonly Channel[] = ['control', 'bulk', 'standby'];

export type QueuedChannel = Exclude<Channel, 'standby'>;

export function channelOf(message: PeerMessage): QueuedChannel {
  switch (message.type) {
    case 'AppendEntries':
      // An empty message without a commit index is a probe for the entries before it, and must not overtake them.
      return message.entries.length > 0 || message.leaderCommit === 0 ? 'bulk' : 'control';
    case 'Prepare':
      return message.entries.length > 0 || message.committed === 0 ? 'bulk' : 'control';
    case 'SnapshotChunk':
    case 'Forward':
      return 'bulk';
    default:
      return 'control';
  }
}

/** The maximum frame payload of each channel, in bytes. */
export const frameBytesMax: Readonly<Record<Channel, number>> = {
  control: netLimits.controlFrameBytesMax,
  bulk: limits.frameBytesMax,
  standby: netLimits.controlFrameBytesMax,
};

/** The send queue limit of each channel, in bytes. */
export const queueBytesMax: Readonly<Record<Channel, number>> = {
  control: netLimits.controlQueueBytesMax,
  bulk: netLimits.bulkQueueBytesMax,
  standby: 0,
};
