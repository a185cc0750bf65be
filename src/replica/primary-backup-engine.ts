import { isServerMessage, type PeerIdentity, type PeerMessage } from '../net/transport.ts';
import { describeView } from '../primary-backup/describe.ts';
import type { PrimaryBackup } from '../primary-backup/primary-backup.ts';
import type { ViewNotice } from '../primary-backup/types.ts';
import { NO_CONF } from '../raft/config.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import { mustWaitForStore } from './unapplied.ts';
import { refusalOf } from './members/membership.ts';
import { Pinger } from './pinger.ts';
import type { EngineParts, Loop, ReplicaEngine } from './replica-engine.ts';

export interface PrimaryBackupParts extends EngineParts {
  readonly node: PrimaryBackup;
  /** All servers of the configuration. */
  readonly servers: readonly MemberId[];
  /** Who keeps the views. */
  readonly viewServers: readonly MemberId[];
  readonly pingIntervalMs: number;
}

/** Views that a store may see before anybody writes to it. */
const BEGINNINGS_MAX = 10;

/** Primary and backup: a view service, which every server tells that it lives, appoints them. */
export class PrimaryBackupEngine implements ReplicaEngine {
  readonly node: PrimaryBackup;
  readonly #parts: PrimaryBackupParts;
  readonly #loop: Loop;
  readonly #pinger: Pinger;
  /** That of another view service, when one was heard. */
  #otherClusterId = '';

  constructor(parts: PrimaryBackupParts, loop: Loop) {
    this.node = parts.node;
    this.#parts = parts;
    this.#loop = loop;
    this.#pinger = new Pinger(parts);
  }

  get clusterId(): string {
    return this.#parts.identity.clusterId;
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

  beginTurn(): void {
    this.#pinger.tellChanges();
    if (this.node.role === 'leader' && this.#isBlank) this.#loop.release.begin();
  }

  get signIntervalMs(): number {
    return this.#parts.pingIntervalMs;
  }

  sendHeartbeats(): void {
    for (const message of this.node.applyHeartbeats()) this.#parts.transport.send(message.to, message);
    this.#pinger.ping();
  }

  /** Whether nobody has written anything yet: the log has no more than the empty entries with which primaries begin. */
  get #isBlank(): boolean {
    const { firstIndex, lastIndex } = this.node;
    if (firstIndex > 1 || lastIndex > BEGINNINGS_MAX) return false;
    return this.node.entries(1, lastIndex + 1).every(({ data }) => data.length === 0);
  }

  status(): ReturnType<ReplicaEngine['status']> {
    const { servers } = this.#parts;
    const { primary, backup } = this.node.view;
    const named = [primary, backup].flatMap((life) => (life === null ? [] : [serverOf(life.server)]));
    return {
      role: this.node.viewRole,
      voters: named,
      learners: servers.map(serverOf).filter((server) => !named.includes(server)),
      members: servers,
      waiting: this.#pinger.waiting,
    };
  }

  /** The view service is told. */
  handOver(): boolean {
    this.#pinger.leave();
    return this.node.sync === 'in-sync';
  }

  // Other servers.

  /** Any folder may come: what it counts for is for the view service to say. */
  admit(peer: PeerIdentity, self: PeerIdentity): string | null {
    const refusal = refusalOf(peer, self, { incarnation: undefined, conf: NO_CONF });
    // View servers are a cluster of their own, and rise by themselves.
    if (refusal !== null || this.#pinger.isViewServer(peer.member)) return refusal;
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
        // Also where it only asks what came of earlier ones: the answer would bring them again.
        if (!mustWaitForStore(this.#parts)) node.step(message);
        break;
      default:
        if (isServerMessage(message)) node.step(message);
    }
  }

  #onNotice(notice: ViewNotice): void {
    const { identity, logger } = this.#parts;
    if (notice.clusterId !== '' && identity.clusterId === '') identity.joinCluster(notice.clusterId);
    if (notice.clusterId !== identity.clusterId) return this.#passOver(notice);
    this.#pinger.onNotice(notice);
    const before = this.node.view.number;
    this.node.onView(notice.view);
    if (this.node.view.number !== before)
      logger.info({ place: this.node.viewRole }, describeView(this.node.view));
  }

  /**
   * View servers that lost their data found another cluster, and are still heard where the connection is older than that.
   * What stands goes on without a view service, as it does when that is down.
   */
  #passOver({ clusterId }: ViewNotice): void {
    if (clusterId === '' || clusterId === this.#otherClusterId) return;
    this.#otherClusterId = clusterId;
    const message =
      `the view service belongs to cluster ${clusterId}, this data folder to ${this.#parts.identity.clusterId}: ` +
      'no view follows until the monitors have their data again';
    this.#parts.logger.error({}, message);
  }

  installed(index: number): void {
    this.#parts.logger.info({ index }, 'took over the state of the primary');
  }
}
