/** What a leader does about its members. The votes are those of the real `decideVotes`. */
import { decideVotes, type ObservedMember } from '#dist/replication/replica/members/vote-policy.js';
import { changed, type RaftNode, type ServerEntry } from './abstract-raft.ts';

/** What a running server announces to its leader. */
export interface Terms {
  readonly at: string;
  readonly copy: boolean;
  readonly directory: object;
}

const setEntry = (leader: RaftNode, id: number, entry: ServerEntry): unknown =>
  leader.append({
    servers: new Map(leader.log.state.servers).set(id, entry),
    lastServerId: Math.max(id, leader.log.state.lastServerId),
  });

/** Returns the id of a new server once the cluster expects it. */
export function enlist(leader: RaftNode, { at: to, copy }: Terms): number | null {
  const { servers, lastServerId } = leader.committed.state;
  const [id] = [...servers].find(([, entry]) => entry.to === to && entry.directory === undefined) ?? [];
  if (id === undefined && leader.isSettled) setEntry(leader, lastServerId + 1, { at: null, to, copy });
  return id ?? null;
}

/** The observations of one term. */
export class Leadership {
  readonly #node: RaftNode;
  readonly #heardMs = new Map<number, number>();

  constructor(node: RaftNode) {
    this.#node = node;
  }

  /** `present` has the leader, and the servers that are connected to it. */
  step(nowMs: number, present: ReadonlyMap<number, Terms>, replicasMin: number): void {
    const node = this.#node;
    const { state } = node.log;
    const members = state.members.map((id) => this.#observe(id, nowMs, present.has(id)));
    if (!node.isSettled) return;
    for (const [id, terms] of present) {
      const entry = state.servers.get(id);
      if (entry === undefined && !state.members.includes(id)) continue;
      if (state.members.includes(id)) {
        if (entry?.at !== terms.at || entry.copy !== terms.copy) return void setEntry(node, id, terms);
      } else if (entry?.directory === terms.directory)
        return void node.append(changed(state, [{ type: 'add-learner', member: id }]));
      else
        return void setEntry(node, id, { at: null, ...entry, copy: terms.copy, directory: terms.directory });
    }
    const decision = decideVotes(members, node.id, replicasMin);
    if (decision?.kind === 'change') node.append(changed(state, decision.steps));
    else
      node.peers.find(({ id, log }) => log === node.log && decision?.successors.includes(id))?.campaign(true);
  }

  #observe(member: number, nowMs: number, isPresent: boolean): ObservedMember {
    const { log, matched } = this.#node;
    const { at = null, copy = false } = log.state.servers.get(member) ?? {};
    if (isPresent || !this.#heardMs.has(member)) this.#heardMs.set(member, nowMs);
    return {
      ...{ member, isVoter: log.state.voters.includes(member), isManaged: true, isEligible: !copy },
      isReady: isPresent && matched.has(member),
      silentMs: nowMs - (this.#heardMs.get(member) as number),
      at: at === null ? null : { host: at, logPort: 6379, clients: [] },
    };
  }
}
