import { generationOf, NO_MEMBER, serverOf, type ConfState } from '../../replication/raft/types.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import type { VulnerableCluster } from './membership-faults.ts';
import type { Scheduler } from './scheduler.ts';
import type { SimServer } from './sim-server.ts';
import type { Transcript } from './transcript.ts';

const RETRY_MS = 200;
/** How often to check whether the cluster still expects a moving server. */
const SUPERVISE_EVERY_MS = 2_000;

/** The cluster that the simulated operator manages. */
interface TendedCluster extends Pick<VulnerableCluster, 'servers' | 'survives' | 'otherMachineOf'> {
  /** The servers that must stay down. */
  readonly held: ReadonlySet<number>;
  leader(): SimServer | null;
  /** Returns the configurations that are or may come into use, except those that only `gone` uses. */
  confs(gone: SimServer): readonly ConfState[];
}

/**
 * Acts as the operator who keeps one current incarnation of each server: starts new incarnations and stops old ones.
 */
export class ServerIncarnations {
  readonly #cluster: TendedCluster;
  readonly #scheduler: Scheduler;
  readonly #transcript: Transcript;
  /** The number of rebuilds after data loss. */
  rebuilds = 0;
  /** The number of servers added. */
  added = 0;
  /** The number of old processes stopped after a new incarnation took over at another address. */
  left = 0;

  constructor(cluster: TendedCluster, scheduler: Scheduler, transcript: Transcript) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#transcript = transcript;
  }

  /** Starts an added or moving server as soon as another server can provide the cluster's configuration. */
  joinAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (!server.isOutside) return;
      const other = this.#cluster.servers.find(({ open }) => (open?.replica.status().clusterId ?? '') !== '');
      const incarnation = this.#nextIncarnationOf(server);
      if (this.#cluster.held.has(server.id) || other?.open == null || incarnation === null)
        return this.joinAfter(server, RETRY_MS);
      const moves = this.#cluster.otherMachineOf(server)?.isOutside === false;
      if (!moves) this.added++;
      this.#transcript.add(`server ${server.serverId} joins${moves ? ' at its new address' : ''}`);
      server.join(incarnation.clusterId, incarnation.generation, other.open.addressBook.servers);
      if (moves) this.#superviseMove(server);
    });
  }

  /**
   * Watches a moving server's new incarnation until it has joined. If the server has been removed, the incarnation can never
   * join, and is stopped. If an interrupted request has redirected the move, the move is requested again: the incarnation
   * has no state yet, so the servers cannot find each other once all those that it knows have moved too.
   */
  #superviseMove(server: SimServer): void {
    this.#scheduler.schedule(SUPERVISE_EVERY_MS, () => {
      if (server.isOutside || !server.isRebuilt) return;
      const { serverId, endpoints: place } = server;
      const addressBook = this.#cluster.leader()?.open?.addressBook;
      const entry = addressBook?.entryOf(serverId);
      if (entry === undefined && addressBook?.isReplicated === true) {
        this.#transcript.add(`server ${serverId} is no longer expected`);
        return server.leave();
      }
      if (entry?.to !== undefined && ![entry.at, entry.to].some((known) => known?.host === place.host)) {
        this.#transcript.add(`the move of server ${serverId} to ${place.host} is requested again`);
        this.#request({ kind: 'move', server: serverId, place });
      }
      this.#superviseMove(server);
    });
  }

  /** Permanently stops the process at a moved server's old address, as soon as the cluster can do without its data. */
  leaveAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (server.isOutside) return;
      const isLost = (each: SimServer): boolean => each === server || !each.isIntact;
      if (this.#cluster.held.size > 0 || !this.#cluster.survives(this.#cluster.confs(server), isLost))
        return this.leaveAfter(server, RETRY_MS);
      this.#transcript.add(`server ${server.serverId} is stopped at its old address`);
      server.leave();
      this.left++;
    });
  }

  /** After a delay, rebuilds a server that lost its data, as soon as another server can provide the cluster ID. */
  rebuildAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      // An unfinished rebuild may be restarted.
      const isLost = server.refusal !== null || server.isWiped || server.isRebuilt;
      if (!isLost) return;
      const other = this.#cluster.otherMachineOf(server);
      const isFollowed =
        other?.isOutside === false && generationOf(other.member) > generationOf(server.member);
      // A newer incarnation is already starting on the other machine.
      if (isFollowed) return server.leave();
      if (this.#cluster.held.has(server.id) || !this.rebuild(server)) this.rebuildAfter(server, RETRY_MS);
    });
  }

  /** Rebuilds the server now. Returns false if no other server knows the cluster. */
  rebuild(server: SimServer): boolean {
    const incarnation = this.#nextIncarnationOf(server);
    if (incarnation === null) return false;
    server.crash();
    this.rebuilds++;
    this.#transcript.add(`server ${server.id} starts incarnation ${incarnation.generation}`);
    server.rebuild(incarnation.clusterId, incarnation.generation);
    this.#expectAgain(server);
    return true;
  }

  /** Adds the server again if it was removed, because servers that joined since then do not know its address. */
  #expectAgain(server: SimServer): void {
    this.#scheduler.schedule(RETRY_MS, () => {
      if (!server.isRebuilt) return;
      const addressBook = this.#cluster.leader()?.open?.addressBook;
      if (addressBook?.isReplicated === true && addressBook.entryOf(server.serverId) === undefined) {
        const { serverId, endpoints: place, isCopy: copy } = server;
        this.#request({ kind: 'add', server: serverId, place, copy });
      }
      this.#expectAgain(server);
    });
  }

  /** Sends one request to the leader. The caller checks later whether it has taken effect. */
  #request(change: MemberChange): void {
    const leader = this.#cluster.leader();
    const deadlineMs = (leader?.process?.clock.monotonicMs() ?? 0) + RETRY_MS;
    leader?.run(() => leader.open?.replica.engine.changeMembers(change, deadlineMs, () => undefined));
  }

  /**
   * Returns the cluster ID and the server's next generation according to the other servers, or null if none
   * knows the cluster.
   */
  #nextIncarnationOf(server: SimServer): { readonly clusterId: string; readonly generation: number } | null {
    const known = this.#cluster.servers
      .filter((other) => other !== server)
      .map(({ open }) => open?.replica.status())
      .filter((status) => status !== undefined && status.clusterId !== '');
    const clusterId = known[0]?.clusterId;
    if (clusterId === undefined) return null;
    // The log may not yet include the incarnation on the server's other machine.
    const other = this.#cluster.otherMachineOf(server)?.member ?? NO_MEMBER;
    const incarnations = [other, ...known.flatMap((status) => status?.members ?? [])].filter(
      (member) => serverOf(member) === server.serverId,
    );
    return { clusterId, generation: Math.max(0, ...incarnations.map(generationOf)) + 1 };
  }
}
