/**
 * A container that runs `redis-server`. It acts on the real decisions as the files in `operations/redis-server/replicas/` do, which
 * need sockets and volumes. Its methods have the names of theirs.
 */
import type { Prng } from '#dist/base/prng.js';
import * as decisions from '#dist/operations/redis-server/replicas/decisions.js';
import type { OwnStanding, Stage, Standing } from '#dist/operations/redis-server/replicas/decisions.js';
import { membershipOf } from '#dist/server/members/membership-check.js';
import { EMPTY_LOG, RaftNode, type Entry, type ServerEntry } from './abstract-raft.ts';
import { enlist, Leadership, type Terms } from './membership.ts';

/** What a planted bug can replace. */
export interface Rules extends Pick<typeof decisions, 'stepFor' | 'yieldsTo' | 'recoversAlone'> {
  readonly claimDelayMs: number;
  readonly honorsReplicasMin: boolean;
  readonly archives: boolean;
  readonly relaysAddresses: boolean;
}

export const RULES: Rules = {
  ...decisions,
  claimDelayMs: decisions.claimDelayMs(0),
  ...{ honorsReplicasMin: true, archives: true, relaysAddresses: true },
};

/** The name of the first server, which all others have as their `replicaof`. */
export const PRIMARY = 'redis-0';
const UNHEARD_MS_MAX = 30_000;
const HANDING_OVER_MS = 3_000;

type ServerAt = readonly [id: number, address: string];

interface Invitation extends Pick<Standing, 'clusterId' | 'replaces'> {
  readonly addresses: readonly ServerAt[];
}

export interface Volume {
  stage: Stage;
  node: RaftNode;
  replaces: readonly string[];
  foundedMs: number | null;
  met: number | null;
  invitation: Invitation | null;
  /** Those of the members, until it has joined. */
  addresses: readonly ServerAt[];
}

export interface Surroundings {
  readonly nowMs: number;
  readonly prng: Prng;
  readonly rules: Rules;
  readonly replicasMin: number;
  /** The server that responds to `from` at an address. */
  reach(from: Container, address: string): Container | undefined;
  newClusterId(): string;
  note(container: Container, event: string): void;
  onFounded(container: Container): void;
  onRecovered(container: Container, former: RaftNode): void;
  onDiscarded(container: Container, node: RaftNode, isArchived: boolean): void;
}

/** What a server forgets when it starts again. */
class Run {
  readonly opensMs: number;
  delayEndsMs = 0;
  contactMs = 0;
  leaderHeardMs: number;
  claimedMs: number | null = null;
  isConfirmed = false;
  learned: readonly ServerAt[];
  /** The addresses from handshakes. */
  readonly heard = new Map<number, string>();
  readonly claimants = new Map<string, Invitation>();
  leadership: Leadership | null = null;

  constructor(opensMs: number, learned: readonly ServerAt[]) {
    this.opensMs = this.leaderHeardMs = opensMs;
    this.learned = learned;
  }
}

export class Container {
  readonly name: string;
  ip = '';
  volume: Volume | null = null;
  /** Null while it is stopped. */
  run: Run | null = null;
  /** The connected servers of its cluster. */
  peers: Container[] = [];
  readonly #world: Surroundings;
  readonly #announcesName: boolean;
  readonly #isCopy: boolean;
  #stopsByMs: number | null = null;

  constructor(world: Surroundings, name: string, flags: { announcesName: boolean; isCopy: boolean }) {
    this.#world = world;
    this.name = name;
    this.#announcesName = flags.announcesName;
    this.#isCopy = flags.isCopy;
  }

  get isOpen(): boolean {
    return this.run !== null && this.run.opensMs <= this.#world.nowMs;
  }

  get node(): RaftNode {
    return this.#stored.node;
  }

  get #stored(): Volume {
    return this.volume as Volume;
  }

  get #current(): Run {
    return this.run as Run;
  }

  get #terms(): Terms {
    const isJoining = this.#stored.stage !== 'member';
    return {
      at: this.#announcesName ? this.name : this.ip,
      copy: this.#isCopy || this.#stopsByMs !== null || isJoining || this.#returnsVote,
      directory: this.#stored,
    };
  }

  get #returnsVote(): boolean {
    const { met, node } = this.#stored;
    const { voters, members } = node.log.state;
    const isAlone = voters.length === 1 && voters[0] === node.id && members.length === 2;
    return isAlone && this.#current.isConfirmed && node.peers.some(({ id }) => id === met);
  }

  get #standing(): Standing {
    const { stage, node, replaces, foundedMs } = this.#stored;
    const { formerClusterIds, hasKeys } = node.committed.state;
    return {
      ...{ stage, serverId: node.id, clusterId: node.clusterId, isUnused: !hasKeys },
      replaces: [...replaces, ...formerClusterIds],
      ageMs: foundedMs === null ? null : this.#world.nowMs - foundedMs,
    };
  }

  #standingTowards(metServer: number | null): OwnStanding {
    const { leader, log } = this.node;
    return { ...this.#standing, metServer, members: log.state.members, hasLeader: leader !== null };
  }

  /** Those that it reports to others. */
  get #addresses(): ServerAt[] {
    const { stage, node } = this.#stored;
    const recorded = [...node.committed.state.servers].map(([id, { at, to = '' }]): ServerAt => [
      id,
      at ?? to,
    ]);
    const others = [...recorded, ...this.#current.heard].filter(([id]) => id !== node.id);
    return stage === 'member' ? [[node.id, this.#terms.at], ...others] : others;
  }

  get #invitation(): Invitation {
    const { clusterId, replaces } = this.#standing;
    return { clusterId, replaces, addresses: this.#addresses };
  }

  /** Whether its peer protocol tries an address at which the other server is now. */
  dials(other: Container): boolean {
    const { id } = other.node;
    const { heard, learned } = this.#current;
    const isThere = (address: string | null | undefined): boolean =>
      address === other.ip || address === other.name;
    const entry = this.node.committed.state.servers.get(id);
    return (
      isThere(heard.get(id)) ||
      isThere(entry?.at ?? entry?.to) ||
      learned.some(([each, at]) => each === id && isThere(at))
    );
  }

  /** Whether its handshake accepts the other server. Two that have had the same address can have been given the same id. */
  admits(other: Container): boolean {
    const { id, clusterId } = other.node;
    const { directory = other.volume } = this.node.committed.state.servers.get(id) ?? {};
    return clusterId === this.node.clusterId && id !== this.node.id && directory === other.volume;
  }

  connect(other: Container): void {
    this.peers.push(other);
    this.node.peers.push(other.node);
    this.#current.heard.set(other.node.id, other.#terms.at);
  }

  start(ip: string, hasRedisFiles = false): void {
    const world = this.#world;
    const isFounding = this.volume === null && this.name === PRIMARY;
    this.ip = ip;
    this.volume ??= {
      ...{ stage: isFounding ? 'alone' : 'waiting', foundedMs: null, met: null, invitation: null },
      ...{
        node: RaftNode.found(world.newClusterId(), 0, EMPTY_LOG, { hasKeys: hasRedisFiles }),
        replaces: [],
        addresses: [],
      },
    };
    this.#restart();
    const { opensMs } = this.#current;
    if (isFounding) this.volume.foundedMs = opensMs;
    const { stage, isUnused, ageMs } = this.#standing;
    if (stage === 'alone' && isUnused && (ageMs ?? 0) < decisions.CLAIMABLE_MS)
      this.#current.delayEndsMs = opensMs + world.rules.claimDelayMs;
    if (isFounding) world.onFounded(this);
  }

  kill(): void {
    this.#disconnect();
    this.run = this.#stopsByMs = null;
  }

  /** SIGTERM. */
  stop(): void {
    if (this.isOpen) this.#stopsByMs ??= this.#world.nowMs + HANDING_OVER_MS;
    else this.kill();
  }

  /** Returns the entry of a client's write, or null if the server delays or refuses it. */
  write(): Entry | null {
    const { nowMs, rules, replicasMin } = this.#world;
    const { stage, node } = this.#stored;
    const { leader, log } = node;
    if ((stage !== 'alone' && stage !== 'member') || nowMs < this.#current.delayEndsMs) return null;
    const replicas =
      log.state.voters.length === 1
        ? 0
        : node.peers.filter(({ id }) => log.state.members.includes(id)).length;
    if (rules.honorsReplicasMin && replicas < replicasMin) return null;
    return leader?.isLeader === true && (node.isLeader || node.peers.includes(leader))
      ? leader.append({ hasKeys: true })
      : null;
  }

  step(): void {
    const { nowMs, prng, replicasMin } = this.#world;
    const { node, stage } = this.#stored;
    const run = this.#current;
    if (this.#stopsByMs !== null && (nowMs >= this.#stopsByMs || !this.#handsOverVote())) return this.kill();
    node.step(prng);
    if (node.leader !== null) run.leaderHeardMs = nowMs;
    run.leadership = node.isLeader && stage === 'member' ? (run.leadership ?? new Leadership(node)) : null;
    run.leadership?.step(
      nowMs,
      new Map([this, ...this.peers].map((each) => [each.node.id, each.#terms])),
      replicasMin,
    );
    if (stage === 'joining') this.#completeJoin();
    if (nowMs < run.contactMs || this.run !== run) return;
    run.contactMs = nowMs + decisions.CONTACT_EVERY_MS;
    if (stage === 'waiting') return this.#seek();
    if (stage === 'member' && node.leader === null) this.#checkMembership();
    if (stage !== 'alone')
      for (const target of this.#targets()) if (this.run === run) this.#attempt(...target);
  }

  #disconnect(): void {
    for (const peer of this.peers.splice(0)) {
      peer.peers = peer.peers.filter((each) => each !== this);
      peer.node.peers = peer.peers.map(({ node }) => node);
    }
    this.node.stop();
  }

  #restart(): void {
    const { nowMs, prng } = this.#world;
    this.#disconnect();
    this.run = new Run(nowMs + 100 + prng.below(400), this.#stored.addresses);
  }

  #handsOverVote(): boolean {
    const { voters, servers } = this.node.log.state;
    const hasSpare = this.node.peers.some(
      ({ id }) => servers.get(id)?.copy === false && !voters.includes(id),
    );
    return voters.length > 1 && voters.includes(this.node.id) && hasSpare;
  }

  #startOver(keeps: boolean, reason: string, fields: Partial<Volume>): void {
    const world = this.#world;
    const { node } = this;
    world.note(this, `starts over, because ${reason}`);
    this.#disconnect();
    const placeholder = RaftNode.found(world.newClusterId(), 0, EMPTY_LOG, {});
    Object.assign(this.#stored, { ...fields, stage: 'waiting', node: placeholder, addresses: [] });
    world.onDiscarded(this, node, keeps && node.committed.state.hasKeys && world.rules.archives);
    this.#restart();
  }

  #seek(): void {
    const world = this.#world;
    const volume = this.#stored;
    const primary = this.name === PRIMARY ? undefined : world.reach(this, PRIMARY);
    const isInvited =
      primary !== undefined &&
      primary.#current.delayEndsMs <= world.nowMs &&
      world.rules.stepFor(this.#standingTowards(null), primary.#standing) === 'join';
    if (isInvited && primary.#recoversForNewcomer()) return primary.#recover();
    if (isInvited) [primary.#stored.stage, volume.met] = ['member', primary.node.id];
    const invitation = isInvited ? primary.#invitation : volume.invitation;
    if (invitation === null) return;
    const leader = invitation.addresses
      .map(([, address]) => world.reach(this, address)?.node.leader)
      .find((node) => node?.isLeader === true && node.clusterId === invitation.clusterId);
    const id = leader == null ? null : enlist(leader, this.#terms);
    if (leader == null || id === null) return;
    world.note(this, `joins ${leader.clusterId} as server ${id}`);
    Object.assign(volume, {
      ...{
        stage: 'joining',
        node: new RaftNode(leader.clusterId, id, EMPTY_LOG),
        invitation,
        foundedMs: null,
      },
      addresses: [...leader.committed.state.servers].flatMap(([each, { at }]): ServerAt[] =>
        at === null ? [] : [[each, at]],
      ),
      replaces: [...volume.replaces, ...invitation.replaces].filter((each) => each !== leader.clusterId),
    } satisfies Partial<Volume>);
    this.#restart();
  }

  #completeJoin(): void {
    const { nowMs } = this.#world;
    const { id, committed } = this.node;
    if (committed.state.servers.get(id)?.at != null)
      Object.assign(this.#stored, { stage: 'member', invitation: null, addresses: [] });
    else if (nowMs - this.#current.leaderHeardMs > UNHEARD_MS_MAX)
      this.#startOver(true, 'no leader has admitted it', {});
  }

  #checkMembership(): void {
    const statusOf = ({ id, clusterId, leader, log, committed }: RaftNode) => ({
      ...{ id, clusterId, leaderId: leader?.id ?? null, lastApplied: committed.index },
      ...{ voters: log.state.voters, learners: log.state.members, members: log.state.members },
    });
    const others = [...this.#addresses, ...this.#current.learned]
      .flatMap(([, at]) => this.#world.reach(this, at)?.node ?? [])
      .filter(({ clusterId }) => clusterId === this.node.clusterId);
    if (membershipOf(statusOf(this.node), false, others.map(statusOf)).kind === 'removed')
      this.#startOver(false, 'it was removed', { invitation: this.#invitation });
  }

  #targets(): (readonly [address: string, serverId: number | null])[] {
    const { met, node } = this.#stored;
    const isMissing = (id: number | null): boolean =>
      node.leader === null || !node.peers.some((peer) => peer.id === id);
    const named = [...node.committed.state.servers].flatMap(([id, { at }]) =>
      id !== node.id && at?.startsWith('redis-') === true ? [[at, id] as const] : [],
    );
    if (this.name === PRIMARY) return named.filter(([, id]) => isMissing(id));
    const serverId = named.find(([at]) => at === PRIMARY)?.[1] ?? met;
    const others = named.filter(([at, id]) => at !== PRIMARY && isMissing(id));
    return !this.#current.isConfirmed || (serverId !== node.id && isMissing(serverId))
      ? [[PRIMARY, serverId], ...others]
      : others;
  }

  #attempt(address: string, serverId: number | null): void {
    const other = this.#world.reach(this, address);
    if (other === undefined) return;
    const step = this.#world.rules.stepFor(this.#standingTowards(serverId), other.#standing);
    if (step === 'claim') this.#claim(other, serverId);
    if (step === 'follow')
      this.#startOver(true, `it follows ${other.name}`, { invitation: other.#invitation });
    if (step !== 'stay') return;
    Object.assign(this.#current, { claimedMs: null, learned: other.#addresses });
    if (address === PRIMARY) [this.#current.isConfirmed, this.#stored.met] = [true, other.node.id];
  }

  #claim(other: Container, serverId: number | null): void {
    const world = this.#world;
    const [{ node }, run] = [this, this.#current];
    const claimants = other.#accept(this);
    if (claimants === null) return;
    const addresses = claimants.flatMap((each) =>
      each.clusterId === node.clusterId ? each.addresses.slice(0, 1) : [],
    );
    if (world.rules.relaysAddresses && addresses.length > 0) run.learned = addresses;
    run.claimedMs ??= world.nowMs;
    const claim = { claimants: claimants.length, forMs: world.nowMs - run.claimedMs };
    if (world.rules.recoversAlone(this.#standingTowards(serverId), claim)) this.#recover();
  }

  #recoversForNewcomer(): boolean {
    const { leader, log } = this.node;
    const leaderlessMs = leader === null ? this.#world.nowMs - this.#current.leaderHeardMs : 0;
    return decisions.recoversForNewcomer(this.#standingTowards(null), log.state.voters, leaderlessMs);
  }

  #recover(): void {
    const [world, { node }] = [this.#world, this];
    const { servers, formerClusterIds } = node.log.state;
    const expected = [...servers].map(
      ([id, { at, to = '', copy }]) => [id, { at: null, to: at ?? to, copy }] as const,
    );
    this.#disconnect();
    this.#stored.node = RaftNode.found(world.newClusterId(), node.id, node.log, {
      servers: new Map<number, ServerEntry>([
        ...expected.filter(([id]) => !node.log.state.members.includes(id)),
        [node.id, this.#terms],
      ]),
      formerClusterIds: [...formerClusterIds, node.clusterId],
    });
    world.note(this, `recovers ${node.clusterId} as ${this.node.clusterId}`);
    world.onRecovered(this, node);
    this.#restart();
  }

  /** Returns the invitations of all its claimants, or null if it does not yield. */
  #accept(claimant: Container): Invitation[] | null {
    const [standing, invitation] = [this.#standing, claimant.#invitation];
    if (!this.#world.rules.yieldsTo(standing, invitation)) return null;
    if (standing.stage === 'waiting') {
      this.#stored.invitation = invitation;
      return [
        ...this.#current.claimants.set(`${invitation.clusterId} ${claimant.node.id}`, invitation).values(),
      ];
    }
    this.#startOver(true, `${claimant.name} claims it`, {
      invitation,
      replaces: [...standing.replaces, standing.clusterId],
    });
    return [];
  }
}
