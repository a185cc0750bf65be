import { crc32 } from 'node:zlib';
import type { Prng } from '../../base/prng.ts';
import { RELEASE_1 } from '../../base/releases.ts';
import { generationOf, serverOf, type MemberId } from '../../raft/types.ts';
import type { PeerIdentity, PeerMessage, Transport, TransportHandler } from '../../net/transport.ts';
import type { SimProcess } from './process.ts';
import type { Scheduling } from './scheduler.ts';

/** Faults of the network of one world. Chances are per message. */
export interface NetworkFaults {
  readonly delayMsMin: number;
  readonly delayMsMax: number;
  readonly loss: number;
  readonly repetition: number;
  /** Whether messages between two servers may overtake one another. */
  readonly reordering: boolean;
  /** Some messages take this much longer. */
  readonly slowness: number;
  readonly slowMsMax: number;
}

/** What was done to messages. */
export interface NetworkCounts {
  sent: number;
  lost: number;
  repeated: number;
  slowed: number;
  /** Sent into a partition. */
  cut: number;
  bytes: number;
}

/** The wire format, so that what arrives is what a real server would have received. */
export interface WireFormat {
  encode(message: PeerMessage): Uint8Array;
  decode(bytes: Uint8Array): PeerMessage;
}

const RECONNECT_MS = 20;
const INTRODUCE_EVERY_MS = 100;

/**
 * The network of a simulated cluster. Machines are known by the configured ids of their servers; the second one of a server that moves has
 * an id of its own.
 */
export class SimNetwork {
  readonly #scheduler: Scheduling;
  readonly #prng: Prng;
  readonly #format: WireFormat;
  /** By machine. */
  readonly #endpoints = new Map<number, SimTransport>();
  /** By server: the ends at second machines. */
  readonly #second = new Map<number, SimTransport>();
  /** Ordered pairs `from>to` that nothing passes. */
  readonly #cut = new Set<string>();
  /** How much longer messages between ordered pairs take. */
  readonly #slow = new Map<string, number>();
  /** When the last message of a pair arrives, where order is kept. */
  readonly #lastArrivalMs = new Map<string, number>();
  readonly counts: NetworkCounts = { sent: 0, lost: 0, repeated: 0, slowed: 0, cut: 0, bytes: 0 };
  faults: NetworkFaults;
  /** Sees every message at the moment of its arrival, with the checksum of its bytes. */
  onDelivery: (from: number, to: number, message: PeerMessage, checksum: number) => void = () => undefined;
  /** Sees every message as it leaves, and when it is to arrive; null: it never does. */
  onDeparture: (from: number, to: number, message: PeerMessage, arrivesMs: number | null) => void = () =>
    undefined;
  /** Called when other servers than before are cut off from one another, or slower to reach. */
  onLinksChange: () => void = () => undefined;

  constructor(scheduler: Scheduling, prng: Prng, format: WireFormat, faults: NetworkFaults) {
    this.#scheduler = scheduler;
    this.#prng = prng;
    this.#format = format;
    this.faults = faults;
  }

  /** The transport of one process of a server. */
  attach(machine: number, serverId: number, process: SimProcess): SimTransport {
    const transport = new SimTransport(this, { machine, serverId }, process);
    this.#endpoints.set(machine, transport);
    if (machine !== serverId) this.#second.set(serverId, transport);
    return transport;
  }

  /** The process is gone; the others see their connections break. */
  detach(machine: number, serverId: number): void {
    this.#endpoints.delete(machine);
    if (machine !== serverId) this.#second.delete(serverId);
    for (const [id, other] of this.#endpoints) {
      const broken = (refused: boolean): void => other.broken({ machine, serverId }, refused);
      other.process.after(this.delayMs(), () => broken(false));
      other.process.after(RECONNECT_MS + this.delayMs(), () => {
        if (!this.#endpoints.has(machine) && !this.isCut(id, machine)) broken(true);
      });
    }
  }

  /** Where a member is, as far as it runs: a server that moves is there twice. */
  #endpointOf(member: MemberId): SimTransport | undefined {
    const server = serverOf(member);
    const second = this.#second.get(server);
    return second?.identity().member === member ? second : this.#endpoints.get(server);
  }

  /** Nothing passes from one to the other any more, in this direction. */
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

  /** What is sent from one to the other takes longer by this, from now on; 0: no longer. */
  slowDown(from: number, to: number, ms: number): void {
    this.#slow.set(`${from}>${to}`, ms);
    this.onLinksChange();
  }

  /** By how much longer messages from one to the other take. */
  slownessMs(from: number, to: number): number {
    return this.#slow.get(`${from}>${to}`) ?? 0;
  }

  /** Only servers of the same group reach one another; those of no group reach nobody. */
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
    this.onLinksChange();
  }

  /** False: nobody is there who could get it, or nobody knows where. */
  send(from: SimTransport, to: MemberId, message: PeerMessage): boolean {
    const bytes = this.#format.encode(message);
    this.counts.sent++;
    this.counts.bytes += bytes.length;
    const target = this.#endpointOf(to);
    const machine = target?.machine ?? serverOf(to);
    const leaves = (arrivesMs: number | null): void =>
      this.onDeparture(from.machine, machine, message, arrivesMs);
    const isKnown = target === undefined || from.finds(target.serverId, target.place);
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
    const letter = { from, to, sender: from.identity(), bytes };
    leaves(this.#deliver(letter));
    if (this.#prng.chance(this.faults.repetition)) {
      this.counts.repeated++;
      leaves(this.#deliver(letter));
    }
    return target !== undefined;
  }

  /**
   * Every process makes connections when it starts. New ones do so again and again: nobody sends to a rebuilt server before it is a member, nor
   * do servers without a cluster before they have met.
   */
  introduce(from: SimTransport): void {
    for (const other of this.#endpoints.values()) this.#connect(from, other);
    if (from.isNew) from.process.after(INTRODUCE_EVERY_MS, () => this.introduce(from));
  }

  /** Both ends of the connections with a server are closed, and made anew. */
  reconnect(from: SimTransport, serverId: number): void {
    for (const other of this.#endpoints.values()) {
      if (other.serverId !== serverId) continue;
      from.forget(other);
      other.forget(from);
      this.#connect(from, other);
    }
  }

  #connect(from: SimTransport, other: SimTransport): void {
    if (other.serverId === from.serverId) return;
    if (this.isCut(other.machine, from.machine) || this.isCut(from.machine, other.machine)) return;
    const callBack = (): void => {
      from.process.after(this.delayMs(), () => from.admits(other.identity(), other));
    };
    if (from.finds(other.serverId, other.place)) {
      other.process.after(this.delayMs(), () => {
        if (other.admits(from.identity(), from)) callBack();
      });
    } else if (other.finds(from.serverId, from.place)) callBack();
  }

  /** Returns when the message will be there. */
  #deliver({ from, to, sender, bytes }: Letter): number {
    // Connections end with a process: nothing that was sent to it reaches the next one.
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
        receiver.receive(to, sender, message, from);
      });
    });
    return atMs;
  }

  /** Draws whether something that is sent now gets lost. */
  loses(): boolean {
    return this.#prng.chance(this.faults.loss);
  }

  /** Draws how long something that is sent now is under way. */
  delayMs(): number {
    const { delayMsMin, delayMsMax } = this.faults;
    return delayMsMin + this.#prng.float() * (delayMsMax - delayMsMin);
  }
}

/** A message on its way. */
interface Letter {
  readonly from: SimTransport;
  readonly to: MemberId;
  /** Who sent it, as he was then. */
  readonly sender: PeerIdentity;
  readonly bytes: Uint8Array;
}

/** Which server runs on which machine. */
interface Seat {
  readonly machine: number;
  readonly serverId: number;
}

/** One server's end of the simulated network, for one life of its process. */
export class SimTransport implements Transport {
  readonly machine: number;
  readonly serverId: number;
  readonly process: SimProcess;
  readonly #network: SimNetwork;
  /** Where it is, and whether it looks for a server at a place: not everybody knows who has moved. */
  place = '';
  finds: (serverId: number, place: string) => boolean = () => true;
  /** Sees every message as it leaves. */
  onSend: (message: PeerMessage) => void = () => undefined;
  #handler: TransportHandler | null = null;
  /** What the server on each machine introduced itself as, and whether it was admitted. */
  readonly #peers = new Map<
    number,
    { readonly serverId: number; readonly name: string; readonly admitted: boolean }
  >();

  constructor(network: SimNetwork, { machine, serverId }: Seat, process: SimProcess) {
    this.#network = network;
    this.machine = machine;
    this.serverId = serverId;
    this.process = process;
  }

  start(handler: TransportHandler): void {
    this.#handler = handler;
    this.#network.introduce(this);
  }

  send(to: MemberId, message: PeerMessage): boolean {
    if (!this.process.alive) return false;
    this.onSend(message);
    return this.#network.send(this, to, message);
  }

  connected(serverId: number): boolean {
    for (const peer of this.#peers.values()) if (peer.serverId === serverId && peer.admitted) return true;
    return false;
  }

  dismiss(serverId: number): void {
    this.#network.reconnect(this, serverId);
  }

  /** They have to introduce themselves to each other again. */
  forget({ machine }: SimTransport): void {
    this.#peers.delete(machine);
  }

  close(done: () => void): void {
    this.#handler = null;
    this.process.after(0, done);
  }

  /** Whether others may not know yet that they have something to say to it. */
  get isNew(): boolean {
    const { member, clusterId } = this.identity();
    return clusterId === '' || generationOf(member) > 0;
  }

  /** Who this end says it is. */
  identity(): PeerIdentity {
    return (
      this.#handler?.identity() ?? {
        clusterId: '',
        member: this.serverId,
        incarnation: '',
        release: 1,
        needs: RELEASE_1,
      }
    );
  }

  /** A message has arrived. */
  receive(to: MemberId, sender: PeerIdentity, message: PeerMessage, source: SimTransport): void {
    const handler = this.#handler;
    if (handler === null || to !== handler.identity().member) return;
    if (this.admits(sender, source)) handler.onMessage(sender.member, message);
  }

  /** Two ends that are new to each other, or others than before, check each other first. */
  admits(sender: PeerIdentity, source: SimTransport): boolean {
    const handler = this.#handler;
    if (handler === null) return false;
    const { machine, serverId } = source;
    const name = `${sender.member}/${sender.incarnation}/${sender.clusterId}/${sender.release}`;
    let peer = this.#peers.get(machine);
    if (peer?.name !== name) {
      // What a process that is gone has sent is no introduction: the next one of its server comes by the same name.
      if (!source.process.alive) return false;
      const admitted = source.#welcomes(handler.identity()) && handler.admit(sender) === null;
      peer = { serverId, name, admitted };
      this.#peers.set(machine, peer);
      if (peer.admitted) handler.onConnected(sender.member);
    }
    return peer.admitted;
  }

  /** Whether the process at this end, if it is still there, talks with one that introduces itself so. */
  #welcomes(peer: PeerIdentity): boolean {
    let isWelcome = false;
    // In its own process: what admitting does to its disk may end it.
    this.process.run(() => {
      isWelcome = this.#handler?.admit(peer) === null;
    });
    return isWelcome && this.process.alive;
  }

  broken({ machine, serverId }: Seat, refused: boolean): void {
    this.#peers.delete(machine);
    this.#handler?.onDisconnected(serverId, refused);
  }
}
