import { createPrng, type Prng } from '../../base/prng.ts';
import { isRaftMessage, type PeerMessage } from '../../replication/net/transport.ts';
import { ClusterInvariants } from '../invariants/raft-cluster.ts';
import { members } from '../../replication/raft/confchange/apply.ts';
import { jointVoteResult } from '../../replication/raft/quorum.ts';
import { generationOf, NO_MEMBER, type ConfState, type MemberId } from '../../replication/raft/types.ts';
import type { Position } from '../../storage/store/store.ts';
import { DataLoss } from './data-loss.ts';
import { guarded, SimFailure } from './failure.ts';
import { MembershipFaults } from './membership-faults.ts';
import { SimNetwork } from './network.ts';
import { ServerIncarnations } from './server-incarnations.ts';
import type { Scheduler } from './scheduler.ts';
import { SimServer, termOf, type ServerEvents } from './sim-server.ts';
import { describePeerMessage } from './describe-message.ts';
import type { Transcript } from './transcript.ts';
import { peerWireFormat } from './wire-format.ts';
import type { SimulatedCluster } from './simulated-cluster.ts';
import type { FaultKind, WorldOptions } from './world-options.ts';

/** The state hash after an entry, as computed by the first server that applied it. */
interface KnownState {
  readonly term: number;
  readonly hash: string;
  readonly serverId: number;
}

const RESTART_MS_MAX = 300;
/** The maximum delay before a server that reports damage is rebuilt. */
const REBUILD_MS_MAX = 2_000;
/** The range of delays before the process at a moved server's old address is stopped. */
const RETIRE_MS_MIN = 500;
const RETIRE_MS_MAX = 3_000;

/** The servers and network of one Raft simulation. All invariants are checked after every event. */
export class SimCluster implements ServerEvents, SimulatedCluster<SimServer> {
  readonly network: SimNetwork;
  readonly servers: readonly SimServer[];
  readonly world: WorldOptions;
  readonly #incarnations: ServerIncarnations;
  #membership: MembershipFaults | null = null;
  #dataLoss: DataLoss | null = null;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #transcript: Transcript;
  #invariants = new ClusterInvariants();
  /** The members whose history is not the one that the invariants follow. */
  readonly #ignored = new Set<MemberId>();
  readonly #states = new Map<number, KnownState>();
  /** The highest index checked as applied, by server ID. */
  readonly #appliedIndex = new Map<number, number>();
  /** Configurations seen in use. Each is kept until its server's log at that time is fully committed. */
  #newConfs: { readonly conf: ConfState; readonly upTo: number }[] = [];
  readonly #confs = new Map<number, ConfState>();
  /** The servers that must stay down. */
  readonly held = new Set<number>();
  /** The number of unrequested process exits, such as from failed disks and crash points. */
  deaths = 0;
  /** Called after every event in a server's process, and when the process exits. */
  onChange: (server: SimServer) => void = () => undefined;

  constructor(world: WorldOptions, scheduler: Scheduler, prng: Prng, transcript: Transcript) {
    this.world = world;
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#transcript = transcript;
    const fork = (): Prng => createPrng(prng.uint32());
    this.#incarnations = new ServerIncarnations(this, scheduler, transcript);
    this.network = new SimNetwork(scheduler, fork(), peerWireFormat(), world.network);
    this.network.onDelivery = (_from, _to, message, checksum) =>
      transcript.addLater(checksum, () => describePeerMessage(_from, _to, message));
    const { network } = this;
    const idsBelow = (count: number): number[] => Array.from({ length: count }, (_, id) => id);
    const serverIds = idsBelow(world.servers);
    const all = idsBelow(world.servers + world.newcomers);
    const machineOf = (serverId: number, machine = serverId): SimServer =>
      new SimServer({ serverId, machine, serverIds, world, scheduler, network, prng: fork(), events: this });
    const first = all.map((serverId) => machineOf(serverId));
    const second = world.hasSecondMachines ? all.map((id) => machineOf(id, all.length + id)) : [];
    this.servers = [...first, ...second];
  }

  get machines(): readonly SimServer[] {
    return this.servers;
  }

  get counts(): Record<string, number> {
    const { rebuilds, added, left } = this.#incarnations;
    const moved = this.#membership?.moved ?? 0;
    return {
      ...{ deaths: this.deaths, rebuilds },
      ...{ 'servers moved': moved, 'servers moved away': left, 'servers added': added },
    };
  }

  /** Injects a membership change, a leadership change, or data loss. */
  special(kind: FaultKind, server: SimServer, prng: Prng): string | null {
    const membership = (this.#membership ??= new MembershipFaults(this, prng));
    const dataLoss = (this.#dataLoss ??= new DataLoss(this, prng, this.world));
    switch (kind) {
      case 'hand-over': {
        const leader = this.leader();
        leader?.run(() => leader.open?.replica.handOver());
        return leader === null ? null : `by ${leader.id}`;
      }
      case 'transfer':
        return membership.transfer();
      case 'reconfigure':
        return membership.reconfigure();
      case 'move':
        return membership.move(server);
      case 'add':
        return membership.add();
      case 'damage':
        return dataLoss.damage(server);
      case 'wipe':
        return dataLoss.wipe(server);
      default:
        return null;
    }
  }

  server(id: number): SimServer {
    const server = this.servers[id];
    if (server === undefined) throw new SimFailure(`there is no server ${id}`);
    return server;
  }

  /** Returns the other machine of the same server, or null if there is none. */
  otherMachineOf(server: SimServer): SimServer | null {
    return this.servers.find((each) => each !== server && each.serverId === server.serverId) ?? null;
  }

  /** The running leader of the highest term. */
  leader(): SimServer | null {
    const leaders = this.servers.filter(({ leads }) => leads);
    leaders.sort((a, b) => termOf(b) - termOf(a));
    return leaders[0] ?? null;
  }

  /** Stops the server's process and restarts it with its data at its next address. */
  moveTo(server: SimServer, delayMs: number): void {
    // Defer the crash, because the calling process may be the one that moves.
    this.#scheduler.schedule(0, () => {
      server.crash();
      server.move();
      this.#transcript.add(`server ${server.id} moves to ${server.endpoints.host}`);
      this.startAfter(server, delayMs);
    });
  }

  /** Starts the server later, unless it is held down then. */
  startAfter(server: SimServer, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => {
      if (!this.held.has(server.id)) server.start();
    });
  }

  /** Starts an added or moving server as soon as another server can provide the cluster's configuration. */
  joinAfter(server: SimServer, delayMs: number): void {
    this.#incarnations.joinAfter(server, delayMs);
  }

  /** After a delay, rebuilds a server that lost its data, as soon as another server can provide the cluster ID. */
  rebuildAfter(server: SimServer, delayMs: number): void {
    this.#incarnations.rebuildAfter(server, delayMs);
  }

  /** Rebuilds the server now. Returns false if no other server knows the cluster. */
  rebuild(server: SimServer): boolean {
    return this.#incarnations.rebuild(server);
  }

  /** Records that the server's disk was replaced by an old copy. */
  rolledBack({ member }: SimServer): void {
    this.#invariants.rolledBack(member);
  }

  /** Exempts a server from the invariants until it is rebuilt, because it has another history. */
  ignore(server: SimServer): void {
    this.#ignored.add(server.member);
    this.#invariants.rolledBack(server.member);
  }

  /** Records that a quorum was replaced by old copies, and follows their history from now on. No server may be running. */
  fork(leftBehind: readonly SimServer[]): void {
    this.#invariants = new ClusterInvariants();
    this.#states.clear();
    for (const server of leftBehind) this.ignore(server);
  }

  /** Draws servers at random until they form a quorum in every configuration that may be in force. */
  core(prng: Prng): SimServer[] {
    const { servers } = this;
    const drawn = servers.map((server) => ({ server, at: prng.float() + (server.isIntact ? 0 : 1) }));
    drawn.sort((a, b) => a.at - b.at);
    const confs = this.confs();
    const core = new Set<SimServer>();
    for (const { server } of drawn) {
      core.add(server);
      if (this.survives(confs, (each) => !core.has(each))) break;
    }
    return [...core];
  }

  /**
   * Returns all configurations that any server uses or may still receive in a message. Configurations that only `gone`
   * uses are excluded: it is about to be stopped permanently, and may have missed its own removal.
   */
  confs(gone: SimServer | null = null): ConfState[] {
    this.#newConfs = this.#newConfs.filter(({ upTo }) => upTo > this.commitIndex);
    const known = this.servers.filter((server) => !server.isWiped && server !== gone);
    return [...known.flatMap(({ confs }) => confs), ...this.#newConfs.map(({ conf }) => conf)];
  }

  /**
   * Whether every configuration has a quorum of voters with intact data, excluding the `lost` servers. A
   * former incarnation has no data. A lost rebuilt learner counts as a voter, because the leader may promote
   * it before the loss is noticed.
   */
  survives(confs: readonly ConfState[], lost: (server: SimServer) => boolean): boolean {
    const machineOf = (member: MemberId): SimServer | undefined =>
      this.servers.find((server) => server.member === member);
    const isCurrent = (member: MemberId): boolean => machineOf(member) !== undefined;
    const holds = (member: MemberId): boolean => {
      const machine = machineOf(member);
      return machine !== undefined && !lost(machine);
    };
    return confs.every((conf) => {
      const maybeVoters = [...conf.learners, ...conf.learnersNext].filter(
        (member) => generationOf(member) > 0 && isCurrent(member) && !holds(member),
      );
      return jointVoteResult({ ...conf, voters: [...conf.voters, ...maybeVoters] }, holds) === 'won';
    });
  }

  /** Whether every server is running with its data, and all members have the same state. */
  isWhole(): boolean {
    const leader = this.leader()?.open?.replica.node;
    if (leader === undefined || leader.confState().votersOutgoing.length > 0) return false;
    const isMember = members(leader.confState());
    const inside = this.servers.filter(({ isOutside }) => !isOutside);
    return (
      inside.every(({ isUp, isWiped, isRebuilt }) => isUp && !isWiped && !isRebuilt) &&
      this.isConverged(this.servers.filter(({ member }) => isMember.has(member)))
    );
  }

  /** Whether these servers have all committed and applied up to the same index. */
  isConverged(servers: readonly SimServer[]): boolean {
    const positions = servers.map(({ open }) => open?.store.position.index ?? -1);
    const commits = servers.map(({ open }) => open?.replica.node.commitIndex ?? -2);
    return new Set([...positions, ...commits]).size === 1;
  }

  /** Runs the expensive checks, which read whole logs and states. */
  checkWhole(): void {
    for (const { open, id } of this.servers) {
      if (open === null) continue;
      guarded(() => this.#invariants.checkWhole(open.replica.node));
      this.#checkState(id, open.store.position, open.machine.stateHash());
    }
    // A server whose disk is full drops its history by itself.
    if (this.world.diskBytes === undefined) this.#checkHistories();
  }

  /** Checks that servers at the same index retain the same range of past versions. */
  #checkHistories(): void {
    const oldest = new Map<number, number>();
    for (const { open, id } of this.servers) {
      if (open === null) continue;
      const { index } = open.store.position;
      const { oldestVersion } = open.machine;
      const other = oldest.get(index) ?? oldestVersion;
      if (other !== oldestVersion)
        this.fail(`server ${id} retains versions from ${oldestVersion} on, but another from ${other} on`);
      oldest.set(index, other);
    }
  }

  /** The latest index that any server has committed. */
  get commitIndex(): number {
    return this.#invariants.commitIndex;
  }

  // The ServerEvents interface.

  started(server: SimServer): void {
    const { open } = server;
    if (open === null || this.#ignored.has(server.member)) return;
    const { node } = open.replica;
    const { term, votedFor, lastIndex } = server.promised;
    this.log(server, `started at t${node.term} log ${node.firstIndex}..${node.lastIndex}`);
    const forgot =
      node.term < term ||
      (node.term === term && votedFor !== NO_MEMBER && node.votedFor !== votedFor) ||
      node.lastIndex < lastIndex;
    if (forgot) {
      this.fail(
        `server ${server.id} lost durable state: term ${term} vote ${votedFor} last ${lastIndex}, ` +
          `found term ${node.term} vote ${node.votedFor} last ${node.lastIndex}`,
      );
    }
    this.#appliedIndex.set(server.id, node.appliedIndex);
    guarded(() => this.#invariants.restarted(node, server.isWiped));
    this.#checkState(server.id, open.store.position, open.machine.stateHash());
  }

  observe(server: SimServer): void {
    const { open } = server;
    if (open === null || this.#ignored.has(server.member)) return;
    const { node } = open.replica;
    guarded(() => {
      this.#invariants.observe(node);
      this.#followApplied(server.id, open);
    });
    this.onChange(server);
    if (server.isRebuilt) this.#noteRebuilt(server);
    const conf = node.confState();
    if (this.#confs.get(server.id) === conf) return;
    this.#confs.set(server.id, conf);
    this.#newConfs.push({ conf, upTo: node.lastIndex });
  }

  ended(server: SimServer, reason: string, ownAccord: boolean): void {
    this.log(server, `exited: ${reason}`);
    this.onChange(server);
    if (!ownAccord) return;
    this.deaths++;
    if (server.refusal !== null) return this.rebuildAfter(server, this.#prng.below(REBUILD_MS_MAX));
    this.startAfter(server, this.#prng.below(RESTART_MS_MAX));
  }

  sent(server: SimServer, message: PeerMessage): void {
    if (!isRaftMessage(message) || this.#ignored.has(server.member)) return;
    guarded(() => this.#invariants.sent(message, server.durable));
  }

  advanced(server: SimServer, position: Position): void {
    const { open } = server;
    if (open !== null && !this.#ignored.has(server.member))
      this.#checkState(server.id, position, open.machine.stateHash());
  }

  /**
   * Marks a rebuild as complete once the server knows that it is a voter or read replica. A moving server has
   * then taken over.
   */
  #noteRebuilt(server: SimServer): void {
    const node = server.open?.replica.node;
    if (node === undefined || node.commitIndex < node.firstIndex - 1) return;
    const { voters, learners } = node.confStateAt(node.commitIndex);
    if (!(server.isCopy ? learners : voters).includes(node.id)) return;
    server.isRebuilt = false;
    const other = this.otherMachineOf(server);
    if (other?.isOutside === false)
      this.#incarnations.leaveAfter(other, RETIRE_MS_MIN + this.#prng.below(RETIRE_MS_MAX - RETIRE_MS_MIN));
  }

  log(server: SimServer, text: string): void {
    this.#transcript.add(`server ${server.id}: ${text}`);
  }

  fail(message: string, cause?: unknown): never {
    throw new SimFailure(message, { cause });
  }

  #followApplied(serverId: number, { replica: { node } }: NonNullable<SimServer['open']>): void {
    let applied = this.#appliedIndex.get(serverId) ?? 0;
    if (node.firstIndex > applied + 1) {
      applied = node.firstIndex - 1;
      this.#invariants.installed(node.id, applied);
    }
    if (node.appliedIndex > applied) {
      for (const entry of node.entries(applied + 1, node.appliedIndex + 1)) {
        this.#invariants.applied(node.id, entry);
      }
      applied = node.appliedIndex;
    }
    this.#appliedIndex.set(serverId, applied);
  }

  /** Checks that all servers have the same state at the same index. */
  #checkState(serverId: number, { index, term }: Position, hash: string): void {
    const known = this.#states.get(index);
    if (known === undefined) {
      this.#states.set(index, { term, hash, serverId });
    } else if (known.hash !== hash || known.term !== term) {
      this.fail(
        `the state of server ${serverId} at ${index}/${term} (${hash}) differs from that of server ${known.serverId} ` +
          `at ${index}/${known.term} (${known.hash})`,
      );
    }
  }
}
