import type { Damage } from '../../replication/replica/integrity/damage.ts';

/** The damage states of the servers that run in this thread. */
export const runningServers = new Set<Damage>();

/**
 * For the handler of uncaught exceptions. Background work, such as a checkpoint, has no caller that could catch the damage
 * that it finds. Returns true if the thread's only server continues in quarantine.
 */
export function containUncaught(error: unknown): boolean {
  const [damage] = runningServers;
  return runningServers.size === 1 && damage?.contain(error) === true;
}
