import { needFor, releaseDraftOf } from '../../common/releases.ts';
import {
  isOtherCluster,
  type PeerHistory,
  type PeerIdentity,
  type PeerMessage,
  type TransportHandler,
} from '../net/transport.ts';
import type { PrepareOk } from '../primary-backup/types.ts';
import { serverOf, type AppendEntriesResponse, type MemberId } from '../raft/types.ts';
import type { Fitness } from './fitness/fitness.ts';
import type { Damage } from './integrity/damage.ts';
import type { Histories } from './integrity/histories.ts';
import type { LogTime, TimeBroadcaster } from './time/log-time.ts';
import type { Core, EngineParts, ReplicaEngine } from './engines/replica-engine.ts';
import type { Requests } from './requests/requests.ts';
import type { SnapshotTraffic } from './snapshots/snapshot-traffic.ts';
import type { SlowestFollower } from './space/slowest-follower.ts';
import type { SpaceReserve } from './space/space-reserve.ts';
import type { Stalls } from './stalls/stalls.ts';
import type { Ticks } from './time/ticks.ts';
import type { Traces } from './traces/traces.ts';

type HandlerParts = Pick<EngineParts, 'identity' | 'transport'> & { readonly node: Core };

/** The state and the controls of the replica loop. */
export interface LoopControl {
  readonly ticks: Ticks;
  /** Whether the replica is stopped or excluded. */
  readonly isHalted: () => boolean;
  readonly isStopped: () => boolean;
  /** Whether the core or the engine has work for a turn. */
  readonly hasWork: () => boolean;
  /** Schedules a turn, without waking the ticks of an idle server. */
  readonly schedule: () => void;
  /** Continues in quarantine after an exception about damage, and rethrows any other. */
  readonly contain: (error: unknown) => void;
  /** Called when a stalled peer reports that it makes progress. */
  readonly onProgress: () => void;
}

/** The components of a replica that react to its peers. */
interface PeerLoop<Result> extends LoopControl {
  readonly engine: ReplicaEngine;
  readonly requests: Requests<Result>;
  readonly snapshots: SnapshotTraffic;
  readonly reserve: SpaceReserve;
  readonly slowest: SlowestFollower;
  readonly fitness: Fitness;
  readonly logTime: LogTime;
  readonly timeBroadcaster: TimeBroadcaster;
  readonly stalls: Stalls;
  readonly traces: Traces;
  readonly damage: Damage;
}

/** A replica's transport callbacks: admits peers, and dispatches each message to the component that handles it. */
export class PeerHandler<Result> implements TransportHandler {
  readonly #parts: HandlerParts;
  readonly #loop: PeerLoop<Result>;
  /** Called with this server's cluster id at each handshake of a peer that belongs to another cluster. */
  onOtherCluster: (ownClusterId: string) => void = () => undefined;

  constructor(parts: HandlerParts, loop: PeerLoop<Result>) {
    this.#parts = parts;
    this.#loop = loop;
  }

  identity(): PeerIdentity {
    const { clusterId, member, incarnation, release, needs } = this.#parts.identity;
    const { ownAddress } = this.#loop.engine;
    return {
      clusterId: this.#loop.engine.clusterId || clusterId,
      member,
      incarnation,
      ...releaseDraftOf(needFor(release)),
      needs,
      isClone: this.#loop.damage.isClone,
      ...(ownAddress !== undefined && { place: ownAddress }),
    };
  }

  admit(peer: PeerIdentity): string | null {
    const self = this.identity();
    if (isOtherCluster(peer.clusterId, self.clusterId)) this.onOtherCluster(self.clusterId);
    return this.#loop.engine.admit(peer, self);
  }

  history(): PeerHistory | null {
    return this.#withHistories((histories) => histories.own());
  }

  compareHistory(serverId: number, history: PeerHistory): string | null {
    return this.#withHistories((histories) => histories.compare(serverId, history));
  }

  /** Returns null unless this server belongs to a cluster and can read its state. */
  #withHistories<T>(use: (histories: Histories) => T): T | null {
    const { engine, damage, isStopped, contain } = this.#loop;
    if (engine.histories === undefined || engine.clusterId === '' || isStopped() || damage.isStateDamaged)
      return null;
    try {
      return use(engine.histories);
    } catch (error) {
      contain(error);
      return null;
    }
  }

  onConnected(peer: MemberId): void {
    const loop = this.#loop;
    if (loop.isHalted()) return;
    loop.ticks.wake();
    loop.timeBroadcaster.onConnected(peer);
    loop.requests.clockKeeper.onConnected();
    loop.snapshots.onConnected(peer);
    loop.reserve.onConnected(peer);
    loop.engine.onConnected(peer);
    loop.schedule();
  }

  onDisconnected(serverId: number, refused: boolean): void {
    this.#loop.ticks.wake();
    const { node } = this.#parts;
    // A refused connection does not prove that the server is down: it may have moved and be connected at its
    // new address.
    const isGone = refused && !this.#parts.transport.connected(serverId);
    if (isGone && node.leaderId !== node.id && serverOf(node.leaderId) === serverId) node.forgetLeader();
    for (const { member } of node.progress()) {
      if (serverOf(member) === serverId) node.reportUnreachable(member);
    }
    this.#loop.schedule();
  }

  onCloned(reason: string): void {
    this.#loop.damage.excludeClone(reason);
  }

  onMessage(from: MemberId, message: PeerMessage): void {
    const { damage } = this.#loop;
    if (this.#loop.isHalted()) return;
    if (damage.isQuarantined && NEEDS_STATE.has(message.type)) return;
    try {
      this.#receive(from, message);
      damage.checkLog();
    } catch (error) {
      this.#loop.contain(error);
    }
  }

  #receive(from: MemberId, message: PeerMessage): void {
    const loop = this.#loop;
    if (isIdleTraffic(message)) loop.ticks.catchUp();
    else loop.ticks.wake();
    loop.traces.times.heard(from, message);
    switch (message.type) {
      case 'Forward':
        loop.fitness.lostForwards.onForward(from, message.proposal);
        loop.requests.onForward(from, message);
        break;
      case 'ForwardOverdue':
        loop.fitness.lostForwards.onOverdue(from, message.proposal);
        break;
      case 'ForwardRefused':
        loop.requests.onRefused(from, message);
        break;
      case 'SnapshotChunk':
        loop.snapshots.onChunk(from, message);
        break;
      case 'SnapshotAck':
        loop.snapshots.onAck(from, message);
        break;
      case 'InstallSnapshot':
        break; // Only the local snapshot receiver may pass this message to the core.
      case 'LogTime':
        loop.logTime.onNotice(message);
        if (message.slowestIndex !== undefined && loop.slowest.observe(message.slowestIndex)) loop.schedule();
        break;
      case 'ClockRequest':
        loop.requests.clockKeeper.onRequest(from, message);
        break;
      case 'ClockResponse':
        loop.requests.clockKeeper.onResponse(from, message);
        break;
      case 'DiskSpace':
        loop.reserve.onNotice(from, message);
        break;
      case 'FitnessRequest':
        loop.fitness.onRequest(from);
        break;
      case 'FitnessReport':
        loop.fitness.onReport(from, message);
        break;
      case 'Stalled':
        loop.stalls.observe(message.elapsedMs, from === this.#parts.node.leaderId);
        loop.onProgress();
        break;
      default:
        loop.engine.onMessage(from, message);
        if (isAcknowledgement(message) && message.isWatched === true)
          loop.requests.awaits(from, message.index);
    }
    if (message.type === 'Heartbeat') loop.ticks.restart();
    // Skip needless turns, which cost as much as handling the message. Most acknowledgements are not the one that commits.
    const concernsOnlyCore = isAcknowledgement(message)
      ? !loop.requests.hasWaitingFollowers
      : loop.ticks.isIdle;
    if (!concernsOnlyCore || loop.hasWork()) loop.schedule();
  }
}

/** The messages that a quarantined server drops. Their senders repeat them, at the latest to the next leader. */
const NEEDS_STATE: ReadonlySet<PeerMessage['type']> = new Set([
  'Forward',
  'ReadIndex',
  'AskRead',
  'Join',
  'SnapshotChunk',
  'SnapshotAck',
  'ClockResponse',
] as const);

/** Whether this is one of the messages that idle servers exchange. */
const isIdleTraffic = ({ type }: PeerMessage): boolean =>
  type === 'Heartbeat' ||
  type === 'HeartbeatResponse' ||
  type === 'LogTime' ||
  type === 'DiskSpace' ||
  type === 'ClockRequest' ||
  type === 'ClockResponse';

export const isAcknowledgement = (message: PeerMessage): message is AppendEntriesResponse | PrepareOk =>
  message.type === 'AppendEntriesResponse' || message.type === 'PrepareOk';
