import { KvraftError } from '../../base/errors.ts';
import type { ReleaseNeed } from '../../base/releases.ts';
import type { ConfState, MemberId } from '../../raft/types.ts';
import { generationOf, memberId, serverOf } from '../../raft/types.ts';
import { namespaces, type StateStorage } from '../../store/store.ts';
import type { PeerIdentity } from '../../net/transport.ts';
import type { BindRecord, FoundRecord } from '../envelope.ts';

const KEY_MEMBERSHIP = `${namespaces.replica}membership`;
const KEY_CONF = `${namespaces.replica}conf`;

interface MembershipState {
  clusterId: string;
  servers: number[];
  incarnations: Record<string, string>;
  /** Absent where nobody has left yet. */
  left?: number[];
}

/**
 * What the log says of the cluster itself: its id, its configuration, and which data folder (incarnation) each
 * member is. Part of the replicated state, so a snapshot carries it.
 */
export class Membership {
  readonly #storage: StateStorage;
  #state: MembershipState = { clusterId: '', servers: [], incarnations: {} };

  constructor(storage: StateStorage) {
    this.#storage = storage;
    this.load();
  }

  /** Empty until the founding record is applied. */
  get clusterId(): string {
    return this.#state.clusterId;
  }

  /** Server ids of the founding configuration; empty until it is applied. */
  get foundingServers(): readonly number[] {
    return this.#state.servers;
  }

  incarnationOf(member: MemberId): string | undefined {
    return this.#state.incarnations[String(member)];
  }

  /** Who was a member or was to become one: all that a data folder was tied to, and all that have left. */
  get known(): MemberId[] {
    return [...Object.keys(this.#state.incarnations).map(Number), ...(this.#state.left ?? [])];
  }

  /** Whether it was a member once and was removed. It does not come back: its server may, as a new member. */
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

  /** Whether the record changed anything: the first one of its kind and member counts. */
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

/** `needs`: with a snapshot, the release of its state. */
export function encodeConf(conf: ConfState, needs?: ReleaseNeed): Uint8Array {
  return Buffer.from(JSON.stringify(needs === undefined ? conf : { ...conf, needs }), 'utf8');
}

/** The release of the state that came with this configuration; null where it names none. */
export function needsOf(conf: Uint8Array): ReleaseNeed | null {
  const { needs } = JSON.parse(Buffer.from(conf).toString('utf8')) as { needs?: ReleaseNeed };
  return needs ?? null;
}

/** Throws a `PROTOCOL` error on anything but a configuration. */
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
    throw new KvraftError('PROTOCOL', 'a configuration that cannot be read', { cause });
  }
}

/** The configuration of a cluster that is being founded: all servers of its configuration, in their first life. */
export function foundingConf(servers: readonly number[]): ConfState {
  const voters = servers.map((server) => memberId(server, 0)).sort((a, b) => a - b);
  return { voters, votersOutgoing: [], learners: [], learnersNext: [] };
}

export const membersOf = (conf: ConfState): MemberId[] => [
  ...new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners, ...conf.learnersNext]),
];

export const isLaterIncarnation = (later: MemberId, member: MemberId): boolean =>
  serverOf(later) === serverOf(member) && generationOf(later) > generationOf(member);

/** Whether none of the members is a later life of the same server. */
export const isLatest = (member: MemberId, conf: ConfState): boolean =>
  !membersOf(conf).some((other) => isLaterIncarnation(other, member));

/**
 * Why not to talk with a peer that introduced itself, or null. `pinned` is the incarnation that this server saw
 * the member with first, where the log does not say yet.
 */
export function refusalOf(
  peer: PeerIdentity,
  self: PeerIdentity,
  known: { incarnation: string | undefined; conf: ConfState },
): string | null {
  const server = serverOf(peer.member);
  if (peer.clusterId !== '' && self.clusterId !== '' && peer.clusterId !== self.clusterId) {
    return (
      `server ${server} belongs to cluster ${peer.clusterId}, this one (${serverOf(self.member)}) to ${self.clusterId}: ` +
      'check the addresses and the data folder of both, and whether one of the clusters was founded by mistake'
    );
  }
  if (server === serverOf(self.member)) {
    return `a second server runs under id ${server}: ids must be unique, and one data folder belongs to one server`;
  }
  // One that moves is a member until its next life has taken over.
  const isReplaced = !membersOf(known.conf).includes(peer.member) && !isLatest(peer.member, known.conf);
  if (isReplaced || (known.incarnation !== undefined && known.incarnation !== peer.incarnation)) {
    return (
      `server ${server} comes with a data folder that is not the one its cluster knows: ` +
      'give it back its old data folder, or rebuild it from the others'
    );
  }
  return null;
}
