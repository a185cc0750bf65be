import type { EngineName } from '#dist/replication/replica/members/identity.js';
import type { ReplicaOptions } from '#dist/replication/replica/options.js';
import type { OpenParts, SimMachine } from '#dist/verification/sim/machine.js';
import type { PrimaryBackupMachine } from '#dist/verification/sim/primary-backup/machines.js';
import type { AnyStage, StageCluster } from '#dist/verification/sim/scenarios/any-stage.js';
import type { SimServer } from '#dist/verification/sim/sim-server.js';

export type Machine = SimMachine<OpenParts>;
export type Server = SimServer | PrimaryBackupMachine;
export type LivenessStage = AnyStage<Machine, Server, StageCluster<Machine, Server>>;

/** A cluster of three servers, with the roles that they had before the fault. */
export interface Scene {
  readonly stage: LivenessStage;
  /** All servers and monitors. */
  readonly machines: readonly Machine[];
  /** The leader or primary. */
  readonly leader: Server;
  /** A follower, or the backup. */
  readonly follower: Server;
  /** The other follower, or the spare. */
  readonly third: Server;
}

/** A fault that does not stop, and the service that the cluster must provide while it lasts. */
export interface LastingFault {
  readonly name: string;
  /** Default: both. */
  readonly engines?: readonly EngineName[];
  /** Overrides of the production limits. */
  readonly replica?: Partial<ReplicaOptions>;
  readonly inject: (scene: Scene) => void;
  /** The server that is not expected to serve clients. */
  readonly excused?: 'leader' | 'follower' | 'third';
  /** Within this time after `inject` returns, writes must resume and the term must stop changing. */
  readonly recoveryMs: number;
  /** After the recovery, every write must succeed within this time. */
  readonly latencyMs: number;
  /** True if no server could do better than the leader, so the term must not change at all. */
  readonly keepsTerm?: boolean;
}
