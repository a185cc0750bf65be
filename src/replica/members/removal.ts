import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import { keepsUp } from './joining.ts';
import { membersOf } from './membership.ts';
import type { AddressBook } from './address-book.ts';
import type { Settling } from './settling.ts';

/** What became of the wish that a server be no member any more. Who has it asks until it is granted or refused. */
export type Removal =
  /** It is none, and that is committed. `voters` are the ids of the servers that vote. */
  | { readonly state: 'removed'; readonly voters: readonly number[] }
  /** The change is in the log, and may be lost with the leader. */
  | { readonly state: 'begun' }
  /** Nothing was done: who was asked knows no leader that answers. */
  | { readonly state: 'no-leader' }
  /** Nothing was done; what is in the way may pass. */
  | { readonly state: 'not-yet'; readonly reason: string }
  /** Nothing was done, nor will it be. */
  | { readonly state: 'refused'; readonly reason: string };

interface RemovalOptions {
  readonly node: Pick<
    RawNode,
    'role' | 'appliedIndex' | 'lastIndex' | 'confState' | 'confStateAt' | 'progress' | 'proposeConfChange'
  >;
  /** Lives of servers that the log knows, besides those of members. */
  readonly known: readonly MemberId[];
  readonly places: Pick<AddressBook, 'entryOf'>;
  readonly settling: Pick<Settling, 'isInFlight'>;
  readonly logTimeMs: number;
}

/**
 * Takes all lives of a server out of the members. For a leader that was just confirmed, and has applied what was
 * committed until then.
 */
export function beginRemoval(server: number, options: RemovalOptions): Removal {
  const { node, known, places, settling, logTimeMs } = options;
  const isOther = (member: MemberId): boolean => serverOf(member) !== server;
  const conf = node.confStateAt(node.appliedIndex);
  const members = membersOf(conf);
  if (members.every(isOther)) {
    if (!known.every(isOther)) return { state: 'removed', voters: serversOf(conf.voters) };
    const ids = serversOf(members).join(', ');
    return { state: 'refused', reason: `the cluster has no server ${server}, only ${ids}` };
  }
  const active = node.confState();
  if (membersOf(active).every(isOther)) return { state: 'begun' };
  if (node.role !== 'leader' || active !== conf || settling.isInFlight) return UNDER_WAY;
  const staying = conf.voters.filter(isOther);
  if (staying.length === 0) {
    return { state: 'refused', reason: `no other server votes than ${server}: add one before` };
  }
  const [last, ...others] = serversOf(staying);
  if (others.length === 0 && last !== undefined && places.entryOf(last)?.to !== undefined) {
    const reason =
      `server ${last} is to move, and cannot do so as the only one that votes: wait until it has moved, ` +
      'or take that back with kvraft member move';
    return { state: 'not-yet', reason };
  }
  // Else those that stay could not commit the change, nor any other one that takes it back.
  const ready = node.progress().filter((peer) => keepsUp(peer, node.lastIndex));
  const missing = staying.filter((voter) => !ready.some(({ member }) => member === voter));
  if (missing.length * 2 >= staying.length) {
    const ids = serversOf(missing).join(', ');
    const reason = `of the servers that stay, a majority must run and have caught up; these do not: ${ids}`;
    return { state: 'not-yet', reason };
  }
  const steps = members
    .filter((member) => !isOther(member))
    .map((member) => ({ type: 'remove', member }) as const);
  const result = node.proposeConfChange({ steps, context: new Uint8Array(0) }, logTimeMs);
  return typeof result === 'number' ? { state: 'begun' } : UNDER_WAY;
}

/** Their ids, without those of earlier lives. */
const serversOf = (members: readonly MemberId[]): number[] =>
  [...new Set(members.map(serverOf))].sort((a, b) => a - b);

const UNDER_WAY: Removal = {
  state: 'not-yet',
  reason: 'another change of the members or of the leader is under way',
};
