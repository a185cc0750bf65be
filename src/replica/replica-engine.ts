import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { Prng } from '../base/prng.ts';
import type { OwnAddress } from '../net/server-address.ts';
import type { PeerIdentity, PeerMessage, Transport } from '../net/transport.ts';
import type { ServerMessage } from '../primary-backup/types.ts';
import type { CoreNode } from '../raft/core-node.ts';
import type { Entry, MemberId, Message } from '../raft/types.ts';
import type { Store } from '../store/store.ts';
import type { Wal } from '../wal/wal-types.ts';
import type { DiskSpace } from './disk-space.ts';
import type { ClusterRelease } from './cluster-release.ts';
import type { MembersRecord } from './envelope.ts';
import type { Identity } from './members/identity.ts';
import type { LogTime } from './log-time.ts';
import type { ReplicaOptions } from './options.ts';
import type { ReplicaStatus } from './replica-status.ts';
import type { Requests } from './requests.ts';

/** The core of any engine, and what such cores say to one another. */
export type Core = CoreNode<CoreMessage>;
export type CoreMessage = Message | ServerMessage;

/** What the loop and its engine work with. */
export interface EngineParts {
  readonly wal: Wal;
  readonly store: Store;
  readonly identity: Identity;
  readonly space: DiskSpace;
  readonly transport: Transport;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly options: ReplicaOptions;
}

/** What the loop does for its engine. */
export interface Loop {
  readonly requests: Pick<Requests<unknown>, 'readBarrier' | 'readIndex'>;
  readonly logTime: LogTime;
  readonly release: ClusterRelease;
  /** Asks for a turn, as the core was told something. The loop does so itself after each call of the engine. */
  readonly schedule: () => void;
}

/**
 * What one way to replicate adds to the loop that all have in common (`Replica`): who its members are, what they say to
 * one another besides, and how another one comes to lead.
 */
export interface ReplicaEngine {
  readonly node: Core;
  /** Empty until the cluster is founded: then proposals are taken. */
  readonly clusterId: string;
  /** Where this server is, as far as that is for others to know. */
  readonly place?: OwnAddress | undefined;
  /** All that are to hold what this server writes. */
  readonly members: readonly MemberId[];
  /** How often others expect a sign of life. */
  readonly signIntervalMs: number;
  start(): void;
  stop?(): void;
  /** So many ticks have passed. */
  pass(ticks: number): void;
  /** Does what is due by now. */
  look?(nowMs: number): void;
  /** At the beginning of a turn, before proposals and reads go out. */
  beginTurn(): void;
  /** Tells those who would else give up on this server that it lives. Called in the middle of an entry: it changes nothing. */
  sendHeartbeats(): void;
  status(): Pick<ReplicaStatus, 'role' | 'voters' | 'learners' | 'members' | 'waiting'>;
  /** As `Replica.handOver`. */
  handOver(): boolean;
  /** Another server leads, or, with null, none that is known. */
  onLeaderChange?(leaderServer: number | null): void;

  /** As `TransportHandler.admit`; `self` is this server. */
  admit(peer: PeerIdentity, self: PeerIdentity): string | null;
  onConnected(peer: MemberId): void;
  /** A message that only servers of this engine send. */
  onMessage(from: MemberId, message: PeerMessage): void;

  /** Executes an entry that holds no proposals; `record` is what it says instead. */
  execute?(entry: Entry, record: MembersRecord | null): void;
  /** The state of another server, up to `index`, has taken the place of this one's. */
  installed(index: number): void;
}
