import type { StateMachine } from '../../../common/state-machine.ts';
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/logger.ts';
import type { Prng } from '../../../base/prng.ts';
import type { OwnAddress } from '../../net/server-address.ts';
import type { PeerIdentity, PeerMessage, Transport } from '../../net/transport.ts';
import type { ServerMessage } from '../../primary-backup/types.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import type { Entry, MemberId, Message } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';
import type { DiskSpace } from '../space/disk-space.ts';
import type { ClusterRelease } from '../members/cluster-release.ts';
import type { MembersRecord } from '../log/envelope.ts';
import type { Fitness } from '../fitness/fitness.ts';
import type { Identity } from '../members/identity.ts';
import type { Damage } from '../integrity/damage.ts';
import type { Histories } from '../integrity/histories.ts';
import type { LogTime } from '../time/log-time.ts';
import type { ReplicaOptions } from '../options.ts';
import type { ReplicaStatus } from '../replica-status.ts';
import type { Requests } from '../requests/requests.ts';
import type { HeartbeatSource } from '../stalls/long-work.ts';

/** The replication core of either engine, and the messages that cores exchange. */
export type Core = CoreNode<CoreMessage>;
export type CoreMessage = Message | ServerMessage;

/** The dependencies of the replica loop and its engine. */
export interface EngineParts {
  readonly machine: Pick<StateMachine, 'logBytesMax'>;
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

/** The services that the replica loop provides to its engine. */
export interface Loop {
  readonly requests: Pick<Requests<unknown>, 'readBarrier' | 'readIndex'>;
  readonly logTime: LogTime;
  readonly release: ClusterRelease;
  readonly damage: Readonly<Pick<Damage, 'error' | 'isQuarantined' | 'excludeDiverged'>>;
  readonly fitness: Fitness;
  /** See `mustWaitForStore`. */
  readonly waitsForStore: () => boolean;
  /**
   * Schedules a turn after the core was given input. The loop already does this after each of its own calls
   * to the engine.
   */
  readonly schedule: () => void;
}

/**
 * What an engine adds to the common loop in `Replica`: its membership, its own messages, and its way of
 * changing the leader.
 */
export interface ReplicaEngine extends HeartbeatSource {
  readonly node: Core;
  /** Empty until the cluster is bootstrapped. Proposals are accepted only after that. */
  readonly clusterId: string;
  /** The address that this server announces to its peers, if any. */
  readonly ownAddress?: OwnAddress | undefined;
  start(): void;
  stop?(): void;
  /** Advances the core by this number of ticks. */
  pass(ticks: number): void;
  /** Does the periodic work that is due. */
  poll?(nowMs: number): void;
  /** Called at the start of each turn, before proposals and reads are sent. */
  beginTurn(): void;
  /** True if `beginTurn` has work to do even though the core has no Ready. */
  readonly needsTurn?: boolean;
  status(): Pick<ReplicaStatus, 'role' | 'voters' | 'learners' | 'members' | 'waiting'>;
  /** See `Replica.handOver`. */
  handOver(): boolean;
  /** Called when the leader changes. Null means that no leader is known. */
  onLeaderChange?(leaderServer: number | null): void;

  /** See `TransportHandler.admit`. `self` is this server's identity. */
  admit(peer: PeerIdentity, self: PeerIdentity): string | null;
  /** Absent if the engine does not compare histories in the handshake. */
  readonly histories?: Histories;
  onConnected(peer: MemberId): void;
  /** Handles a message that is specific to this engine. */
  onMessage(from: MemberId, message: PeerMessage): void;

  /** Called with the entries that are about to be written to the log. They may not be committed. */
  appended?(entries: readonly Entry[]): void;
  /** Applies an entry without proposals. `record` is the membership record that it contains, if any. */
  execute?(entry: Entry, record: MembersRecord | null): void;
  /** Called after a snapshot up to `index` has replaced the state. */
  installed(index: number): void;
}
