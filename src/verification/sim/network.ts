import { crc32 } from 'node:zlib';
import type { Prng } from '../../base/prng.ts';
import { OLDEST_RELEASE, RELEASE_1, supports } from '../../common/releases.ts';
import { generationOf, serverOf, type MemberId } from '../../replication/raft/types.ts';
import {
  channelOf,
  isOtherCluster,
  type PeerIdentity,
  type PeerMessage,
  type Transport,
  type TransportHandler,
} from '../../replication/net/transport.ts';
import { CloneCheck, type Claimant, type Incumbent } from '../../replication/net/clone-check.ts';
import { BulkLink, type BulkLimits } from './bulk-link.ts';
import type { SimProcess } from './process.ts';
import type { Scheduling } from './scheduler.ts';

/** The network faults of one simulation. Probabilities are per message. */
export interface NetworkFaults {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  readonly loss: number;
  readonly repetition: number;
  /** Whether messages between two servers may overtake one another. */
  readonly reordering: boolean;
  /** The probability that a message is delayed by up to `slowMsMax`. */
  readonly slowness: number;
  readonly slowMsMax: number;
}

/** A network that only delays messages. */
export const reliableNetwork = (delayMsMin: number, delayMsMax: number): NetworkFaults => ({
  delayMsMin,
  delayMsMax,
  loss: 0,
  repetition: 0,
  reordering: false,
  slowness: 0,
  slowMsMax: 0,
});

/** Counts of messages and of the faults applied to them. */
export interface NetworkCounts {
  sent: number;
  lost: number;
  repeated: number;
  slowed: number;
  /** Messages that were sent across a partition. */
  cut: number;
  bytes: number;
}

/** The wire format, so that a simulated server receives exactly what a real one would. */
export interface WireFormat {
  encode(message: PeerMessage): Uint8Array;
  decode(bytes: Uint8Array): PeerMessage;
}

const RECONNECT_MS = 20;
const INTRODUCE_EVERY_MS = 100;

/**
 * The network of a simulated cluster. A machine's ID is its server's configured ID. The second machine of a
 * moving server has its own ID.
 */
export class SimNetwork {
  readonly #scheduler: Scheduling;
  readonly #prng: Prng;
  readonly #format: WireFormat;
  /** The transport of each running machine, by machine ID. */
  readonly #endpoints = new Map<number, SimTransport>();
  /** The transports on second machines, by server ID. */
  readonly #second = new Map<number, SimTransport>();
  /** The blocked directions, as `from>to`. */
  readonly #cut = new Set<string>();
  /** The extra delay of each direction. */
  readonly #slow = new Map<string, number>();
  /** The directions whose bulk channel has been limited. In all others, both channels share one order. */
  readonly #bulkLinks = new Map<string, BulkLink>();
  /** The arrival time of the last message in each direction, used to preserve order. */
  readonly #lastArrivalMs = new Map<string, number>();
  /** The machines that run a clone. They can dial, but no server has their address. */
  readonly clones = new Set<number>();
  readonly counts: NetworkCounts = { sent: 0, lost: 0, repeated: 0, slowed: 0, cut: 0, bytes: 0 };
  faults: NetworkFaults;
  /** Called with every message and the checksum of its bytes when it arrives. */
  onDelivery: (from: number, to: number, message: PeerMessage, checksum: number) => void = () => undefined;
  /** Called with every message when it is sent. `arrivesMs` is null if it will never arrive. */
  onDeparture: (from: number, to: number, message: PeerMessage, arrivesMs: number | null) => void = () =>
    undefined;
  /** Called when a link is cut, restored or slowed down. */
  onLinksChange: () => void = () => undefined;

  constructor(scheduler: Scheduling, prng: Prng, format: WireFormat, faults: NetworkFaults) {
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#format = format;
    this.faults = faults;
  }

  /** Creates the transport for one process of a server. */
  attach(machine: number, serverId: number, process: SimProcess): SimTransport {
    const transport = new SimTransport(this, { machine, serverId }, process);
    this.#endpoints.set(machine, transport);
    if (machine !== serverId && !this.clones.has(machine)) this.#second.set(serverId, transport);
    return transport;
  }

  /** Removes an exited process. The other servers see their connections break. */
  detach(machine: number, serverId: number): void {
    this.#endpoints.delete(machine);
    if (this.clones.has(machine)) return;
    if (machine !== serverId) this.#second.delete(serverId);
    for (const [id, other] of this.#endpoints) {
      this.#bulkLinks.get(`${machine}>${id}`)?.reset();
      this.#bulkLinks.get(`${id}>${machine}`)?.reset();
      const broken = (refused: boolean): void => other.broken({ machine, serverId }, refused);
      other.process.after(this.delayMs(), () => broken(false));
      other.process.after(RECONNECT_MS + this.delayMs(), () => {
        if (!this.#endpoints.has(machine) && !this.isCut(id, machine)) broken(true);
      });
    }
  }

  /** Returns a member's transport if it is running. A moving server has two. */
  #endpointOf(member: MemberId): SimTransport | undefined {
    const server = serverOf(member);
    const second = this.#second.get(server);
    return second?.identity().member === member ? second : this.#endpoints.get(server);
  }

  /** The process that would answer a keepalive from this machine to a member's address, if any. */
  incumbentOf(member: MemberId, from: number): Incumbent | null {
    const target = this.#endpointOf(member);
    if (target === undefined || this.isCut(from, target.machine) || this.isCut(target.machine, from))
      return null;
    return { ...target.claimant, confirm: (done) => done(true) };
  }

  /** Blocks messages in one direction. */
  cut(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`);
    this.onLinksChange();
  }

  /** Undoes `cut`. */
  join(from: number, to: number): void {
    this.#cut.delete(`${from}>${to}`);
    this.onLinksChange();
  }

  isCut(from: number, to: number): boolean {
    return this.#cut.has(`${from}>${to}`);
  }

  /** Adds `ms` of delay to messages in one direction. 0 removes the delay. */
  slowDown(from: number, to: number, ms: number): void {
    this.#slow.set(`${from}>${to}`, ms);
    this.onLinksChange();
  }

  /** Returns the extra delay of messages in one direction. */
  slownessMs(from: number, to: number): number {
    return this.#slow.get(`${from}>${to}`) ?? 0;
  }

  /** Limits the bulk channel in one direction. The control channel is not affected. */
  limitBulk(from: number, to: number, limits: BulkLimits): void {
    const link = this.#bulkLinks.get(`${from}>${to}`) ?? new BulkLink(this.#scheduler);
    link.limits = limits;
    this.#bulkLinks.set(`${from}>${to}`, link);
  }

  /** Partitions the network into groups. A server in no group is isolated. */
  partition(...groups: readonly (readonly number[])[]): void {
    this.heal();
    const ids = [...new Set([...this.#endpoints.keys(), ...groups.flat()])];
    for (const from of ids) {
      for (const to of ids) {
        if (from !== to && !groups.some((group) => group.includes(from) && group.includes(to)))
          this.cut(from, to);
      }
    }
  }

  heal(): void {
    this.#cut.clear();
    this.#slow.clear();
    for (const link of this.#bulkLinks.values()) link.limits = {};
    this.onLinksChange();
  }

  /** Sends a message. Returns false if the recipient is not running or the sender does not know its address. */
  send(from: SimTransport, to: MemberId, message: PeerMessage): boolean {
    const bytes = this.#format.encode(message);
    this.counts.sent++;
    this.counts.bytes += bytes.length;
    const target = this.#endpointOf(to);
    const machine = target?.machine ?? serverOf(to);
    const leaves = (arrivesMs: number | null): void =>
      this.onDeparture(from.machine, machine, message, arrivesMs);
    const isKnown = target === undefined || from.finds(target.serverId, target.host);
    if (this.isCut(from.machine, machine) || !isKnown) {
      this.counts.cut++;
      leaves(null);
      return isKnown;
    }
    if (this.#prng.chance(this.faults.loss)) {
      this.counts.lost++;
      leaves(null);
      return true;
    }
    const isBulk = channelOf(message) === 'bulk';
    const letter = { from, to, sender: from.identity(), bytes, bulkBytes: isBulk ? bytes.length : 0 };
    const link = isBulk ? this.#bulkLinks.get(`${from.machine}>${machine}`) : undefined;
    if (link !== undefined && target !== undefined) {
      return link.push(bytes.length, (bulkBytes, isLast) => {
        if (isLast) leaves(this.#deliver({ ...letter, bulkBytes }));
        else if (!this.isCut(from.machine, machine)) target.countReceived(letter.sender.member, bulkBytes);
      });
    }
    leaves(this.#deliver(letter));
    if (this.#prng.chance(this.faults.repetition)) {
      this.counts.repeated++;
      leaves(this.#deliver(letter));
    }
    return target !== undefined;
  }

  /**
   * Connects a starting process to all others. A new server keeps retrying, because its peers do not contact it until
   * it is a member, and servers without a cluster send nothing before their handshake.
   */
  introduce(from: SimTransport): void {
    for (const other of this.#endpoints.values()) this.#connect(from, other);
    if (from.isNew) from.process.after(INTRODUCE_EVERY_MS, () => this.introduce(from));
  }

  /** Closes both ends of the connections with a server and reconnects. */
  reconnect(from: SimTransport, serverId: number): void {
    for (const other of this.#endpoints.values()) {
      if (other.serverId !== serverId) continue;
      from.forget(other);
      other.forget(from);
      this.#connect(from, other);
    }
  }

  #connect(from: SimTransport, other: SimTransport): void {
    if (other.serverId === from.serverId || this.clones.has(other.machine)) return;
    if (this.isCut(other.machine, from.machine) || this.isCut(from.machine, other.machine)) return;
    const callBack = (): void => {
      from.process.after(this.delayMs(), () => from.admits(other.identity(), other));
    };
    if (from.finds(other.serverId, other.host)) {
      other.process.after(this.delayMs(), () => {
        if (other.admits(from.identity(), from)) callBack();
      });
    } else if (other.finds(from.serverId, from.host)) callBack();
  }

  /** Schedules a message's delivery and returns its arrival time. */
  #deliver({ from, to, sender, bytes, bulkBytes }: Envelope): number {
    // Connections end with their process, so a message never reaches the recipient's next process.
    const receiver = this.#endpointOf(to);
    const machine = receiver?.machine ?? serverOf(to);
    const pair = `${from.machine}>${machine}`;
    let atMs = this.#scheduler.nowMs + this.delayMs() + (this.#slow.get(pair) ?? 0);
    if (this.#prng.chance(this.faults.slowness)) {
      this.counts.slowed++;
      atMs += this.#prng.float() * this.faults.slowMsMax;
    }
    if (!this.faults.reordering) {
      atMs = Math.max(atMs, this.#lastArrivalMs.get(pair) ?? 0);
      this.#lastArrivalMs.set(pair, atMs);
    }
    this.#scheduler.schedule(atMs - this.#scheduler.nowMs, () => {
      if (receiver === undefined || this.isCut(from.machine, machine)) return;
      receiver.process.enter(() => {
        const message = this.#format.decode(new Uint8Array(bytes));
        this.onDelivery(from.machine, machine, message, crc32(bytes));
        receiver.countReceived(sender.member, bulkBytes);
        receiver.receive(to, sender, message, from);
      });
    });
    return atMs;
  }

  /** Draws whether a packet sent now is lost. */
  loses(): boolean {
    return this.#prng.chance(this.faults.loss);
  }

  /** Draws the latency of a packet sent now. */
  delayMs(): number {
    const { delayMsMin, delayMsMax } = this.faults;
    return delayMsMin + this.#prng.float() * (delayMsMax - delayMsMin);
  }
}

/** A message in flight. */
interface Envelope {
  readonly from: SimTransport;
  readonly to: MemberId;
  /** The sender's identity at the time of sending. */
  readonly sender: PeerIdentity;
  readonly bytes: Uint8Array;
  /** The bytes that the delivery adds to `receivedBytes`. Earlier packets of the message are already counted. */
  readonly bulkBytes: number;
}

/** Which server runs on which machine. */
interface Placement {
  readonly machine: number;
  readonly serverId: number;
}

/** One process's end of the simulated network. */
export class SimTransport implements Transport {
  readonly machine: number;
  readonly serverId: number;
  readonly process: SimProcess;
  readonly #network: SimNetwork;
  /**
   * This server's address, and whether it knows that another server is at a given address. It may not know of
   * a move yet.
   */
  host = '';
  finds: (serverId: number, host: string) => boolean = () => true;
  /** Called with every outgoing message. */
  onSend: (message: PeerMessage) => void = () => undefined;
  readonly #receivedBytes = new Map<MemberId, number>();
  readonly #cloneCheck: CloneCheck;
  #handler: TransportHandler | null = null;
  /** What the server on each machine introduced itself as, and whether it was admitted. */
  readonly #peers = new Map<
    number,
    { readonly serverId: number; readonly name: string; readonly admitted: boolean }
  >();

  constructor(network: SimNetwork, { machine, serverId }: Placement, process: SimProcess) {
    this.#network = network;
    this.machine = machine;
    this.serverId = serverId;
    this.process = process;
    this.#cloneCheck = new CloneCheck(process.clock, (member) => network.incumbentOf(member, machine));
  }

  get claimant(): Claimant {
    const { machine } = this;
    return {
      identity: this.identity(),
      process: { id: String(machine), pid: 1 },
      address: `machine ${machine}`,
    };
  }

  start(handler: TransportHandler): void {
    this.#handler = handler;
    this.#network.introduce(this);
  }

  send(to: MemberId, message: PeerMessage): boolean {
    if (!this.process.alive) return false;
    this.onSend(message);
    if (this.process.aheadMs === 0) return this.#network.send(this, to, message);
    this.process.emit(() => this.#network.send(this, to, message));
    return true;
  }

  connected(serverId: number): boolean {
    for (const peer of this.#peers.values()) if (peer.serverId === serverId && peer.admitted) return true;
    return false;
  }

  receivedBytes(from: MemberId): number {
    return this.#receivedBytes.get(from) ?? 0;
  }

  /** Counts bytes that have arrived on the bulk channel. */
  countReceived(from: MemberId, bytes: number): void {
    this.#receivedBytes.set(from, this.receivedBytes(from) + bytes);
  }

  dismiss(serverId: number): void {
    this.#network.reconnect(this, serverId);
  }

  /** Forgets a peer, so that the handshake must be repeated. */
  forget({ machine }: SimTransport): void {
    this.#peers.delete(machine);
  }

  close(done: () => void): void {
    this.#handler = null;
    this.process.after(0, done);
  }

  /** Whether other servers may not know yet that they should contact this one. */
  get isNew(): boolean {
    const { member, clusterId } = this.identity();
    return clusterId === '' || generationOf(member) > 0;
  }

  /** Returns the identity that this end presents to its peers. */
  identity(): PeerIdentity {
    return (
      this.#handler?.identity() ?? {
        clusterId: '',
        member: this.serverId,
        incarnation: '',
        release: OLDEST_RELEASE,
        needs: RELEASE_1,
      }
    );
  }

  /** Handles an incoming message. */
  receive(to: MemberId, sender: PeerIdentity, message: PeerMessage, source: SimTransport): void {
    const handler = this.#handler;
    if (handler === null || to !== handler.identity().member) return;
    if (this.admits(sender, source)) handler.onMessage(sender.member, message);
  }

  /** Performs the handshake if the peer is new or its identity has changed. Returns whether the peer is admitted. */
  admits(sender: PeerIdentity, source: SimTransport): boolean {
    const handler = this.#handler;
    if (handler === null) return false;
    const { machine, serverId } = source;
    if (this.#network.clones.has(machine)) return this.#admitsClone(source) && handler.admit(sender) === null;
    const name = `${sender.member}/${sender.incarnation}/${sender.clusterId}/${sender.release}`;
    let peer = this.#peers.get(machine);
    if (peer?.name !== name) {
      // A message from an exited process is not a handshake: the server's next process has the same identity.
      if (!source.process.alive) return false;
      // This refusal is not remembered, because the next attempt compares what has been committed by then.
      if (!this.#sharesHistoryWith(source, handler)) return false;
      const admitted = source.#welcomes(handler.identity()) && handler.admit(sender) === null;
      peer = { serverId, name, admitted };
      this.#peers.set(machine, peer);
      if (peer.admitted) handler.onConnected(sender.member);
    }
    return peer.admitted;
  }

  /** Lets both ends compare their histories, as far as their builds do. */
  #sharesHistoryWith(source: SimTransport, handler: TransportHandler): boolean {
    const [own, other] = [handler.identity(), source.identity()];
    if (isOtherCluster(own.clusterId, other.clusterId)) return true;
    if (!supports(Math.min(own.release, other.release), 'comparedHistories')) return true;
    const ours = handler.history?.();
    const theirs = source.#handler?.history?.();
    if (!ours || !theirs) return true;
    let isShared = true;
    source.process.run(() => (isShared = !source.#handler?.compareHistory?.(this.serverId, ours)));
    return !handler.compareHistory?.(source.serverId, theirs) && isShared;
  }

  /** Checks at every message, because a real server disconnects a clone as soon as it reaches the original. */
  #admitsClone(clone: SimTransport): boolean {
    let isAdmitted = false;
    this.#cloneCheck.check(clone.claimant, (rejection) => {
      isAdmitted = rejection === null;
      if (rejection?.kind === 'cloned')
        clone.process.after(this.#network.delayMs(), () => clone.#handler?.onCloned?.(rejection.reason));
    });
    return isAdmitted;
  }

  /** Whether the process at this end is alive and admits a peer with this identity. */
  #welcomes(peer: PeerIdentity): boolean {
    let isWelcome = false;
    // Run in this end's process, because admitting a peer can write to disk and crash it.
    this.process.run(() => {
      isWelcome = this.#handler?.admit(peer) === null;
    });
    return isWelcome && this.process.alive;
  }

  broken({ machine, serverId }: Placement, refused: boolean): void {
    this.#peers.delete(machine);
    this.#handler?.onDisconnected(serverId, refused);
  }
}
