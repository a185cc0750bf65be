import type { Prng } from '../../base/prng.ts';
import type { ClientCluster, ClientServer } from './rpc-server.ts';
import type { FaultTarget } from './fault-injector.ts';
import type { OpenParts, SimMachine } from './machine.ts';

/** The part of a cluster that a simulation uses, for either engine. */
export interface SimulatedCluster<Machine extends SimMachine<OpenParts>>
  extends FaultTarget<Machine>, ClientCluster {
  leader(): (Machine & ClientServer) | null;
  /** The machines that must stay down. */
  readonly held: Set<number>;
  /** The latest index that any server has committed. */
  readonly commitIndex: number;
  /** Event counts, for statistics. */
  readonly counts: Readonly<Record<string, number>>;
  /** Draws a small random set of machines that must be able to make progress alone once healed. */
  core(prng: Prng): readonly Machine[];
  /** Whether all servers are running again and have the same state. */
  isWhole(): boolean;
  /** Runs the expensive checks, which read whole logs and states. */
  checkWhole(): void;
}
