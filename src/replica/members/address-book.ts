import {
  isLoopback,
  isSameEndpoints,
  type OwnAddress,
  type ServerEndpoints,
} from '../../net/server-address.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { namespaces, type StateStorage } from '../../store/store.ts';
import type { ServerEntry, ServersRecord } from '../envelope.ts';
import { isLatest, membersOf } from './membership.ts';

const PREFIX = `${namespaces.replica}member/`;
/** The next character after the slash. */
const END = `${namespaces.replica}member0`;

/** What the configuration of this server says. */
export interface ConfiguredAddresses {
  readonly own: ServerEndpoints;
  /** Of all servers that it names. */
  readonly servers: ReadonlyMap<number, ServerEndpoints>;
  /** Those that somebody has changed there since this server last read it: the state may not know it yet. */
  readonly changed: ReadonlySet<number>;
}

/**
 * Where servers are. At first each server goes by its configuration. The first command that adds or moves a server has all places
 * written into the replicated state, and from then on they hold for everybody. Before that, a configuration may name other addresses on
 * each machine, as behind address translation.
 */
export class AddressBook {
  readonly #storage: StateStorage;
  readonly #configured: ReadonlyMap<number, ServerEndpoints>;
  readonly #changed: Set<number>;
  /** Undefined where servers have no places, as those of `kvraft/raft`. */
  #own: ServerEndpoints | undefined;
  #entries = new Map<number, ServerEntry>();
  /**
   * Where each life of a server last said that it is. The state may be behind; and of a server that moves two lives run, of which either may
   * lead, or have clients to answer.
   */
  readonly #heard = new Map<MemberId, OwnAddress>();
  /** The servers, or where they are, have changed. */
  onChange: () => void = () => undefined;

  constructor(storage: StateStorage, configured?: ConfiguredAddresses) {
    this.#storage = storage;
    this.#own = configured?.own;
    this.#configured = configured?.servers ?? new Map();
    this.#changed = new Set(configured?.changed);
    this.#read();
  }

  /** Whether the state says where servers are. */
  get isReplicated(): boolean {
    return this.#entries.size > 0;
  }

  /** What this server says of itself. */
  get own(): OwnAddress | undefined {
    return this.#own && { ...this.#own, isReplicated: this.isReplicated };
  }

  /** It is reached at another place than it was started for. */
  set own(place: ServerEndpoints | undefined) {
    this.#own = place;
    this.onChange();
  }

  get entries(): ReadonlyMap<number, ServerEntry> {
    return this.#entries;
  }

  entryOf(server: number): ServerEntry | undefined {
    return this.#entries.get(server);
  }

  /** Where clients find each server. */
  get servers(): Map<number, ServerEndpoints> {
    if (!this.isReplicated) return new Map(this.#configured);
    const known = [...this.#entries].flatMap(([server, { at }]) =>
      at === null ? [] : [[server, at] as const],
    );
    return new Map(known.toSorted(([a], [b]) => a - b));
  }

  /** The servers that were changed in the configuration, and of which the state has said nothing since. */
  get unsettled(): ReadonlySet<number> {
    return this.#changed;
  }

  /** Everywhere where other servers look for each server. */
  get addresses(): Map<number, ServerEndpoints[]> {
    const heard = [...this.#heard.keys()].map(serverOf);
    const ids = new Set([...this.#configured.keys(), ...this.#entries.keys(), ...heard]);
    return new Map([...ids].map((server) => [server, this.addressesOf(server)]));
  }

  /** The same for one of them. */
  addressesOf(server: number): ServerEndpoints[] {
    const entry = this.#entries.get(server);
    const places: ServerEndpoints[] = [];
    const add = (place: ServerEndpoints | null | undefined): void => {
      if (place != null && !places.some((known) => isSameEndpoints(known, place))) places.push(place);
    };
    add(entry?.at);
    add(entry?.to);
    for (const [member, place] of this.#heard)
      if (serverOf(member) === server && (place.isReplicated || this.isReplicated)) add(place);
    if (entry === undefined || this.#changed.has(server)) add(this.#configured.get(server));
    return places;
  }

  /** Reads the state anew, after a snapshot was installed. */
  load(): void {
    this.#read();
    this.onChange();
  }

  apply({ entries }: ServersRecord): void {
    for (const [id, entry] of Object.entries(entries)) {
      const server = Number(id);
      if (entry === null) this.#forget(server);
      else {
        this.#entries.set(server, entry);
        this.#storage.put(PREFIX + id, Buffer.from(JSON.stringify(entry), 'utf8'));
      }
      this.#changed.delete(server);
    }
    this.onChange();
  }

  /**
   * Only these are members now: of a server that was one, nothing more is known. `hasLeft` tells whether a life was one: any other may come
   * later in the log.
   */
  retain(conf: ConfState, hasLeft: (life: MemberId) => boolean): void {
    const members = membersOf(conf);
    const servers = members.map(serverOf);
    const gone = [...this.#entries].filter(([server, { at }]) => at !== null && !servers.includes(server));
    for (const [server] of gone) this.#forget(server);
    const isOver = (life: MemberId): boolean =>
      !members.includes(life) && (hasLeft(life) || !isLatest(life, conf));
    const over = [...this.#heard.keys()].filter(isOver);
    for (const life of over) this.#heard.delete(life);
    if (gone.length + over.length > 0) this.onChange();
  }

  /** Whether others can go by what a server says of itself: one may call itself localhost that is on another machine. */
  believes(server: number, { host }: ServerEndpoints): boolean {
    const { at, to } = this.#entries.get(server) ?? { at: this.#configured.get(server) };
    const known = [at, to].filter((place) => place != null);
    return !isLoopback(host) || known.length === 0 || known.some((place) => isLoopback(place.host));
  }

  /** A server that was admitted says where it is. One that was down while the others moved is told so by them. */
  hear(member: MemberId, place: OwnAddress): void {
    const before = this.addressesOf(serverOf(member));
    this.#heard.set(member, place);
    const now = this.addressesOf(serverOf(member));
    const isKnown = (each: ServerEndpoints): boolean => before.some((known) => isSameEndpoints(known, each));
    if (now.length !== before.length || !now.every(isKnown)) this.onChange();
  }

  #forget(server: number): void {
    this.#entries.delete(server);
    this.#storage.delete(PREFIX + String(server));
  }

  #read(): void {
    this.#entries = new Map();
    for (const [key, value] of this.#storage.range({ start: PREFIX, end: END })) {
      const entry = JSON.parse(Buffer.from(value).toString('utf8')) as ServerEntry;
      this.#entries.set(Number(key.slice(PREFIX.length)), entry);
    }
  }
}
