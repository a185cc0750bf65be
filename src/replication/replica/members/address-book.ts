import { isLoopback } from '../../../base/loopback.ts';
import { isSameEndpoints, type OwnAddress, type ServerEndpoints } from '../../net/server-address.ts';
import { NO_MEMBER, serverOf, type ConfState, type Entry, type MemberId } from '../../raft/types.ts';
import { namespaces, type StateStorage } from '../../../storage/store/store.ts';
import { recordOf, type ServerEntry, type ServersRecord, type WitnessSet } from '../log/envelope.ts';
import { isLatest, membersOf } from './membership.ts';

const PREFIX = `${namespaces.replica}member/`;
/** The exclusive end of the `PREFIX` range: `0` is the character after the slash. */
const END = `${namespaces.replica}member0`;
const WITNESSES_KEY = `${namespaces.replica}witnesses`;

const NO_WITNESSES: WitnessSet = { epoch: 0, ids: [], tieBreaker: NO_MEMBER };
const NO_SERVERS: ReadonlyMap<number, ServerEndpoints> = new Map();

/** The addresses in this server's configuration. */
export interface ConfiguredAddresses {
  readonly own: ServerEndpoints;
  /** The endpoints of all configured servers, by id. */
  readonly servers: ReadonlyMap<number, ServerEndpoints>;
  /** The last known members. They replace `servers` until the state has addresses, as after a rebuild. */
  readonly recorded?: ReadonlyMap<number, ServerEndpoints> | undefined;
  /**
   * The servers whose address was edited since this server last read the configuration. The state may not
   * have the edits yet.
   */
  readonly changed: ReadonlySet<number>;
}

/**
 * The addresses of all servers. At first each server uses its own configuration. The first command that adds
 * or moves a server writes all addresses to the replicated state, and from then on those apply everywhere.
 * Until then, the configurations may use different addresses on each machine, for example behind NAT.
 */
export class AddressBook {
  readonly #storage: StateStorage;
  readonly #given: ConfiguredAddresses | undefined;
  readonly #changed: Set<number>;
  /** This server's endpoints. Undefined for servers without managed addresses, such as those of `kvraft/raft`. */
  #own: ServerEndpoints | undefined;
  #entries = new Map<number, ServerEntry>();
  /**
   * The address that each incarnation last announced in a handshake. The state may be outdated, and during a
   * move two incarnations run, either of which may be the leader or still have clients.
   */
  readonly #heard = new Map<MemberId, OwnAddress>();
  /** Whether the log has had a record with addresses, which may not be applied yet. */
  #isLogged = false;
  /** See `replicasMin`. Null if no entry has `voting`. */
  #replicasMin: number | null = null;
  #witnesses = NO_WITNESSES;
  /** Called when the set of servers or any of their addresses has changed. */
  onChange: () => void = () => undefined;

  constructor(storage: StateStorage, configured?: ConfiguredAddresses) {
    this.#storage = storage;
    this.#own = configured?.own;
    this.#given = configured;
    this.#changed = new Set(configured?.changed);
    this.#read();
  }

  get #configured(): ReadonlyMap<number, ServerEndpoints> {
    const { servers = NO_SERVERS, recorded = servers } = this.#given ?? {};
    return this.isReplicated ? servers : recorded;
  }

  /** Whether the replicated state holds the addresses. */
  get isReplicated(): boolean {
    return this.#entries.size > 0;
  }

  /**
   * Whether a server may have moved, so that announced addresses are needed. A move can be committed although no
   * running server knows that, and they cannot find out without a leader.
   */
  get #mayHaveMoves(): boolean {
    return this.isReplicated || this.#isLogged;
  }

  /** Whether the leader decides for at least one server if it votes. */
  get assignsVotes(): boolean {
    return this.#replicasMin !== null;
  }

  /** The highest `replicasMin` of the servers that have joined. */
  get replicasMin(): number {
    return this.#replicasMin ?? 0;
  }

  get witnesses(): WitnessSet {
    return this.#witnesses;
  }

  /** The address that this server announces in handshakes. */
  get own(): OwnAddress | undefined {
    return this.#own && { ...this.#own, isReplicated: this.#mayHaveMoves };
  }

  /** Sets the announced address when this server turns out to be reachable at another one than it started with. */
  set own(endpoints: ServerEndpoints | undefined) {
    this.#own = endpoints;
    this.onChange();
  }

  get entries(): ReadonlyMap<number, ServerEntry> {
    return this.#entries;
  }

  entryOf(server: number): ServerEntry | undefined {
    return this.#entries.get(server);
  }

  /** The endpoints that clients use for each server. */
  get servers(): Map<number, ServerEndpoints> {
    if (!this.isReplicated) return new Map(this.#configured);
    const known = [...this.#entries].flatMap(([server, { at }]) =>
      at === null ? [] : [[server, at] as const],
    );
    return new Map(known.toSorted(([a], [b]) => a - b));
  }

  /** The servers whose address was edited in the configuration and has not been updated in the state since. */
  get unsettled(): ReadonlySet<number> {
    return this.#changed;
  }

  /** All addresses at which peers try to reach each server. */
  get addresses(): Map<number, ServerEndpoints[]> {
    const heard = [...this.#heard.keys()].map(serverOf);
    const ids = new Set([...this.#configured.keys(), ...this.#entries.keys(), ...heard]);
    return new Map([...ids].map((server) => [server, this.addressesOf(server)]));
  }

  /** All addresses at which peers try to reach one server. */
  addressesOf(server: number): ServerEndpoints[] {
    const entry = this.#entries.get(server);
    const addresses: ServerEndpoints[] = [];
    const add = (endpoints: ServerEndpoints | null | undefined): void => {
      if (endpoints != null && !addresses.some((known) => isSameEndpoints(known, endpoints)))
        addresses.push(endpoints);
    };
    add(entry?.at);
    add(entry?.to);
    for (const [member, endpoints] of this.#heard)
      if (serverOf(member) === server && (endpoints.isReplicated || this.#mayHaveMoves)) add(endpoints);
    if (entry === undefined || this.#changed.has(server)) add(this.#configured.get(server));
    return this.assignsVotes
      ? addresses.filter((each) => (this.#ownerOf(each) ?? server) === server)
      : addresses;
  }

  /** The server that has announced an address last. A container passes its address on to one with another id. */
  #ownerOf(endpoints: ServerEndpoints): number | undefined {
    const [member] = [...this.#heard].findLast(([, each]) => isSameEndpoints(each, endpoints)) ?? [];
    return member === undefined ? undefined : serverOf(member);
  }

  /** Reloads the addresses from the state after a snapshot is installed. */
  load(): void {
    this.#read();
    this.onChange();
  }

  /** Takes note of log entries that are not applied yet: those found at the start, and those appended since. */
  logged(entries: readonly Entry[]): void {
    if (this.#mayHaveMoves || !entries.some(hasAddresses)) return;
    this.#isLogged = true;
    this.onChange();
  }

  apply({ entries, witnesses }: ServersRecord): void {
    if (witnesses !== undefined) {
      this.#witnesses = witnesses;
      this.#storage.put(WITNESSES_KEY, Buffer.from(JSON.stringify(witnesses), 'utf8'));
    }
    for (const [id, entry] of Object.entries(entries)) {
      const server = Number(id);
      if (entry === null) this.#forget(server);
      else {
        this.#entries.set(server, entry);
        this.#storage.put(PREFIX + id, Buffer.from(JSON.stringify(entry), 'utf8'));
      }
      this.#changed.delete(server);
    }
    this.#summarize();
    this.onChange();
  }

  /**
   * Drops the addresses of servers that are no longer members of `conf`. `hasLeft` tells whether an
   * incarnation was removed; any other non-member may still be added later in the log.
   */
  retain(conf: ConfState, hasLeft: (incarnation: MemberId) => boolean): void {
    const members = membersOf(conf);
    const servers = members.map(serverOf);
    const gone = [...this.#entries].filter(([server, { at }]) => at !== null && !servers.includes(server));
    for (const [server] of gone) this.#forget(server);
    this.#summarize();
    const isOver = (incarnation: MemberId): boolean =>
      !members.includes(incarnation) && (hasLeft(incarnation) || !isLatest(incarnation, conf));
    const over = [...this.#heard.keys()].filter(isOver);
    for (const incarnation of over) this.#heard.delete(incarnation);
    if (gone.length + over.length > 0) this.onChange();
  }

  /**
   * Whether peers can use the address that a server announces. A server on another machine may announce
   * itself as localhost.
   */
  isUsableAddress(server: number, { host }: ServerEndpoints): boolean {
    const { at, to } = this.#entries.get(server) ?? { at: this.#configured.get(server) };
    const known = [at, to].filter((endpoints) => endpoints != null);
    return !isLoopback(host) || known.length === 0 || known.some((endpoints) => isLoopback(endpoints.host));
  }

  /**
   * Records the address that an admitted peer announced. This is how a server that was down learns that
   * others have moved.
   */
  hear(member: MemberId, endpoints: OwnAddress): void {
    const before = this.addressesOf(serverOf(member));
    // The order of the map shows who has announced an address last.
    if (this.assignsVotes) this.#heard.delete(member);
    this.#heard.set(member, endpoints);
    const now = this.addressesOf(serverOf(member));
    const isKnown = (each: ServerEndpoints): boolean => before.some((known) => isSameEndpoints(known, each));
    if (this.assignsVotes || now.length !== before.length || !now.every(isKnown)) this.onChange();
  }

  #forget(server: number): void {
    this.#entries.delete(server);
    this.#storage.delete(PREFIX + String(server));
  }

  #read(): void {
    const witnesses = this.#storage.get(WITNESSES_KEY);
    this.#witnesses =
      witnesses === undefined
        ? NO_WITNESSES
        : (JSON.parse(Buffer.from(witnesses).toString('utf8')) as WitnessSet);
    this.#entries = new Map();
    for (const [key, value] of this.#storage.range({ start: PREFIX, end: END })) {
      const entry = JSON.parse(Buffer.from(value).toString('utf8')) as ServerEntry;
      this.#entries.set(Number(key.slice(PREFIX.length)), entry);
    }
    this.#summarize();
  }

  /** The results are stored, because every Redis write needs them. */
  #summarize(): void {
    const wanted = [...this.#entries.values()].flatMap(({ at, voting }) =>
      voting === undefined ? [] : at === null ? 0 : voting.replicasMin,
    );
    this.#replicasMin = wanted.length === 0 ? null : Math.max(...wanted);
  }
}

const hasAddresses = (entry: Entry): boolean => recordOf(entry)?.record === 'servers';
