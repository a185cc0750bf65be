import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { Logger } from '../base/logger.ts';
import {
  describeRelease,
  isOtherDraft,
  needFor,
  RELEASE_1,
  versionFor,
  type ReleaseNeed,
} from '../base/releases.ts';
import type { PeerIdentity, Transport } from '../net/transport.ts';
import { serverOf, type Entry, type MemberId } from '../raft/types.ts';
import { namespaces, type StateStorage } from '../store/store.ts';
import { encodeRecord, releaseNeededBy, type ReleaseRecord } from './envelope.ts';
import type { Identity } from './members/identity.ts';
import type { StateMachine } from '../base/state-machine.ts';

const KEY = `${namespaces.replica}release`;

export interface ClusterReleaseParts {
  readonly identity: Identity;
  readonly store: StateStorage;
  readonly machine: Pick<StateMachine, 'upgrade'>;
  readonly transport: Pick<Transport, 'connected' | 'dismiss'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: { readonly finishUpgradeMs: number };
  /** Appends an entry, if this server may do that now. */
  readonly append: (data: Uint8Array) => boolean;
}

/**
 * The release at which the cluster stands: one number in the replicated state. What is new in a release comes into use when
 * the log says that the cluster has risen to it. That happens when every member runs a program that knows it, after a while
 * in which each of them can still go back to the program before, or as soon as somebody asks for it.
 *
 * From then on there is no way back: an older program would not understand the log, and its state would part from the
 * others' in silence. So a folder says what it needs before anything of a release is written to it, and servers that know
 * less are not talked with.
 */
export class ClusterRelease {
  readonly #parts: ClusterReleaseParts;
  /** As of the last applied entry. */
  current = RELEASE_1.release;
  /** What members know that have introduced themselves. */
  readonly #peers = new Map<MemberId, number>();
  /** The newest release that no member is known to lack, and since when. The rollback window is counted from that time. */
  #ready = { release: 0, sinceMs: 0 };
  /** The store has just begun. */
  #isNew = false;
  /** What this leader has written into the log. */
  #written = 1;

  constructor(parts: ClusterReleaseParts) {
    this.#parts = parts;
    this.load();
  }

  /** The newest release that this program knows. */
  get #known(): number {
    return this.#parts.identity.release;
  }

  /** What a program must know to go on with this server's folder, and with the snapshots that it sends. */
  get needs(): ReleaseNeed {
    return this.#parts.identity.needs;
  }

  /** Reads the release from the state, after opening it and after a snapshot was installed. */
  load(): void {
    this.current = releaseOf(this.#parts.store).release;
  }

  /**
   * Whether to talk with a member that introduced itself: null, or why not. Throws where its cluster is ahead of this program:
   * there is no use in going on.
   */
  admit(peer: PeerIdentity): string | null {
    const { member, release, needs: theirs } = peer;
    if (theirs.release > this.#known) throw new KvraftError('UNSUPPORTED_VERSION', this.#tooOld(theirs));
    const { needs } = this;
    if (release < needs.release) {
      return (
        `server ${serverOf(member)} knows release ${release}, and its cluster has risen to release ${needs.release}: ` +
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

  /** To be called before anything of that release comes into this folder; null: it is nothing new. */
  need(needs: ReleaseNeed | null): void {
    const { identity, transport } = this.#parts;
    if (needs === null || needs.release <= identity.needs.release) return;
    if (needs.release > identity.release) {
      // Whoever sent this has not looked at whom he talks with.
      throw new KvraftError('INTERNAL', this.#tooOld(needs));
    }
    identity.need(needs);
    // Who has gone back to an older program since the leader looked has to introduce itself again, and is refused.
    for (const [member, release] of this.#peers) {
      if (release < needs.release) transport.dismiss(serverOf(member));
    }
  }

  /** The cluster rises, at this log time. A record that comes again changes nothing. */
  apply({ release, version, draft }: ReleaseRecord, stampMs: number): void {
    if (release <= this.current) return;
    const { store, machine, logger } = this.#parts;
    this.current = release;
    store.put(KEY, Buffer.from(JSON.stringify({ release, version, draft }), 'utf8'));
    machine.upgrade?.(release, stampMs);
    logger.info(
      { release },
      `the cluster has risen to release ${release}: older programs cannot join it any more`,
    );
  }

  /**
   * Ends the rollback window now, if every member is connected and supports this build's release. Otherwise the request has no
   * effect, not even an upgrade to an intermediate release: an operator who is told that it failed can still roll back.
   */
  finish(members: readonly MemberId[]): void {
    if (this.#missing(members).length === 0 && this.#knownByAll(members) === this.#known)
      this.#rise(this.#known);
  }

  /** A store begins that has nothing yet that an older program could go on with: it rises as soon as all are there. */
  begin(): void {
    this.#isNew = true;
  }

  /** This server does not lead any more, or not yet. */
  rest(): void {
    this.#isNew = false;
    this.#written = 1;
  }

  /** Has the cluster of these members rise when it is time, if this server leads it. */
  tick(members: readonly MemberId[], leads: boolean): void {
    if (this.current >= this.#known) return;
    const { clock, options } = this.#parts;
    const release = this.#knownByAll(members);
    if (release !== this.#ready.release) this.#ready = { release, sinceMs: clock.monotonicMs() };
    const isTime = this.#isNew || clock.monotonicMs() - this.#ready.sinceMs >= options.finishUpgradeMs;
    if (!leads || !isTime || this.#missing(members).length > 0) return;
    this.#rise(release);
    // The store has its first release now. A later upgrade gets a rollback window.
    if (release <= Math.max(this.current, this.#written)) this.#isNew = false;
  }

  /**
   * By the leader that founds a cluster of these members: nobody has anything that an older program could go on with, so it
   * begins with the newest release that all know who have met.
   */
  found(members: readonly MemberId[]): void {
    this.#rise(this.#knownByAll(members));
  }

  #tooOld({ release, version }: ReleaseNeed): string {
    const known = `this kvraft knows release ${this.#known}`;
    return `the cluster has risen to release ${release}, and ${known}: run version ${version} or newer`;
  }

  #rise(release: number): void {
    if (release <= Math.max(this.current, this.#written)) return;
    const record = encodeRecord({ record: 'release', ...needFor(release) });
    if (this.#parts.append(record)) this.#written = release;
  }

  /** Why the cluster does not rise to what this program knows, for people; empty where nothing is in the way, or it has risen. */
  waiting(members: readonly MemberId[]): string {
    if (this.current >= this.#known) return '';
    const older = this.#others(members).filter(
      (member) => (this.#peers.get(member) ?? Infinity) < this.#known,
    );
    if (older.length > 0) return `${serversText(older)} to run kvraft ${versionFor(this.#known)} or newer`;
    const missing = this.#missing(members);
    if (missing.length > 0) return `${serversText(missing)} to be reached`;
    const { clock, options } = this.#parts;
    const elapsedMs = this.#ready.release === this.#known ? clock.monotonicMs() - this.#ready.sinceMs : 0;
    const leftMs = options.finishUpgradeMs - elapsedMs;
    if (leftMs === Infinity) return 'kvraft upgrade --finish';
    return `kvraft upgrade --finish, or the end of the time to go back, in ${aboutText(leftMs)}`;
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

  /** Those of which nobody knows what they run now. */
  #missing(members: readonly MemberId[]): MemberId[] {
    return this.#others(members).filter(
      (member) => !this.#peers.has(member) || !this.#parts.transport.connected(serverOf(member)),
    );
  }
}

/** What a program must know to go on with this state and these entries of the log behind it. */
export function releaseNeeded(state: StateStorage, entries: readonly Entry[]): ReleaseNeed {
  const inState = releaseOf(state);
  const inLog = releaseNeededBy(entries) ?? inState;
  return inLog.release > inState.release ? inLog : inState;
}

function releaseOf(storage: StateStorage): ReleaseNeed {
  const bytes = storage.get(KEY);
  return bytes === undefined ? RELEASE_1 : (JSON.parse(Buffer.from(bytes).toString('utf8')) as ReleaseNeed);
}

const MINUTE_MS = 60_000;

/** A time as people speak of it: hours while there are several. */
function aboutText(ms: number): string {
  const minutes = Math.max(1, Math.ceil(ms / MINUTE_MS));
  if (minutes === 1) return 'a minute';
  return minutes < 120 ? `${minutes} minutes` : `${Math.ceil(minutes / 60)} hours`;
}

const serversText = (members: readonly MemberId[]): string =>
  `${members.length === 1 ? 'server' : 'servers'} ${members.map(serverOf).join(', ')}`;
