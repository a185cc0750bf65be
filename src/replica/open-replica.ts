import { defaultTuning, NO_CONF } from '../raft/config.ts';
import { RawNode } from '../raft/raw-node.ts';
import { generationOf, type ConfState } from '../raft/types.ts';
import type { Identity } from './members/identity.ts';
import { foundingConf, Membership } from './members/membership.ts';
import { AddressBook } from './members/address-book.ts';
import { openFolder, type OpenFolder, type ReplicaSetup, type ResultOf } from './open-folder.ts';
import { RaftEngine, type RaftReplica } from './raft-engine.ts';
import { Replica } from './replica.ts';
import type { StateMachine } from '../base/state-machine.ts';

/** At rest, so many heartbeats are sent in an election timeout: to wake up for them is most of what an idle cluster costs. */
const BEATS_IN_TIMEOUT = 2;

export type OpenReplicaOptions<Machine extends StateMachine> = ReplicaSetup<Machine>;

export interface OpenReplica<Machine extends StateMachine> extends OpenFolder<Machine> {
  readonly replica: RaftReplica<ResultOf<Machine>>;
  readonly places: AddressBook;
}

/** Recovers a server of a Raft cluster from its data folder. Throws as `openFolder` does. */
export function openReplica<Machine extends StateMachine>(
  setup: ReplicaSetup<Machine>,
): OpenReplica<Machine> {
  const { prng, options, servers, places: configured } = setup;
  const { initial, ...folder } = openFolder(setup, 'raft');
  const { identity, store } = folder;
  // In term 0 it has neither voted nor been given an entry: nobody counts on it, and it is as good as new.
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
    heartbeatTicks: Math.ceil(options.heartbeatIntervalMs / options.tickMs),
    uncommittedBytesMax: options.uncommittedBytesMax,
  });
  const places = new AddressBook(store, configured);
  const parts = { ...setup, ...folder, node, membership, places };
  return { ...folder, places, replica: new Replica(parts, (loop) => new RaftEngine(parts, loop)) };
}

/** What a server starts from that holds nothing yet. A rebuilt one is no member until the others made it one. */
const firstConf = ({ member, foundingServers }: Identity): ConfState =>
  generationOf(member) === 0 ? foundingConf(foundingServers) : NO_CONF;
