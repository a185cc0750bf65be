/** The view service of a configuration that `kvraft init` writes for the primary-backup engine. */
import { isLoopback } from '../../base/loopback.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { plainMonitors, type PlainMonitor } from '../../server/config/plain-config.ts';

/** A primary and a backup. */
export const COPIES = 2;

/** The fewest monitors that tolerate the loss of one. */
const DEFAULT_MONITORS = 3;

/**
 * Returns the monitors for the servers on `serverHosts`: one on each of the `given` hosts, or by default three on the
 * servers' machines. Throws `INVALID_ARGUMENT` for a cluster that could not fail over.
 */
export function newMonitors(serverHosts: readonly string[], given: readonly string[] = []): PlainMonitor[] {
  if (serverHosts.length < COPIES)
    throw invalid(`the primary-backup engine needs at least ${COPIES} servers: a primary and a backup`);
  if (given.length > limits.serversMax)
    throw invalid(`a cluster must have 1 to ${limits.serversMax} monitors`);
  const machines = [...new Map(serverHosts.map((host) => [machineOf(host), host])).values()];
  const hosts =
    given.length > 0
      ? given
      : Array.from({ length: DEFAULT_MONITORS }, (_, id) => machines[id % machines.length] ?? '');
  const all = [...serverHosts, ...hosts];
  if (all.some(isLoopback) && !all.every(isLoopback))
    throw invalid(
      'other machines cannot reach a loopback address: specify the host of every server and monitor',
    );
  // On a single machine, the cluster is only meant to survive the loss of a process.
  const critical = machines.length > 1 ? machines.find((machine) => losesQuorum(hosts, machine)) : undefined;
  if (critical !== undefined)
    throw invalid(
      `if ${critical} failed, too few monitors would remain to replace its server: specify three machines, with one --monitor <host> each`,
    );
  return plainMonitors(hosts);
}

const machineOf = (host: string): string => (isLoopback(host) ? 'localhost' : host.toLowerCase());

const losesQuorum = (monitorHosts: readonly string[], failed: string): boolean =>
  monitorHosts.filter((host) => machineOf(host) !== machineOf(failed)).length * 2 <= monitorHosts.length;
