/** What the joiner sees of its own server. Everything here is in memory, so it is cheap, and outlasts a stop. */
import type { Transport } from '../../../replication/net/transport.ts';
import { soleVoter } from '../../../replication/raft/confchange/apply.ts';
import { generationOf, NO_MEMBER, serverOf, type ConfState } from '../../../replication/raft/types.ts';
import type { Identity } from '../../../replication/replica/members/identity.ts';
import { membersOf } from '../../../replication/replica/members/membership.ts';
import type { Verdicts } from '../../../replication/replica/integrity/verdicts.ts';
import type { AddressBook } from '../../../replication/replica/members/address-book.ts';
import type { RaftReplica } from '../../../replication/replica/open/open-replica.ts';
import type { History, Local } from './standing.ts';

export interface LocalParts {
  readonly replica: RaftReplica<unknown>;
  readonly identity: Identity;
  readonly verdicts: Verdicts;
  readonly addressBook: AddressBook;
  readonly transport: Pick<Transport, 'connected'>;
}

/** What a state machine knows about its writes. */
export interface Writes {
  /** The number of changes so far. */
  readonly writeCount: number;
  /** No later entry has made one. */
  readonly changedIndex: number;
  readonly keyCount?: number;
}

/** For a state machine in which any entry can be a write. */
const ANY_WRITES: Writes = { writeCount: Infinity, changedIndex: Infinity };

const electoratesOf = ({ voters, votersOutgoing }: ConfState): number[][] =>
  [voters, votersOutgoing].flatMap((each) => (each.length > 0 ? [each.map(serverOf)] : []));

export function localOf(
  parts: LocalParts,
  { writeCount, changedIndex, keyCount }: Writes = ANY_WRITES,
): Local {
  const { replica, identity, verdicts, addressBook, transport } = parts;
  const { node, acknowledged } = replica.engine;
  const { appliedIndex, lastIndex } = node;
  const conf = node.confState();
  const members = [...new Set(membersOf(conf).map(serverOf))];
  const logEnd = { term: node.lastTerm, index: lastIndex };
  const hasPendingEntries = appliedIndex < lastIndex;
  const changedTerm = hasPendingEntries || changedIndex > lastIndex ? null : node.termAt(changedIndex);
  const isBlank = generationOf(node.id) === 0 && lastIndex === 0;
  return {
    stage: isBlank ? 'waiting' : generationOf(node.id) > 0 && appliedIndex === 0 ? 'joining' : 'member',
    ...{ member: node.id, serverId: serverOf(node.id), clusterId: identity.clusterId },
    ...{ members, appliedIndex, logEnd, acknowledged, hasPendingEntries },
    replaces: replica.formerClusterIds,
    continues: replica.formerClusterIds,
    isUnused: writeCount === 0,
    keys: keyCount,
    hasLeader: replica.leaderServer() !== null,
    hasSoleVoter: soleVoter(conf) !== NO_MEMBER,
    isLeader: replica.isLeader,
    hasWitnesses: replica.engine.takeover.hasWitnesses,
    lastWrite: changedTerm == null ? logEnd : { term: changedTerm, index: changedIndex },
    electorates: electoratesOf(conf),
    entries: Array.from(addressBook.entries, ([id, entry]) => ({ id, ...entry })),
    connected: members.filter((id) => transport.connected(id)),
    silent: node.progress().flatMap(({ member, recentActive }) => (recentActive ? [] : serverOf(member))),
    isStale: verdicts.exclusion?.kind === 'stale',
    doubt: verdicts.exclusion?.kind === 'diverged' ? 'diverged' : null,
  };
}

/** The history by which other servers can determine whether this one has their writes. A quarantined state proves nothing. */
export function historyOf({ engine, damage }: RaftReplica<unknown>): History {
  const { lastTerm: term, lastIndex: index } = engine.node;
  const electorates = electoratesOf(engine.node.confState());
  // The peer protocol would turn undefined into null.
  return {
    ...(!damage.isQuarantined && { timeline: engine.timeline }),
    logEnd: { term, index },
    electorates,
  };
}
