import { KvraftError } from '../../../common/errors.ts';
import type { ReleaseNeed } from '../../../common/releases.ts';
import type { ConfState, MemberId } from '../../raft/types.ts';
import { generationOf, memberId, serverOf } from '../../raft/types.ts';
import { namespaces, type StateStorage } from '../../../storage/store/store.ts';
import { isOtherCluster, type PeerIdentity } from '../../net/transport.ts';
import type { BindRecord, FoundRecord } from '../log/envelope.ts';
import { parseTimeline, type Timeline } from './timeline.ts';

const KEY_MEMBERSHIP = `${namespaces.replica}membership`;
const KEY_CONF = `${namespaces.replica}conf`;

interface MembershipState {
  clusterId: string;
  servers: number[];
  incarnations: Record<string, string>;
  /** The members that were removed. Absent until the first removal. */
  left?: number[];
}

/**
 * The cluster's id, its Raft configuration, and the data directory (incarnation) of each member. This is part
 * of the replicated state, so snapshots include it.
 */
export class Membership {
  readonly #storage: StateStorage;
  #state: MembershipState = { clusterId: '', servers: [], incarnations: {} };

  constructor(storage: StateStorage) {
    this.#storage = storage;
    this.load();
  }

  /** Empty until the bootstrap record is applied. */
  get clusterId(): string {
    return this.#state.clusterId;
  }

  /** The server ids in the bootstrap configuration. Empty until the bootstrap record is applied. */
  get foundingServers(): readonly number[] {
    return this.#state.servers;
  }

  incarnationOf(member: MemberId): string | undefined {
    return this.#state.incarnations[String(member)];
  }

  /** All past, present and prospective members: those bound to a data directory, and those that were removed. */
  get known(): MemberId[] {
    return [...Object.keys(this.#state.incarnations).map(Number), ...(this.#state.left ?? [])];
  }

  /** Whether this member was removed. It can never return, but its server can rejoin as a new member. */
  hasLeft(member: MemberId): boolean {
    return this.#state.left?.includes(member) === true;
  }

  load(): void {
    const bytes = this.#storage.get(KEY_MEMBERSHIP);
    this.#state =
      bytes === undefined
        ? { clusterId: '', servers: [], incarnations: {} }
        : (JSON.parse(Buffer.from(bytes).toString('utf8')) as MembershipState);
  }

  /**
   * Applies a record and returns whether it changed anything. Only the first bootstrap record and each
   * member's first binding count.
   */
  apply(record: FoundRecord | BindRecord): boolean {
    if (record.record === 'found') {
      if (this.#state.clusterId !== '') return false;
      this.#state.clusterId = record.clusterId;
      this.#state.servers = [...record.servers];
    } else {
      if (this.incarnationOf(record.member) !== undefined) return false;
      this.#state.incarnations[String(record.member)] = record.incarnation;
    }
    this.#save();
    return true;
  }

  /** Replaces the cluster with a new one that has never had other members than those of `conf`. */
  restart(clusterId: string, conf: ConfState): void {
    this.#state = { clusterId, servers: conf.voters.map(serverOf), incarnations: {} };
    this.#save();
    this.#storage.put(KEY_CONF, encodeConf(conf));
  }

  saveConf(conf: ConfState): void {
    const members = membersOf(conf);
    const left = membersOf(this.loadConf() ?? conf).filter((member) => !members.includes(member));
    if (left.length > 0) {
      this.#state.left = [...new Set([...(this.#state.left ?? []), ...left])];
      this.#save();
    }
    this.#storage.put(KEY_CONF, encodeConf(conf));
  }

  loadConf(): ConfState | null {
    const bytes = this.#storage.get(KEY_CONF);
    return bytes === undefined ? null : decodeConf(bytes);
  }

  #save(): void {
    this.#storage.put(KEY_MEMBERSHIP, Buffer.from(JSON.stringify(this.#state), 'utf8'));
  }
}

/** Encodes a configuration as JSON. For a snapshot, `needs` is the release that its state requires, and `timeline` that of its sender. */
export function encodeConf(conf: ConfState, needs?: ReleaseNeed, timeline?: Timeline): Uint8Array {
  return Buffer.from(JSON.stringify({ ...conf, needs, timeline }), 'utf8');
}

/** The release that the snapshot with this encoded configuration requires, or null if it names none. */
export function needsOf(conf: Uint8Array): ReleaseNeed | null {
  const { needs } = JSON.parse(Buffer.from(conf).toString('utf8')) as { needs?: ReleaseNeed };
  return needs ?? null;
}

/** The timeline in the encoded configuration of a snapshot, or null if it has none. */
export function timelineIn(conf: Uint8Array): Timeline | null {
  const { timeline } = JSON.parse(Buffer.from(conf).toString('utf8')) as { timeline?: unknown };
  return parseTimeline(timeline);
}

/** Decodes a configuration. Throws `PROTOCOL` if it is malformed. */
export function decodeConf(bytes: Uint8Array): ConfState {
  try {
    const value = JSON.parse(Buffer.from(bytes).toString('utf8')) as Record<keyof ConfState, unknown>;
    const members = (list: unknown): MemberId[] => {
      if (!Array.isArray(list) || !list.every((m) => Number.isSafeInteger(m) && (m as number) >= 0)) {
        throw new TypeError('not a list of members');
      }
      return list as MemberId[];
    };
    return {
      voters: members(value.voters),
      votersOutgoing: members(value.votersOutgoing),
      learners: members(value.learners),
      learnersNext: members(value.learnersNext),
    };
  } catch (cause) {
    throw new KvraftError('PROTOCOL', 'the membership configuration cannot be read', { cause });
  }
}

/** The Raft configuration of a new cluster: all configured servers as voters of generation 0. */
export function foundingConf(servers: readonly number[]): ConfState {
  const voters = servers.map((server) => memberId(server, 0)).sort((a, b) => a - b);
  return { voters, votersOutgoing: [], learners: [], learnersNext: [] };
}

export const membersOf = (conf: ConfState): MemberId[] => [
  ...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]),
];

export const isLaterIncarnation = (later: MemberId, member: MemberId): boolean =>
  serverOf(later) === serverOf(member) && generationOf(later) > generationOf(member);

/** Whether no member of `conf` is a later incarnation of the same server. */
export const isLatest = (member: MemberId, conf: ConfState): boolean =>
  !membersOf(conf).some((other) => isLaterIncarnation(other, member));

/**
 * Returns the reason to reject a peer's handshake, or null. `known.incarnation` is the peer's directory id as
 * bound in the log or, failing that, as pinned by this server.
 */
export function refusalOf(
  peer: PeerIdentity,
  self: PeerIdentity,
  known: { incarnation: string | undefined; conf: ConfState },
): string | null {
  const server = serverOf(peer.member);
  if (isOtherCluster(peer.clusterId, self.clusterId)) {
    return (
      `server ${server} belongs to cluster ${peer.clusterId}, but server ${serverOf(self.member)} belongs to ${self.clusterId}: ` +
      'check the addresses and data directories of both, and whether one of the clusters was bootstrapped by mistake'
    );
  }
  if (server === serverOf(self.member)) {
    return `a second server is running with id ${server}: ids must be unique, and each server needs its own data directory`;
  }
  // The old incarnation of a moving server stays a member until the new one has taken over.
  const isReplaced = !membersOf(known.conf).includes(peer.member) && !isLatest(peer.member, known.conf);
  if (isReplaced || (known.incarnation !== undefined && known.incarnation !== peer.incarnation)) {
    return (
      `server ${server} has a different data directory than the one its cluster knows: ` +
      'restore its old data directory, or rebuild it from the others'
    );
  }
  return null;
}
