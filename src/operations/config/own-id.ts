import { hostname } from 'node:os';
import { invalid } from '../../common/errors.ts';
import type { Environment } from '../../server/config/fields.ts';

/** A server or monitor in the configuration. */
interface Member {
  readonly id: number;
  readonly hostname: string;
}

/**
 * Determines which member runs on this machine if the command gives no ID. Tries KVRAFT_ID, then the entry
 * whose `Hostname` matches this machine, then the number at the end of the host name, as in the container
 * name `kvraft-2`. Throws if the ID is ambiguous.
 */
export function ownId(
  what: 'server' | 'monitor',
  members: readonly Member[],
  environment: Environment = process.env,
  machine = hostname(),
): number {
  const { KVRAFT_ID: given } = environment;
  if (given !== undefined) {
    if (/^\d{1,5}$/.test(given)) return Number(given);
    throw invalid(
      `KVRAFT_ID: ${JSON.stringify(given)} is not a number; set it to an ID from the configuration`,
    );
  }
  const name = firstLabel(machine);
  const [here, ...others] = members.filter((member) => firstLabel(member.hostname) === name);
  if (here !== undefined && others.length === 0) return here.id;
  const ids = members.map(({ id }) => id);
  const [, digits] = /-(\d{1,5})$/.exec(name) ?? [];
  if (digits !== undefined) {
    if (ids.includes(Number(digits))) return Number(digits);
    // Fail even if there is only one member. Otherwise several containers would all run as that member.
    throw invalid(
      `specify the ${what} ID: the host name ${machine} matches no ID in the configuration, which has ${ids.join(', ')}`,
    );
  }
  const [only] = ids;
  if (only !== undefined && ids.length === 1) return only;
  throw invalid(`specify the ${what} ID: the configuration has ${ids.join(', ')}`);
}

/** Strips the domain from a host name, since either the machine or the configuration may omit it. */
const firstLabel = (host: string): string => (host.split('.')[0] ?? '').toLowerCase();
