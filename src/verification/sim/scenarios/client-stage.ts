import type { WorkloadServer } from '../workload-request.ts';
import type { Prng } from '../../../base/prng.ts';
import type { Scheduler } from '../scheduler.ts';
import type { WorldOptions } from '../world-options.ts';

/** The part of a stage that clients use. */
export interface ClientStage<Server> {
  readonly world: Pick<WorldOptions, 'clientTimeoutMs' | 'requestTimeoutMs'>;
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly servers: readonly Server[];
  /** Waits for the leader or primary. */
  leader(): Server;
  until(what: string, holds: () => boolean, limitMs?: number): void;
}

/** A server on a stage. */
export type StageServer = WorkloadServer;
