/** An empty server cannot know that it has had a cluster, so it gives its former replicas time to find it. */
import { counted } from '../../../base/counted.ts';
import type { Local } from '../joiner/standing.ts';

/** Within this time, a running member contacts a server that has started at an address that it knows. */
export const CONTACT_MS = 1_500;
const CONTACT_MS_MAX = 5_000;
/** Covers a cached DNS record of 30 seconds, and the start of the first replica after the primary is healthy. */
export const ROLLOUT_MS = 60_000;

export const REPLICAS_VARIABLE = 'KVRAFT_REPLICAS';

export interface ReplicaWait {
  /** How long an empty server waits in any case. */
  readonly msMin: number;
  /** How long it waits if no replica asks to join. */
  readonly msMax: number;
  /** The number of replicas that must ask to join before a server founds a cluster, with or without data. */
  readonly replicas: number;
}

export interface WaitSigns {
  /** Whether another machine can reach the server. */
  readonly isReachable: boolean;
  /** Whether it has a setting that is meant for replication. Some single servers have those too. */
  readonly expectsReplicas: boolean;
  readonly replicas: number;
  /** A machine on which the start has taken longer also needs longer to check a replica's password. */
  readonly startMs: number;
}

export function replicaWait({ isReachable, expectsReplicas, replicas, startMs }: WaitSigns): ReplicaWait {
  const msMin = isReachable || expectsReplicas ? Math.min(Math.max(CONTACT_MS, startMs), CONTACT_MS_MAX) : 0;
  return { msMin, msMax: expectsReplicas ? ROLLOUT_MS : msMin, replicas };
}

/** For how much longer a server delays data commands. `applicants` is the number of empty servers that are asking to join it. */
export function delayMs(own: Local, wait: ReplicaWait, uptimeMs: number, applicants: number): number {
  if (own.stage === 'alone') return own.isUnused ? (applicants > 0 ? wait.msMin : wait.msMax) - uptimeMs : 0;
  // A member that is missing can have replaced the cluster, and shows that at once if it is running.
  const isComplete = own.members.every((id) => id === own.serverId || own.connected.includes(id));
  return own.stage === 'member' && !isComplete ? CONTACT_MS - uptimeMs : 0;
}

/** Why a server cannot found its cluster yet, or an empty string. */
export const missingReplicas = (own: Local, { replicas }: ReplicaWait, applicants: number): string =>
  own.stage === 'alone' && applicants < replicas
    ? `waits for the ${counted(replicas, 'replica')} of ${REPLICAS_VARIABLE}, which may have its data, and has found ${applicants}: start them all, see whether kvraft status on one of them names a command, or lower that number if the missing ones have no data`
    : '';
