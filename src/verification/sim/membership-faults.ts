import type { Prng } from '../../base/prng.ts';
import { applyConfChange } from '../../replication/raft/confchange/apply.ts';
import {
  type ConfChangeStep,
  type ConfState,
  type MemberId,
  serverOf,
} from '../../replication/raft/types.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import type { SimServer } from './sim-server.ts';

const ASK_MS_MAX = 1_000;
const ASK_EVERY_MS = 20;
/** The maximum downtime of a server that moves. Other servers may move in the meantime. */
const OUTAGE_MS_MAX = 500;
/** The maximum delay before a newly added server is started. */
const ARRIVAL_MS_MAX = 500;
const CHANGES_AT_ONCE = [1, 1, 1, 2, 3] as const;

/** A cluster that knows which servers it can afford to lose. */
export interface VulnerableCluster {
  readonly servers: readonly SimServer[];
  /** Whether every configuration keeps a quorum without the lost servers. */
  survives(confs: readonly ConfState[], lost: (server: SimServer) => boolean): boolean;
  moveTo(server: SimServer, delayMs: number): void;
  /** Returns the other machine of the same server, or null if there is none. */
  otherMachineOf(server: SimServer): SimServer | null;
  /** After a delay, starts a server that the cluster expects, with the configuration that the others provide. */
  joinAfter(server: SimServer, delayMs: number): void;
}

/**
 * Requests membership changes and leadership transfers from any server that believes it is the leader, even a
 * deposed one.
 */
export class MembershipFaults {
  readonly #cluster: VulnerableCluster;
  readonly #prng: Prng;
  /** The number of servers that have moved to another address. */
  moved = 0;

  constructor(cluster: VulnerableCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
  }

  /** Proposes a change of one to three steps. Returns a description, or null if it was not possible. */
  reconfigure(): string | null {
    const leader = this.#anyLeader();
    const node = leader?.open?.replica.node;
    if (leader === undefined || node === undefined) return null;
    const conf = node.confState();
    const { known, outside } = this.#candidates(conf);
    if (known.length === 0) return null;
    const steps = Array.from({ length: this.#pick(CHANGES_AT_ONCE) }, () => this.#step(known, outside));
    const next = applyConfChange(conf, steps);
    if (next === null || !this.#cluster.survives([next], ({ isIntact }) => !isIntact)) return null;
    const [last = 0, ...others] = new Set(next.voters.map(serverOf));
    // A sole voter cannot move, because another server must lead in the meantime. Removals by operators never
    // cause this.
    if (others.length === 0 && leader.open?.addressBook.entryOf(last)?.to !== undefined) return null;
    let result: number | string = 'not-leader';
    leader.run(() => {
      result = node.proposeConfChange({ steps, context: new Uint8Array(0) }, node.lastStampMs);
    });
    if (typeof result !== 'number') return null;
    const description = steps.map(({ type, member }) => `${type} ${serverOf(member)}`).join(', ');
    return `on ${leader.id}: ${description}`;
  }

  /** Transfers leadership to a random voter, whether or not it has caught up. */
  transfer(): string | null {
    const leader = this.#anyLeader();
    const node = leader?.open?.replica.node;
    if (leader === undefined || node === undefined) return null;
    const to = this.#pick(node.confState().voters);
    let taken = false;
    leader.run(() => (taken = node.transferLeadership(to)));
    return taken ? `from ${leader.id} to ${serverOf(to)}` : null;
  }

  /**
   * Requests a new address for a server. Once the cluster agrees, either the process restarts there with its
   * data, or it keeps running while a new incarnation starts beside it. The servers must find each other even
   * if others have moved in the meantime.
   */
  move(server: SimServer): string | null {
    const other = this.#cluster.otherMachineOf(server);
    if (server.isOutside || isOnTheMove(server, other)) return null;
    const place = server.nextEndpoints;
    const next = other !== null && this.#prng.chance(0.7) ? other : null;
    const leader = this.#ask({ kind: 'move', server: server.serverId, place }, () => {
      if (server.nextEndpoints.host !== place.host || isOnTheMove(server, other)) return;
      this.moved++;
      if (next === null) return this.#cluster.moveTo(server, this.#prng.below(OUTAGE_MS_MAX));
      next.expect(server);
      this.#cluster.joinAfter(next, this.#prng.below(ARRIVAL_MS_MAX));
    });
    return leader && `of ${server.id} to ${place.host}, requested on ${leader.id}`;
  }

  /** Adds a new server, possibly as a read replica, and starts it. */
  add(): string | null {
    const server = this.#cluster.servers.find(
      (each) => each.isOutside && this.#cluster.otherMachineOf(each)?.isOutside !== false,
    );
    if (server === undefined) return null;
    const { serverId: id, endpoints: place, isCopy: copy } = server;
    const leader = this.#ask({ kind: 'add', server: id, place, copy }, () => {
      this.#cluster.joinAfter(server, this.#prng.below(ARRIVAL_MS_MAX));
    });
    return leader && `of ${id}, ${copy ? 'a read replica, ' : ''}requested on ${leader.id}`;
  }

  /**
   * Repeats a request on a leader until the change is done or that server stops leading. Returns null if
   * there is no leader.
   */
  #ask(change: MemberChange, done: () => void): SimServer | null {
    const leader = this.#anyLeader();
    const replica = leader?.open?.replica;
    if (leader === undefined || replica === undefined) return null;
    const ask = (): void => {
      if (leader.open?.replica !== replica || !leader.leads) return;
      const deadlineMs = leader.process?.clock.monotonicMs() ?? 0;
      replica.engine.changeMembers(change, deadlineMs + ASK_MS_MAX, ({ state }) => {
        if (state === 'begun') leader.process?.after(ASK_EVERY_MS, ask);
        if (state === 'done') done();
      });
    };
    leader.run(ask);
    return leader;
  }

  /** Returns the members that may be changed, and the non-members that could join. */
  #candidates({ voters, learners }: ConfState): Record<'known' | 'outside', readonly MemberId[]> {
    // Exclude three kinds of servers: a rebuilt one asks to join only once, so it must not be removed; a read replica
    // must never get a vote; and a moving server must never get a second one.
    const spared = this.#cluster.servers.filter(
      (server) =>
        server.isRebuilt || server.isCopy || isOnTheMove(server, this.#cluster.otherMachineOf(server)),
    );
    const mayChange = (member: MemberId): boolean => !spared.some((server) => server.member === member);
    const known = [...voters, ...learners].filter(mayChange);
    // The cluster forgets a removed server's address, so a server can rejoin only at its configured address.
    const outside = this.#cluster.servers
      .filter(({ member, isIntact, isWhereFounded }) => isIntact && isWhereFounded && !known.includes(member))
      .map(({ member }) => member)
      .filter(mayChange);
    return { known, outside };
  }

  #step(known: readonly MemberId[], outside: readonly MemberId[]): ConfChangeStep {
    const any = this.#pick(known);
    const joining: MemberId = outside.length > 0 ? this.#pick(outside) : any;
    switch (this.#prng.below(5)) {
      case 0:
        return { type: 'add-learner', member: joining };
      case 1:
        return { type: 'add-learner', member: any };
      case 2:
        return { type: 'remove', member: any };
      default:
        return { type: 'add-voter', member: joining };
    }
  }

  #anyLeader(): SimServer | undefined {
    const leaders = this.#cluster.servers.filter(({ leads }) => leads);
    return leaders.length === 0 ? undefined : this.#pick(leaders);
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#prng.below(list.length)] as T;
  }
}

/** Whether both machines of a server are in use, or are about to be. */
const isOnTheMove = (server: SimServer, other: SimServer | null): boolean =>
  other !== null && (server.isExpected || other.isExpected || !(server.isOutside || other.isOutside));
