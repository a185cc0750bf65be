import { generationOf, NO_MEMBER, serverOf, type ConfState } from '../../raft/types.ts';
import type { VulnerableCluster } from './membership-faults.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimServer } from './sim-server.ts';
import type { Transcript } from './transcript.ts';

const RETRY_MS = 200;
/** How often it is looked whether a server that moves is still expected. */
const GIVE_UP_MS = 2_000;

/** The cluster that people look after. */
interface TendedCluster extends Pick<VulnerableCluster, 'servers' | 'survives' | 'otherMachineOf'> {
  /** Servers that are to stay down. */
  readonly held: ReadonlySet<number>;
  leader(): SimServer | null;
  /** Configurations that are or may come into use, without what only `gone` goes by. */
  confs(gone: SimServer): readonly ConfState[];
}

/** What people do so that each server of a simulated cluster has one life that counts: they start the next ones, and stop the earlier ones. */
export class ServerIncarnations {
  readonly #cluster: TendedCluster;
  readonly #scheduler: Scheduler;
  readonly #transcript: Transcript;
  /** New lives of servers that had lost their data. */
  rebuilds = 0;
  /** Servers that somebody has added. */
  added = 0;
  /** Processes that were ended where their server had been, after its next life had taken over elsewhere. */
  left = 0;

  constructor(cluster: TendedCluster, scheduler: Scheduler, transcript: Transcript) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#transcript = transcript;
  }

  /** Starts a server that was added, or moves here, as soon as another one can tell it of the cluster. */
  joinAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (!server.isOutside) return;
      const other = this.#cluster.servers.find(({ open }) => (open?.replica.status().clusterId ?? '') !== '');
      const life = this.#nextLifeOf(server);
      if (this.#cluster.held.has(server.id) || other?.open == null || life === null)
        return this.joinAfter(server, RETRY_MS);
      const moves = this.#cluster.otherMachineOf(server)?.isOutside === false;
      if (!moves) this.added++;
      this.#transcript.add(`server ${server.serverId} joins${moves ? ' once more' : ''}`);
      server.join(life.clusterId, life.generation, other.open.addressBook.servers);
      if (moves) this.#giveUpAfter(server, GIVE_UP_MS);
    });
  }

  /** Where a server was removed while it moved, nobody takes its next life in. */
  #giveUpAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (server.isOutside || !server.isRebuilt) return;
      const addressBook = this.#cluster.leader()?.open?.addressBook;
      if (addressBook?.entryOf(server.serverId) !== undefined || addressBook?.isReplicated !== true)
        return this.#giveUpAfter(server, delayMs);
      this.#transcript.add(`server ${server.serverId} is not expected any more`);
      server.leave();
    });
  }

  /**
   * The process at the old place of a server that has moved is ended, and never started again, as soon as the cluster can do without what it
   * holds.
   */
  leaveAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (server.isOutside) return;
      const isLost = (each: SimServer): boolean => each === server || !each.isIntact;
      if (this.#cluster.held.size > 0 || !this.#cluster.survives(this.#cluster.confs(server), isLost))
        return this.leaveAfter(server, RETRY_MS);
      this.#transcript.add(`server ${server.serverId} is stopped where it was`);
      server.leave();
      this.left++;
    });
  }

  /** Gives a server that lost its data a new life, later: as soon as another one can tell it of the cluster. */
  rebuildAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      // A rebuild that has not come to its end may be begun again.
      const isLost = server.refusal !== null || server.isWiped || server.isRebuilt;
      if (!isLost) return;
      const other = this.#cluster.otherMachineOf(server);
      const isFollowed =
        other?.isOutside === false && generationOf(other.member) > generationOf(server.member);
      // Its next life is on the way elsewhere.
      if (isFollowed) return server.leave();
      if (this.#cluster.held.has(server.id) || !this.rebuild(server)) this.rebuildAfter(server, RETRY_MS);
    });
  }

  /** Whether another server answered who knows the cluster. */
  rebuild(server: SimServer): boolean {
    const life = this.#nextLifeOf(server);
    if (life === null) return false;
    server.crash();
    this.rebuilds++;
    this.#transcript.add(`server ${server.id} begins life ${life.generation}`);
    server.rebuild(life.clusterId, life.generation);
    this.#expectAgain(server);
    return true;
  }

  /** If the server was removed before, somebody adds it: servers that have joined since then do not know where it is. */
  #expectAgain(server: SimServer): void {
    this.#scheduler.schedule(RETRY_MS, () => {
      if (!server.isRebuilt) return;
      const leader = this.#cluster.leader();
      const { addressBook, replica } = leader?.open ?? {};
      if (addressBook?.isReplicated === true && addressBook.entryOf(server.serverId) === undefined) {
        const { serverId, place, isCopy: copy } = server;
        const deadlineMs = (leader?.process?.clock.monotonicMs() ?? 0) + RETRY_MS;
        const change = { kind: 'add', server: serverId, place, copy } as const;
        leader?.run(() => replica?.engine.changeMembers(change, deadlineMs, () => undefined));
      }
      this.#expectAgain(server);
    });
  }

  /** As those say who know the cluster; null: nobody does. */
  #nextLifeOf(server: SimServer): { readonly clusterId: string; readonly generation: number } | null {
    const known = this.#cluster.servers
      .filter((other) => other !== server)
      .map(({ open }) => open?.replica.status())
      .filter((status) => status !== undefined && status.clusterId !== '');
    const clusterId = known[0]?.clusterId;
    if (clusterId === undefined) return null;
    // The log may not know yet what its other machine has begun.
    const other = this.#cluster.otherMachineOf(server)?.member ?? NO_MEMBER;
    const lives = [other, ...known.flatMap((status) => status?.members ?? [])].filter(
      (member) => serverOf(member) === server.serverId,
    );
    return { clusterId, generation: Math.max(0, ...lives.map(generationOf)) + 1 };
  }
}
