import type { Timer } from '../../../base/clock.ts';
import { FailureLog } from '../../../common/failure-log.ts';
import { isOtherCluster, isServerMessage, type PeerIdentity, type PeerMessage } from '../../net/transport.ts';
import { describeView } from '../../primary-backup/describe.ts';
import type { PrimaryBackup } from '../../primary-backup/primary-backup.ts';
import type { ViewNotice, Ping } from '../../primary-backup/types.ts';
import { NO_CONF } from '../../raft/config.ts';
import { serverOf, type Entry, type MemberId } from '../../raft/types.ts';
import type { Impairment } from '../fitness/fitness.ts';
import { isBlankLog } from '../members/cluster-release.ts';
import { refusalOf } from '../members/membership.ts';
import type { EngineParts, Loop, ReplicaEngine } from './replica-engine.ts';
import type { Voters } from '../members/voters.ts';

export interface PrimaryBackupParts extends EngineParts {
  readonly node: PrimaryBackup;
  /** All configured servers. */
  readonly servers: readonly MemberId[];
  /** The monitors that run the view service. */
  readonly viewServers: readonly MemberId[];
  readonly pingIntervalMs: number;
}

/** Each view starts with an empty entry. Any other entry, including the release record, shows that the cluster has been founded. */
const hasContent = ({ data }: Entry): boolean => data.length > 0;

/** The primary-backup engine. Every server pings a view service, which appoints the primary and the backup. */
export class PrimaryBackupEngine implements ReplicaEngine {
  readonly node: PrimaryBackup;
  readonly #parts: PrimaryBackupParts;
  readonly #loop: Loop;
  readonly #pinger: Pinger;
  readonly #failures: FailureLog;
  /** The cluster id that each admitted server sent in its handshake. */
  readonly #peerClusters = new Map<MemberId, string>();

  constructor(parts: PrimaryBackupParts, loop: Loop) {
    this.node = parts.node;
    this.#parts = parts;
    this.#failures = FailureLog.of(parts.logger, parts.clock);
    this.#loop = loop;
    this.#pinger = new Pinger(parts, loop);
  }

  get clusterId(): string {
    return this.#parts.identity.clusterId;
  }

  get voters(): Voters {
    return { members: this.members, quorum: this.node.view.backup === null ? 1 : 2 };
  }

  get members(): readonly MemberId[] {
    return this.#parts.servers;
  }

  start(): void {
    this.#pinger.start();
  }

  stop(): void {
    this.#pinger.stop();
  }

  pass(ticks: number): void {
    for (let tick = 0; tick < ticks; tick++) this.node.tick();
  }

  poll(nowMs: number): void {
    const { fitness } = this.#loop;
    fitness.survey(nowMs, this);
    const { impairment } = fitness;
    const { backup } = this.node.view;
    this.node.reportBackupStarved(
      impairment === 'entries-lost' && backup !== null && fitness.isStarved(backup.server),
    );
    const resigns = impairment !== null && this.#hasReplacement(impairment);
    if (resigns && !this.#pinger.resigns && this.node.viewRole !== 'spare') fitness.resign(impairment);
    this.#pinger.resigns = resigns;
  }

  /**
   * Whether the cluster is better off without this server in its view. Only a backup that is in sync can replace the primary. A
   * backup that still stores entries makes way only for a spare, so that the data keeps its second copy.
   */
  #hasReplacement(impairment: Impairment): boolean {
    const { id, viewRole, view, sync, hearsLeader, leaderId } = this.node;
    const isBetter = (member: MemberId): boolean =>
      member !== id && this.#loop.fitness.isBetter(member, impairment);
    if (viewRole === 'primary')
      return hearsLeader && sync === 'in-sync' && view.backup !== null && isBetter(view.backup.server);
    // As the next primary, this server could not acknowledge its view, which no other server could then end.
    if (!hearsLeader) return impairment === 'disk-stalled';
    if (impairment === 'disk-stalled') return isBetter(leaderId);
    if (impairment === 'disk-unwritable') return viewRole === 'spare' || isBetter(leaderId);
    if (impairment === 'damaged' || impairment === 'quarantined') return true;
    return viewRole === 'backup' && this.members.some((member) => member !== leaderId && isBetter(member));
  }

  get needsTurn(): boolean {
    return this.#pinger.hasChanged;
  }

  beginTurn(): void {
    if (this.#pinger.hasChanged) this.#pinger.ping();
    if (this.node.role === 'leader' && isBlankLog(this.node, hasContent))
      this.#loop.release.found(this.members);
  }

  get heartbeatIntervalMs(): number {
    return this.#parts.pingIntervalMs;
  }

  sendHeartbeats(send: (to: MemberId, message: PeerMessage) => void): void {
    for (const message of this.node.applyHeartbeats()) send(message.to, message);
    this.#pinger.ping(send);
  }

  status(): ReturnType<ReplicaEngine['status']> {
    const { servers } = this.#parts;
    const { primary, backup } = this.node.view;
    const named = [primary, backup].flatMap((incarnation) =>
      incarnation === null ? [] : [serverOf(incarnation.server)],
    );
    return {
      role: this.node.viewRole,
      voters: named,
      learners: servers.map(serverOf).filter((server) => !named.includes(server)),
      members: servers,
      waiting: this.#pinger.waiting,
    };
  }

  /** Asks the view service to replace this server. Returns whether an in-sync backup can take over. */
  handOver(): boolean {
    this.#pinger.leave();
    return this.node.sync === 'in-sync';
  }

  // Peer connections and messages.

  /**
   * Admits a peer regardless of its data directory, because the view service decides which server's data is current.
   */
  admit(peer: PeerIdentity, self: PeerIdentity): string | null {
    const refusal = refusalOf(peer, self, { incarnation: undefined, conf: NO_CONF });
    // The monitors are a separate cluster with their own cluster version.
    if (refusal !== null || this.#pinger.isViewServer(peer.member)) return refusal;
    this.#peerClusters.set(peer.member, peer.clusterId);
    return this.#loop.release.admit(peer);
  }

  onConnected(peer: MemberId): void {
    if (this.#pinger.isViewServer(peer)) this.#pinger.onConnected(peer);
  }

  onMessage(from: MemberId, message: PeerMessage): void {
    const { node } = this;
    switch (message.type) {
      case 'ViewNotice':
        if (this.#pinger.isViewServer(from)) this.#onNotice(message);
        break;
      case 'AskRead':
        if (node.role === 'leader' && message.view === node.view.number)
          this.#loop.requests.readIndex(message.context, from);
        break;
      case 'Prepare':
        // While the store catches up, drop even empty probes, because a response would make the primary
        // resend its entries.
        if (!this.#loop.waitsForStore()) node.step(message);
        break;
      default:
        if (isServerMessage(message)) node.step(message);
    }
  }

  #onNotice(notice: ViewNotice): void {
    const { identity, logger } = this.#parts;
    if (notice.clusterId !== '' && identity.clusterId === '') this.#joinCluster(notice.clusterId);
    if (notice.clusterId !== identity.clusterId) return this.#passOver(notice);
    const { wasProbed } = this.#pinger;
    this.#pinger.onNotice(notice);
    const before = this.node.view.number;
    this.node.onView(notice.view, wasProbed);
    if (this.node.view.number === before) return;
    logger.info({ place: this.node.viewRole }, describeView(this.node.view));
  }

  /** An empty server admits the servers of any cluster, so it must disconnect some when it joins one. */
  #joinCluster(clusterId: string): void {
    const { identity, transport } = this.#parts;
    identity.joinCluster(clusterId);
    for (const [peer, theirs] of this.#peerClusters)
      if (isOtherCluster(theirs, clusterId)) transport.dismiss(serverOf(peer));
  }

  /**
   * Logs and ignores a notice from another cluster. Monitors that lost their data bootstrap a new cluster,
   * and can still be heard over older connections. The current view continues, as it does when the view
   * service is down.
   */
  #passOver({ clusterId }: ViewNotice): void {
    if (clusterId === '') return;
    const message =
      `the view service belongs to cluster ${clusterId}, but this data directory belongs to ${this.#parts.identity.clusterId}: ` +
      "no new view can start until the monitors' data is restored";
    this.#failures.failed('view-service', message);
  }

  installed(index: number): void {
    this.#parts.logger.info({ index }, 'installed a snapshot from the primary');
  }
}

/**
 * Pings every monitor once per interval, and immediately when this server's state changes. The leading
 * monitor responds.
 */
class Pinger {
  readonly #parts: PrimaryBackupParts;
  readonly #loop: Loop;
  /** Null unless the engine is running. */
  #timer: Timer | null = null;
  /** The member id with which each monitor last connected. It changes when a monitor is rebuilt. */
  readonly #viewServers: Map<number, MemberId>;
  #isStopping = false;
  /** True while another server would do better in this server's role. */
  resigns = false;
  #lastReported = '';
  /** The number of the view service's last liveness probe, which pings echo. */
  #answer = 0;
  /** Why the next view cannot start, as last reported by the view service. Empty if nothing is blocking. */
  waiting = '';

  constructor(parts: PrimaryBackupParts, loop: Loop) {
    this.#parts = parts;
    this.#loop = loop;
    this.#viewServers = new Map(parts.viewServers.map((viewServer) => [serverOf(viewServer), viewServer]));
  }

  get wasProbed(): boolean {
    return this.#answer !== 0;
  }

  isViewServer(member: MemberId): boolean {
    return this.#viewServers.has(serverOf(member));
  }

  /** Called when a monitor has connected. */
  onConnected(viewServer: MemberId): void {
    this.#viewServers.set(serverOf(viewServer), viewServer);
    this.ping();
  }

  start(): void {
    const { clock, pingIntervalMs } = this.#parts;
    this.#timer = clock.setTimer(pingIntervalMs, () => this.start());
    this.ping();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = null;
  }

  onNotice({ waiting, question }: ViewNotice): void {
    this.waiting = waiting;
    if (question === 0 || question === this.#answer) return;
    this.#answer = question;
    this.ping();
  }

  /** Tells the view service that this server is about to stop. */
  leave(): void {
    this.#isStopping = true;
    this.ping();
  }

  /** Whether a field that the view service acts on has changed since the last ping. */
  get hasChanged(): boolean {
    const { acknowledged, inSync, unreachable } = this.#parts.node.ping();
    return this.#lastReported !== `${acknowledged} ${inSync} ${unreachable} ${this.#leaves}`;
  }

  /** Whether to ask to be replaced. */
  get #leaves(): boolean {
    return this.#isStopping || this.resigns;
  }

  ping(send = (to: MemberId, ping: Ping): void => void this.#parts.transport.send(to, ping)): void {
    if (this.#timer === null) return;
    // A server with a hung disk stops pinging, so that it counts as dead and is replaced.
    if (this.#loop.fitness.vitals.isDiskHung) return;
    const ping: Ping = {
      type: 'Ping',
      ...this.#parts.node.ping(),
      leaving: this.#leaves,
      answer: this.#answer,
    };
    this.#lastReported = `${ping.acknowledged} ${ping.inSync} ${ping.unreachable} ${ping.leaving}`;
    for (const viewServer of this.#viewServers.values()) send(viewServer, ping);
  }
}
