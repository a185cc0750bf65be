import type { Prng } from '../../base/prng.ts';
import { applyConfChange } from '../../raft/confchange/apply.ts';
import { type ConfChangeStep, type ConfState, type MemberId, serverOf } from '../../raft/types.ts';
import type { MemberChange } from '../../replica/members/changes.ts';
import type { SimServer } from './sim-server.ts';

const ASK_MS_MAX = 1_000;
const ASK_EVERY_MS = 20;
/** How long a server may be down that moves: others may move meanwhile. */
const OUTAGE_MS_MAX = 500;
/** How long it takes until somebody starts a server that was added. */
const ARRIVAL_MS_MAX = 500;
const CHANGES_AT_ONCE = [1, 1, 1, 2, 3] as const;

/** The servers, and what they can do without. */
export interface VulnerableCluster {
  readonly servers: readonly SimServer[];
  /** Whether every one of the configurations has a majority without the servers that are lost. */
  survives(confs: readonly ConfState[], lost: (server: SimServer) => boolean): boolean;
  moveTo(server: SimServer, delayMs: number): void;
  /** The other machine of its server; null: there is none. */
  otherMachineOf(server: SimServer): SimServer | null;
  /** Starts a server that the cluster expects, later, with what the others tell it. */
  joinAfter(server: SimServer, delayMs: number): void;
}

/** Changes of who is a member and who leads, asked of whoever believes to lead, a deposed leader too. */
export class MembershipFaults {
  readonly #cluster: VulnerableCluster;
  readonly #prng: Prng;
  /** How many servers have gone on at another place. */
  moved = 0;

  constructor(cluster: VulnerableCluster, prng: Prng) {
    this.#cluster = cluster;
    this.#prng = prng;
  }

  /** Proposes one to three steps in one change; what was done, or null if it could not be. */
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
    // The only one that votes cannot move, as another one must lead meanwhile. No removal that people ask for does that.
    if (others.length === 0 && leader.open?.addressBook.entryOf(last)?.to !== undefined) return null;
    let result: number | string = 'not-leader';
    leader.run(() => {
      result = node.proposeConfChange({ steps, context: new Uint8Array(0) }, node.lastStampMs);
    });
    if (typeof result !== 'number') return null;
    const told = steps.map(({ type, member }) => `${type} ${serverOf(member)}`).join(', ');
    return `at ${leader.id}: ${told}`;
  }

  /** Hands leadership to a random voter, ready for it or not. */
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
   * Asks for another place for a server. Once the cluster has agreed, its process ends, and goes on there with its data; or it runs on, and
   * the server begins its next life beside it. The others must find it, and it them, whoever has moved meanwhile.
   */
  move(server: SimServer): string | null {
    const other = this.#cluster.otherMachineOf(server);
    if (server.isOutside || isOnTheMove(server, other)) return null;
    const place = server.nextPlace;
    const next = other !== null && this.#prng.chance(0.7) ? other : null;
    const leader = this.#ask({ kind: 'move', server: server.serverId, place }, () => {
      if (server.nextPlace.host !== place.host || isOnTheMove(server, other)) return;
      this.moved++;
      if (next === null) return this.#cluster.moveTo(server, this.#prng.below(OUTAGE_MS_MAX));
      next.expect(server);
      this.#cluster.joinAfter(next, this.#prng.below(ARRIVAL_MS_MAX));
    });
    return leader && `of ${server.id} to ${place.host}, asked of ${leader.id}`;
  }

  /** Has the cluster expect a server that never was one of it, and starts it. Some only copy. */
  add(): string | null {
    const server = this.#cluster.servers.find(
      (each) => each.isOutside && this.#cluster.otherMachineOf(each)?.isOutside !== false,
    );
    if (server === undefined) return null;
    const { serverId: id, place, isCopy: copy } = server;
    const leader = this.#ask({ kind: 'add', server: id, place, copy }, () => {
      this.#cluster.joinAfter(server, this.#prng.below(ARRIVAL_MS_MAX));
    });
    return leader && `of ${id}, ${copy ? 'a copy, ' : ''}asked of ${leader.id}`;
  }

  /** Asks whoever believes to lead until the change is done, or he leads no more. Null: nobody does. */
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

  /** Members, and servers that are none and could be. */
  #candidates({ voters, learners }: ConfState): Record<'known' | 'outside', readonly MemberId[]> {
    // Who is being rebuilt asks to become a member once: it would not come to that if it were removed meanwhile.
    // And a copy gets no vote, whatever anybody asks for, nor does a server that moves get another one.
    const spared = this.#cluster.servers.filter(
      (server) =>
        server.isRebuilt || server.isCopy || isOnTheMove(server, this.#cluster.otherMachineOf(server)),
    );
    const mayChange = (member: MemberId): boolean => !spared.some((server) => server.member === member);
    const known = [...voters, ...learners].filter(mayChange);
    // Nobody remembers where a server is that was removed: it comes back where the configuration has it.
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

/** Whether both machines of a server are in use, or will be. */
const isOnTheMove = (server: SimServer, other: SimServer | null): boolean =>
  other !== null && (server.isExpected || other.isExpected || !(server.isOutside || other.isOutside));
