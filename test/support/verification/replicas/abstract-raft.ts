/**
 * Raft without messages: an election, and the transfer of a log, each take one step. Terms, the election restriction, joint
 * configurations and the commit rule are those of the real protocol. An entry links to its predecessor, so it stands for a whole log.
 */
import type { Prng } from '#dist/base/prng.js';
import type { ConfChangeStep } from '#dist/replication/raft/types.js';

export interface ServerEntry {
  /** Null until the server has joined. */
  readonly at: string | null;
  readonly to?: string;
  readonly copy: boolean;
  /** The only volume that can use this id. */
  readonly directory?: object;
}

/** What a log leads to. */
export interface State {
  readonly voters: readonly number[];
  /** The former voters of a joint configuration. */
  readonly outgoing: readonly number[];
  /** With the voters. */
  readonly members: readonly number[];
  readonly servers: ReadonlyMap<number, ServerEntry>;
  readonly lastServerId: number;
  readonly formerClusterIds: readonly string[];
  readonly hasKeys: boolean;
}

export interface Entry {
  readonly previous: Entry | null;
  readonly index: number;
  readonly term: number;
  readonly state: State;
}

export const EMPTY_LOG: Entry = {
  ...{ previous: null, index: 0, term: 0 },
  state: {
    voters: [],
    outgoing: [],
    members: [],
    servers: new Map(),
    lastServerId: 0,
    formerClusterIds: [],
    hasKeys: false,
  },
};

export function contains(log: Entry, entry: Entry): boolean {
  let at: Entry | null = log;
  while (at !== null && at.index > entry.index) at = at.previous;
  return at === entry;
}

export const isQuorum = ({ voters, outgoing }: State, counts: (id: number) => boolean): boolean =>
  [voters, outgoing].every((ids) => ids.length === 0 || 2 * ids.filter(counts).length > ids.length) &&
  voters.length > 0;

export function changed(
  { voters, members, servers }: State,
  steps: readonly ConfChangeStep[],
): Partial<State> {
  const ids = (type: ConfChangeStep['type']): number[] =>
    steps.flatMap((step) => (step.type === type ? step.member : []));
  const [removed, demoted] = [ids('remove'), ids('add-learner')];
  const next = [...voters.filter((id) => !demoted.includes(id)), ...ids('add-voter')];
  return {
    voters: next,
    outgoing: String(next) === String(voters) ? [] : voters,
    members: [...new Set([...members, ...demoted])].filter((id) => !removed.includes(id)),
    servers: new Map([...servers].filter(([id]) => !removed.includes(id))),
  };
}

const TIMEOUT_STEPS = 5;
/** The chance that a follower stores the leader's entries in a step. */
const TRANSFER_CHANCE = 0.7;

export class RaftNode {
  readonly clusterId: string;
  readonly id: number;
  log: Entry;
  committed: Entry;
  leader: RaftNode | null = null;
  /** The nodes of the same cluster to which it has a connection. */
  peers: RaftNode[] = [];
  /** On the leader: the last index that each member has stored. */
  readonly matched = new Map<number, number>();
  #term: number;
  #silentSteps = 0;

  constructor(clusterId: string, id: number, log: Entry) {
    this.clusterId = clusterId;
    this.id = id;
    this.log = this.committed = log;
    this.#term = log.term;
  }

  /** A cluster whose only voter has this log. */
  static found(clusterId: string, id: number, previous: Entry, changes: Partial<State>): RaftNode {
    const state = { ...previous.state, ...changes, voters: [id], outgoing: [], members: [id] };
    return new RaftNode(clusterId, id, {
      previous,
      index: previous.index + 1,
      term: previous.term + 1,
      state,
    });
  }

  get isLeader(): boolean {
    return this.leader === this;
  }

  /** Whether the leader can begin a change of the members or their entries. */
  get isSettled(): boolean {
    const [{ state, term }, latest] = [this.committed, this.log.state];
    return (
      term === this.#term &&
      state.servers === latest.servers &&
      state.outgoing.length + latest.outgoing.length === 0
    );
  }

  stop(): void {
    this.leader = null;
    this.peers = [];
    this.#silentSteps = 0;
  }

  append(changes: Partial<State>): Entry {
    const { log: previous } = this;
    return (this.log = {
      previous,
      index: previous.index + 1,
      term: this.#term,
      state: { ...previous.state, ...changes },
    });
  }

  step(prng: Prng): void {
    if (this.isLeader) return this.#lead(prng);
    if (++this.#silentSteps > TIMEOUT_STEPS) this.leader = null;
    const isAlone = this.log.state.voters.length === 1;
    if (isAlone || (this.#silentSteps > TIMEOUT_STEPS && prng.chance(0.3))) this.campaign(false);
  }

  /** Except in a transfer of leadership, a node that hears a leader does not vote. */
  campaign(isTransfer: boolean): void {
    const { state, term, index } = this.log;
    // A node that has lost its vote in an uncommitted entry can be the only one that is able to win.
    if (
      ![state, this.committed.state].some(({ voters, outgoing }) =>
        [...voters, ...outgoing].includes(this.id),
      )
    )
      return;
    const electors = [this, ...this.peers].filter(
      (node) =>
        (isTransfer || node === this || node.leader === null) &&
        (term - node.log.term || index - node.log.index) >= 0,
    );
    if (!isQuorum(state, (id) => electors.some((node) => node.id === id))) return;
    const next = 1 + Math.max(...electors.map((node) => node.#term));
    for (const node of electors) [node.#term, node.leader, node.#silentSteps] = [next, this, 0];
    this.matched.clear();
    this.append({});
  }

  #lead(prng: Prng): void {
    const { state } = this.log;
    const followers = this.peers.filter(({ id }) => state.members.includes(id));
    if (followers.some((node) => node.#term > this.#term)) return void (this.leader = null);
    this.matched.set(this.id, this.log.index);
    for (const node of followers) {
      [node.#term, node.leader, node.#silentSteps] = [this.#term, this, 0];
      if (!prng.chance(TRANSFER_CHANCE)) continue;
      node.log = this.log;
      if (this.committed.index > node.committed.index) node.committed = this.committed;
      this.matched.set(node.id, this.log.index);
    }
    for (
      let entry: Entry | null = this.log;
      entry?.term === this.#term && entry.index > this.committed.index;
      entry = entry.previous
    ) {
      const { index } = entry;
      if (isQuorum(state, (id) => (this.matched.get(id) ?? 0) >= index)) this.committed = entry;
    }
    if (state.outgoing.length > 0 && this.committed.state.outgoing === state.outgoing)
      this.append({ outgoing: [] });
    const isHeard = isQuorum(state, (id) => id === this.id || followers.some((node) => node.id === id));
    this.#silentSteps = isHeard ? 0 : this.#silentSteps + 1;
    const isDemoted = this.isSettled && !this.log.state.voters.includes(this.id);
    if (isDemoted || this.#silentSteps > TIMEOUT_STEPS) this.leader = null;
  }
}
