import type { Prng } from '../../base/prng.ts';
import type { ClientCluster, ClientServer } from './rpc-server.ts';
import type { FaultTarget } from './fault-injector.ts';
import type { OpenParts, SimMachine } from './machine.ts';

/** What a world needs of the cluster in it, whatever engine replicates there. */
export interface SimulatedCluster<Machine extends SimMachine<OpenParts>>
  extends FaultTarget<Machine>, ClientCluster {
  leader(): (Machine & ClientServer) | null;
  /** Machines that are to stay down. */
  readonly held: Set<number>;
  /** The latest index that any server has committed. */
  readonly commitIndex: number;
  /** What happened to it, for statistics. */
  readonly counts: Readonly<Record<string, number>>;
  /** So few machines, drawn at random, that they must be able to work by themselves once they are healed. */
  core(prng: Prng): readonly Machine[];
  /** Whether all servers are there again and hold the same state. */
  isWhole(): boolean;
  /** The checks that cost the length of the logs and the size of the state. */
  checkWhole(): void;
}
