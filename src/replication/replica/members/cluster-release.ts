import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { Logger } from '../../../base/logger.ts';
import {
  describeRelease,
  isOtherDraft,
  needFor,
  OLDEST_RELEASE,
  RELEASE_1,
  versionFor,
  type ReleaseNeed,
} from '../../../common/releases.ts';
import type { PeerIdentity, Transport } from '../../net/transport.ts';
import type { CoreNode } from '../../raft/core-node.ts';
import { NO_MEMBER, serverOf, type Entry, type MemberId } from '../../raft/types.ts';
import { namespaces, type StateStorage, type Store } from '../../../storage/store/store.ts';
import { encodeRecord, releaseNeededBy, type ReleaseRecord } from '../log/envelope.ts';
import type { Identity } from './identity.ts';
import type { StateMachine } from '../../../common/state-machine.ts';

const KEY = `${namespaces.replica}release`;

export const MIGRATION = 'the migration of older data';

export interface ClusterReleaseParts {
  readonly identity: Identity;
  readonly store: StateStorage & Pick<Store, 'position' | 'durablePosition' | 'checkpoint'>;
  readonly machine: Pick<StateMachine, 'upgrade' | 'isFrozen' | 'needsReload' | 'load'>;
  readonly transport: Pick<Transport, 'connected' | 'dismiss'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: { readonly finishUpgradeMs: number };
  /** Appends an entry. Returns its index, or null if this server cannot do so now. */
  readonly append: (data: Uint8Array) => number | null;
}

/**
 * The cluster version: one release number in the replicated state. The features of a release are enabled by a
 * log entry that upgrades the cluster to it. The leader appends that entry when all members support the
 * release and either the rollback window has passed or an operator finishes the upgrade.
 *
 * The upgrade is irreversible: an older build would misread the log, and its state would silently diverge. So
 * a data directory is marked with the release before any data of that release is written to it, and older
 * servers are rejected.
 */
export class ClusterRelease {
  readonly #parts: ClusterReleaseParts;
  /** The cluster version as of the last applied entry. */
  current = RELEASE_1.release;
  /** The newest release that each member supports, according to its handshake. */
  readonly #peers = new Map<MemberId, number>();
  /** The newest release that no member is known to lack, and since when. The rollback window starts at that time. */
  #ready = { release: 0, sinceMs: 0 };
  /** The index of the record with which this leader has founded the cluster, or 0. No read is answered from an earlier state. */
  foundingIndex = 0;
  /** The newest release that this leader has appended to the log. */
  #written = 1;

  constructor(parts: ClusterReleaseParts) {
    this.#parts = parts;
    this.load();
  }

  /** The newest release that this build supports. */
  get #known(): number {
    return this.#parts.identity.release;
  }

  /** The release that a build must support to open this server's data directory or install its snapshots. */
  get needs(): ReleaseNeed {
    return this.#parts.identity.needs;
  }

  /** False until the state has reached the oldest release whose rules this build has. Requests wait until then. */
  get isMigrated(): boolean {
    return this.current >= OLDEST_RELEASE && this.#parts.machine.needsReload !== true;
  }

  /** True while data of an earlier release keeps this server from serving. A new server is neither migrated nor migrating. */
  get isMigrating(): boolean {
    if (this.isMigrated) return false;
    const { release } = this.needs;
    return this.#parts.machine.isFrozen === true || (release > RELEASE_1.release && release < OLDEST_RELEASE);
  }

  /** What a server with data of an earlier release is waiting for, or empty. */
  migration({
    leaderId,
    commitIndex,
    lastIndex,
  }: Pick<CoreNode, 'leaderId' | 'commitIndex' | 'lastIndex'>): string {
    if (!this.isMigrating) return '';
    const { store, machine } = this.#parts;
    if (this.needs.release < OLDEST_RELEASE && (this.#peers.get(leaderId) ?? Infinity) < this.#known)
      return (
        `for cluster version ${OLDEST_RELEASE}: finish the upgrade with kvraft ${versionFor(OLDEST_RELEASE)}, ` +
        'or stop all servers and start them with this version (docs/upgrading.md#older-data)'
      );
    if (machine.needsReload === true) return `for ${MIGRATION}, which is writing its checkpoint`;
    const { index } = store.position;
    return leaderId === NO_MEMBER && index >= commitIndex
      ? `for ${MIGRATION}, which needs a leader, and so a majority of the servers on this version`
      : `for ${MIGRATION}, which has replayed the log up to index ${index} of ${lastIndex}`;
  }

  /**
   * Takes the next step towards `isMigrated`. A leader does not wait for the other members or a rollback window, because it serves
   * nothing at the current version, and its peers support the next.
   */
  migrate({ role, term }: Pick<CoreNode, 'role' | 'term'>): void {
    const { store, machine, logger } = this.#parts;
    if (machine.needsReload !== true) {
      // Until the leader has applied the earlier terms, their entries may hold the record.
      if (role === 'leader' && store.position.term === term) this.#upgradeTo(OLDEST_RELEASE);
    } else if (store.durablePosition.index < store.position.index) {
      store.checkpoint();
    } else {
      machine.load();
      logger.info({ release: this.current }, 'migrated the data of an earlier version');
    }
  }

  /** Reads the cluster version from the state. Called at startup and after a snapshot is installed. */
  load(): void {
    this.current = releaseOf(this.#parts.store).release;
  }

  /**
   * Checks a peer's handshake. Returns the reason to reject the peer, or null. Throws if the peer's cluster
   * version is newer than this build, because this server then cannot continue.
   */
  admit(peer: PeerIdentity): string | null {
    const { member, release, needs: theirs } = peer;
    if (theirs.release > this.#known) throw new KvraftError('UNSUPPORTED_VERSION', this.#tooOld(theirs));
    const { needs } = this;
    if (release < needs.release) {
      return (
        `server ${serverOf(member)} supports only release ${release}, but the cluster version is ${needs.release}: ` +
        `run kvraft ${needs.version} or newer there`
      );
    }
    // A build implements all releases before its newest one in their final form.
    const common = release <= this.#known ? peer : { release: this.#known };
    if (isOtherDraft(common)) {
      return (
        `server ${serverOf(member)} implements ${describeRelease(common)}, but server ` +
        `${serverOf(this.#parts.identity.member)} implements ${describeRelease(needFor(common.release))}: ` +
        'run the same build on both'
      );
    }
    this.#peers.set(member, release);
    return null;
  }

  /**
   * Marks the data directory with a release. Call this before writing any data of that release. Null requires
   * nothing new.
   */
  need(needs: ReleaseNeed | null): void {
    const { identity, transport } = this.#parts;
    if (needs === null || needs.release <= identity.needs.release) return;
    if (needs.release > identity.release) {
      // The sender should have checked in the handshake that this server supports the release.
      throw new KvraftError('INTERNAL', this.#tooOld(needs));
    }
    identity.need(needs);
    // Disconnect members that were rolled back after the leader checked them. Their next handshake is rejected.
    for (const [member, release] of this.#peers) {
      if (release < needs.release) transport.dismiss(serverOf(member));
    }
  }

  /** Applies a release record at this log time. A duplicate record changes nothing. */
  apply(record: ReleaseRecord, stampMs: number): void {
    const { release } = record;
    if (release <= this.current) return;
    const { logger } = this.#parts;
    this.current = release;
    applyRelease(this.#parts, record, stampMs);
    logger.info({ release }, `the cluster version is now ${release}; older servers can no longer join`);
  }

  /**
   * Ends the rollback window now, if every member is connected and supports this build's release. Otherwise the request has no
   * effect, not even an upgrade to an intermediate release: an operator who is told that it failed can still roll back.
   */
  finish(members: readonly MemberId[]): void {
    if (this.isMigrated && this.#missing(members).length === 0 && this.#knownByAll(members) === this.#known)
      this.#upgradeTo(this.#known);
  }

  /** Resets the leader's state. Called on a leadership change when this server is not the leader. */
  resetLeaderState(): void {
    this.foundingIndex = 0;
    this.#written = 1;
  }

  /** Tracks the rollback window and, on the leader, upgrades the cluster when the window has passed. */
  tick(members: readonly MemberId[], leads: boolean): void {
    if (this.current >= this.#known || !this.isMigrated) return;
    const { clock, options } = this.#parts;
    const release = this.#knownByAll(members);
    if (release !== this.#ready.release) this.#ready = { release, sinceMs: clock.monotonicMs() };
    const isTime = clock.monotonicMs() - this.#ready.sinceMs >= options.finishUpgradeMs;
    if (leads && isTime && this.#missing(members).length === 0) this.#upgradeTo(release);
  }

  /**
   * Called by the leader that bootstraps a cluster, while the log has no command. There is no data to roll back to, so the
   * cluster starts at the newest release that all connected members support.
   */
  found(members: readonly MemberId[]): void {
    this.foundingIndex = this.#upgradeTo(this.#knownByAll(members)) ?? this.foundingIndex;
  }

  #tooOld({ release, version }: ReleaseNeed): string {
    const known = `this kvraft supports only release ${this.#known}`;
    return `the cluster version is ${release}, but ${known}: run version ${version} or newer`;
  }

  /** Returns the index of the record, or null if none was appended. */
  #upgradeTo(release: number): number | null {
    if (release <= Math.max(this.current, this.#written)) return null;
    const index = this.#parts.append(encodeRecord({ record: 'release', ...needFor(release) }));
    if (index !== null) this.#written = release;
    return index;
  }

  /** What the upgrade to this build's release is waiting for, as text. Empty once the cluster has upgraded. */
  waiting(members: readonly MemberId[]): string {
    if (this.current >= this.#known) return '';
    if (this.isMigrating) return MIGRATION;
    const older = this.#others(members).filter(
      (member) => (this.#peers.get(member) ?? Infinity) < this.#known,
    );
    if (older.length > 0) return `${serversText(older)} to run kvraft ${versionFor(this.#known)} or newer`;
    const missing = this.#missing(members);
    if (missing.length > 0) return `${serversText(missing)} to be reachable`;
    const { clock, options } = this.#parts;
    const elapsedMs = this.#ready.release === this.#known ? clock.monotonicMs() - this.#ready.sinceMs : 0;
    const leftMs = options.finishUpgradeMs - elapsedMs;
    if (leftMs === Infinity) return 'kvraft upgrade --finish';
    return `kvraft upgrade --finish, or the end of the rollback window (only to kvraft ${versionFor(OLDEST_RELEASE)}) in ${aboutText(leftMs)}`;
  }

  #others(members: readonly MemberId[]): MemberId[] {
    return members.filter((member) => member !== this.#parts.identity.member);
  }

  #knownByAll(members: readonly MemberId[]): number {
    return Math.min(
      this.#known,
      ...this.#others(members).map((member) => this.#peers.get(member) ?? this.#known),
    );
  }

  /** The members whose current release is unknown, because they are not connected. */
  #missing(members: readonly MemberId[]): MemberId[] {
    return this.#others(members).filter(
      (member) => !this.#peers.has(member) || !this.#parts.transport.connected(serverOf(member)),
    );
  }
}

/**
 * Whether a log that no snapshot precedes has no entry with content yet, so that its cluster can still begin at any release. The engine
 * decides what counts as content.
 */
export function isBlankLog(
  log: Pick<CoreNode, 'firstIndex' | 'lastIndex' | 'entries'>,
  hasContent: (entry: Entry) => boolean,
): boolean {
  if (log.firstIndex > 1) return false;
  for (let index = 1; index <= log.lastIndex; index++) {
    const [entry] = log.entries(index, index + 1);
    if (entry === undefined || hasContent(entry)) return false;
  }
  return true;
}

/** Upgrades a state to a release at this log time, unless it already has that release. */
export function applyRelease(
  { store, machine }: { readonly store: StateStorage; readonly machine: Pick<StateMachine, 'upgrade'> },
  { release, version, draft }: ReleaseNeed,
  stampMs: number,
): void {
  if (release <= releaseOf(store).release) return;
  store.put(KEY, Buffer.from(JSON.stringify({ release, version, draft }), 'utf8'));
  machine.upgrade?.(release, stampMs);
}

/** The release that a build must support for this state and the log entries that follow it. */
export function releaseNeeded(state: StateStorage, entries: readonly Entry[]): ReleaseNeed {
  const inState = releaseOf(state);
  const inLog = releaseNeededBy(entries) ?? inState;
  return inLog.release > inState.release ? inLog : inState;
}

/** The cluster version of a state. */
export function releaseOf(storage: StateStorage): ReleaseNeed {
  const bytes = storage.get(KEY);
  return bytes === undefined ? RELEASE_1 : (JSON.parse(Buffer.from(bytes).toString('utf8')) as ReleaseNeed);
}

const MINUTE_MS = 60_000;

/** Formats a duration in whole minutes, or in hours from two hours on. */
function aboutText(ms: number): string {
  const minutes = Math.max(1, Math.ceil(ms / MINUTE_MS));
  if (minutes === 1) return 'a minute';
  return minutes < 120 ? `${minutes} minutes` : `${Math.ceil(minutes / 60)} hours`;
}

const serversText = (members: readonly MemberId[]): string =>
  `${members.length === 1 ? 'server' : 'servers'} ${members.map(serverOf).join(', ')}`;
