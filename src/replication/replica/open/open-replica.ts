import { defaultTuning, NO_CONF } from '../../raft/config.ts';
import { RawNode } from '../../raft/raw-node.ts';
import { generationOf, type ConfState } from '../../raft/types.ts';
import type { Identity } from '../members/identity.ts';
import { foundingConf, Membership } from '../members/membership.ts';
import { AddressBook } from '../members/address-book.ts';
import {
  openDataDirectory,
  unappliedChanges,
  type OpenDataDirectory,
  type ReplicaSetup,
  type ResultOf,
} from './open-data-directory.ts';
import { RaftEngine } from '../engines/raft-engine.ts';
import { Replica } from '../replica.ts';
import type { StateMachine } from '../../../common/state-machine.ts';

/**
 * The number of heartbeats per election timeout in an idle cluster. Waking up for them is most of what an
 * idle cluster costs.
 */
const BEATS_IN_TIMEOUT = 2;

export type RaftReplica<Result> = Replica<Result, RaftEngine>;

export const isRaft = <Result>(replica: Replica<Result>): replica is RaftReplica<Result> =>
  replica.engine instanceof RaftEngine;

export type OpenReplicaOptions<Machine extends StateMachine> = ReplicaSetup<Machine>;

export interface OpenReplica<Machine extends StateMachine> extends OpenDataDirectory<Machine> {
  readonly replica: RaftReplica<ResultOf<Machine>>;
  readonly addressBook: AddressBook;
}

/** Recovers a Raft server from its data directory. Throws like `openDataDirectory`. */
export function openReplica<Machine extends StateMachine>(
  setup: ReplicaSetup<Machine>,
): OpenReplica<Machine> {
  const { prng, options, servers, addresses: configured } = setup;
  const { initial, ...opened } = openDataDirectory(setup, 'raft');
  const { identity, store } = opened;
  // In term 0 the server has neither voted nor received an entry, so it can safely adopt a changed configuration.
  if (initial.hardState.term === 0) identity.reconfigure(servers);
  const membership = new Membership(store);
  const electionTicks = Math.ceil(options.electionTimeoutMs / options.tickMs);
  const node = new RawNode({
    ...defaultTuning,
    id: identity.member,
    initial: { ...initial, confState: membership.loadConf() ?? firstConf(identity) },
    prng,
    electionTicks,
    restTicks: options.restTicks ?? Math.max(1, Math.floor(electionTicks / BEATS_IN_TIMEOUT)),
    termStepMax: options.termStepMax ?? 1,
    heartbeatTicks: Math.ceil(options.heartbeatIntervalMs / options.tickMs),
    uncommittedBytesMax: options.uncommittedBytesMax,
    appendBytesMax: options.appendBytesMax ?? defaultTuning.appendBytesMax,
  });
  const addressBook = new AddressBook(store, configured);
  addressBook.logged(unappliedChanges(initial));
  const parts = { ...setup, ...opened, node, membership, addressBook };
  return { ...opened, addressBook, replica: new Replica(parts, (loop) => new RaftEngine(parts, loop)) };
}

/** The Raft configuration of a server without data. A rebuilt server is not a member until the others add it. */
const firstConf = ({ member, foundingServers }: Identity): ConfState =>
  generationOf(member) === 0 ? foundingConf(foundingServers) : NO_CONF;
