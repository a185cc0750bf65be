import { KvraftError } from '../base/errors.ts';
import type { Address } from '../net/tcp-sockets.ts';
import { askLeader, atServers } from '../server/members/ask-leader.ts';
import type { ChangePlan } from '../server/members/plan.ts';
import type { KnownAddress } from '../server/status.ts';
import type { ServerOptions } from './client/servers.ts';
import { findMembers } from './members.ts';
import { placesOf } from './status-rows.ts';

/** The members of a Raft cluster, for a command that changes them. */
export interface RaftMembers {
  /** Their LogPorts. */
  readonly addresses: readonly (Address & { readonly id: number })[];
  readonly places: readonly KnownAddress[];
  /** The ids of those that answer. */
  readonly running: readonly number[];
  /** The ids of those that vote. */
  readonly voters: readonly number[];
  readonly hasSecret: boolean;
}

/** `instead` says what to do under the engine primary-backup. */
export async function findRaftMembers(options: ServerOptions, instead: string): Promise<RaftMembers> {
  const found = await findMembers(options);
  if (found.engine === 'primary-backup') {
    const message = `under the engine primary-backup no server has a vote: ${instead}`;
    throw new KvraftError('INVALID_ARGUMENT', message);
  }
  const { rows } = await found.ask();
  const places = placesOf(rows);
  const up = rows.filter((row) => row.up).toSorted((a, b) => b.commitIndex - a.commitIndex);
  if (up.length === 0) throw new KvraftError('UNREACHABLE', 'none of the servers answers');
  const addresses = found.locate(rows);
  return {
    addresses,
    hasSecret: addresses.some(({ secret }) => secret != null),
    places,
    running: up.map(({ id }) => id),
    voters: up[0]?.voters.toSorted((a, b) => a - b) ?? [],
  };
}

/** Says what a change costs, has it made, and says what is left to do. */
export async function change(plan: ChangePlan, about: number, { addresses }: RaftMembers): Promise<void> {
  for (const cost of plan.costs) console.error(cost);
  console.log(plan.done(await askLeader(plan.request, atServers(addresses, about))));
}
