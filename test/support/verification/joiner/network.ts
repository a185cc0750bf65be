/** Machines with addresses and names, any of which can pass to another machine, and the connections between their ports. */
import type { Timer } from '#dist/base/clock.js';
import type { Prng } from '#dist/base/prng.js';
import { KvraftError } from '#dist/common/errors.js';
import { pack, unpack } from '#dist/common/msgpack.js';
import { reconnectDelayMs } from '#dist/replication/net/backoff.js';
import { refusalOfHello, refusalOfWelcome, type PeerHello } from '#dist/replication/net/handshake.js';
import { netLimits } from '#dist/replication/net/net-limits.js';
import { newCounters } from '#dist/replication/net/tcp-context.js';
import type { Address } from '#dist/replication/net/tcp-sockets.js';
import type { Peers, TcpTransportOptions } from '#dist/replication/net/tcp-transport.js';
import type { PeerHistory, PeerMessage, TransportHandler } from '#dist/replication/net/transport.js';
import { NO_MEMBER, serverOf, type MemberId } from '#dist/replication/raft/types.js';
import type { PeerTransport } from '#dist/server/runtime/platform.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { peerWireFormat } from '#dist/verification/sim/wire-format.js';

/** The Redis port of one server, which other servers also use as its peer port. It never opens again once it is closed. */
export interface Port {
  readonly machine: Machine;
  readonly process: SimProcess;
  readonly isOpen: boolean;
  /** Null unless the server accepts peers that have this secret. */
  peerPort(secret: Address['secret']): AddressTransport | null;
  /** Answers a request of `Exchanges`. */
  answer(text: string): Promise<string>;
}

export interface Machine {
  readonly name: string;
  /** Null while the container does not exist. */
  readonly ip: string | null;
  readonly port: Port | null;
  /** Machines can reach each other only if this is equal. */
  readonly side: number;
  /** Whether a firewall drops the new connections to it. */
  readonly isFirewalled?: boolean;
}

type Caller = Pick<Port, 'machine' | 'process'>;

const FORMAT = peerWireFormat();

export const unreachable = (reason: string): KvraftError =>
  new KvraftError('UNREACHABLE', `it cannot be reached (${reason})`, { retryable: true });

export class Network {
  readonly machines: Machine[] = [];
  readonly prng: Prng;
  readonly #delayMsMax: number;

  constructor(prng: Prng, delayMsMax: number) {
    this.prng = prng;
    this.#delayMsMax = delayMsMax;
  }

  delayMs(): number {
    return 0.1 + this.prng.float() * this.#delayMsMax;
  }

  /** Returns `silent` if the packets are dropped, and `refused` if the attempt fails at once. */
  dial(from: Machine, host: string): Port | 'silent' | 'refused' {
    const machine = this.machines.find(({ name, ip }) => ip !== null && (host === name || host === ip));
    if (machine === undefined) return /^\d/.test(host) ? 'silent' : 'refused';
    if (machine.side !== from.side || (machine.isFirewalled === true && machine !== from)) return 'silent';
    return machine.port?.isOpen === true ? machine.port : 'refused';
  }

  connect({ machine, process }: Caller, host: string, timeoutMs: number): Promise<Port> {
    const port = this.dial(machine, host);
    return new Promise((resolve, reject) => {
      process.after(port === 'silent' ? timeoutMs : 2 * this.delayMs(), () =>
        typeof port === 'string' ? reject(unreachable(port)) : resolve(port),
      );
    });
  }

  /** Runs `handle` in the process of a port. Its result is encoded as on the peer port. */
  request(from: Caller, port: Port, timeoutMs: number, handle: () => Promise<unknown>): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const timeout = from.process.after(timeoutMs, () => reject(unreachable('timed out')));
      const reply = (settle: () => void): void => {
        if (from.machine.side !== port.machine.side) return;
        timeout.cancel();
        from.process.after(this.delayMs(), settle);
      };
      const reset = (): void => reply(() => reject(unreachable('reset')));
      if (from.machine.side !== port.machine.side) return;
      if (!port.isOpen) return reset();
      port.process.after(this.delayMs(), () => {
        if (!port.isOpen) return reset();
        handle().then(
          (result) => {
            const bytes = pack(result, 0);
            if (port.process.alive) reply(() => resolve(unpack(bytes)));
            else reset();
          },
          (error: unknown) => {
            if (!port.process.alive) reset();
            else if (error instanceof KvraftError) reply(() => reject(error));
            else
              port.process.run(() => {
                throw error;
              });
          },
        );
      });
    });
  }
}

/** The outgoing connection to one address of a server, like `OutgoingLink`. */
interface Link {
  readonly owner: AddressTransport;
  readonly serverId: number;
  readonly host: string;
  readonly delayMs: number;
  /** Null while it is not established. */
  remote: AddressTransport | null;
  /** The member that was last connected. */
  member: MemberId;
  /** The next attempt, unless one is running. */
  retry: Timer | null;
  failures: number;
  sinceMs: number;
  silentTicks: number;
  isLost: boolean;
  isClosed: boolean;
}

/** Like `TcpTransport`, with its admission of peers, but with one channel and without the check for clones. */
export class AddressTransport implements PeerTransport {
  readonly counters = newCounters();
  readonly dropped = new Map<number, number>();
  readonly refusedClones = [];
  readonly secret: Address['secret'];
  readonly #network: Network;
  readonly #own: Caller;
  readonly #serverId: number;
  readonly #options: TcpTransportOptions;
  readonly #incoming = new Map<MemberId, Link>();
  #links: Link[] = [];
  #peers: Peers;
  #member: MemberId = NO_MEMBER;
  #handler: TransportHandler | null = null;

  constructor(network: Network, own: Caller, options: TcpTransportOptions) {
    this.#network = network;
    this.#own = own;
    this.#options = options;
    this.#serverId = options.serverId;
    this.#peers = options.peers;
    this.secret = options.listen.secret;
  }

  get isStarted(): boolean {
    return this.#handler !== null;
  }

  listen(done: (error: null) => void): void {
    done(null);
  }

  adopt(): void {}

  accepts(secret: Address['secret']): boolean {
    return secret?.current()[0]?.name === this.secret?.current()[0]?.name;
  }

  /** Answers an administrative request. */
  answer(request: unknown): Promise<unknown> {
    return new Promise((resolve, reject) => {
      if (this.#handler === null) return reject(unreachable('refused'));
      this.#options.onAdmin!(request, resolve, '', { fail: reject } as never);
    });
  }

  start(handler: TransportHandler): void {
    this.#handler = handler;
    this.setPeers(this.#peers);
    this.#tick();
  }

  setPeers(peers: Peers): void {
    const removed = [...this.#peers.keys()].filter((id) => !peers.has(id));
    this.#peers = peers;
    if (this.#handler === null) return;
    for (const id of removed) this.#dropIncoming(id);
    const before = this.#links;
    this.#links = [...peers].flatMap(([id, addresses]) =>
      (id === this.#serverId ? [] : addresses).map(
        ({ host }) =>
          before.find((each) => each.serverId === id && each.host === host) ?? this.#link(id, host),
      ),
    );
    for (const link of before) if (!this.#links.includes(link)) this.#closeLink(link);
  }

  send(to: MemberId, message: PeerMessage): boolean {
    const link = this.#links.find(({ member, remote }) => member === to && remote !== null);
    if (link?.remote == null || !this.#own.process.alive) return false;
    const { remote } = link;
    if (remote.#own.machine.side !== this.#own.machine.side) return true;
    const bytes = FORMAT.encode(message);
    const from = this.#member;
    remote.#own.process.after(link.delayMs, () => {
      if (remote.#incoming.get(from) === link) remote.#handler?.onMessage(from, FORMAT.decode(bytes));
    });
    return true;
  }

  connected(serverId: number): boolean {
    return this.#links.some((link) => link.serverId === serverId && link.remote !== null);
  }

  dismiss(serverId: number): void {
    this.#dropIncoming(serverId);
    for (const link of this.#links) if (link.serverId === serverId) this.#closeLink(link);
    this.#links = this.#links.filter(({ isClosed }) => !isClosed);
    this.setPeers(this.#peers);
  }

  /** Repeats all handshakes. */
  renew(): void {
    for (const id of this.#peers.keys()) this.dismiss(id);
  }

  /** The peers notice this at once. After a power loss, they do not. */
  close(done: () => void): void {
    this.#handler = null;
    for (const link of this.#links) this.#closeLink(link);
    this.#links = [];
    this.#dropIncoming(null);
    done();
  }

  #link(serverId: number, host: string): Link {
    const link: Link = {
      ...{ owner: this, serverId, host, delayMs: this.#network.delayMs(), remote: null, member: NO_MEMBER },
      ...{ retry: null, failures: 0, sinceMs: 0, silentTicks: 0, isLost: false, isClosed: false },
    };
    this.#wait(link, 0);
    return link;
  }

  #closeLink(link: Link): void {
    link.retry?.cancel();
    link.isClosed = true;
    link.remote = null;
  }

  #dropIncoming(serverId: number | null): void {
    for (const [member, link] of this.#incoming) {
      if (serverId !== null && serverOf(member) !== serverId) continue;
      this.#incoming.delete(member);
      this.#reset(link);
    }
  }

  /** Closes the incoming end of a link. The caller may have yet to receive the welcome. */
  #reset(link: Link): void {
    const { owner } = link;
    if (owner.#own.machine.side === this.#own.machine.side)
      owner.#own.process.after(link.delayMs, () => link.remote === this && owner.#lose(link));
  }

  #lose(link: Link): void {
    const isStable = this.#own.process.clock.monotonicMs() - link.sinceMs >= netLimits.stableMsMin;
    Object.assign(link, { remote: null, isLost: true, failures: isStable ? 0 : link.failures + 1 });
    this.#wait(link);
    this.#handler?.onDisconnected(link.serverId, false);
  }

  #wait(link: Link, delayMs = reconnectDelayMs(link.failures, this.#network.prng)): void {
    link.retry?.cancel();
    link.retry = this.#own.process.after(delayMs, () => {
      const isRedundant = this.#links.some(({ remote, member }) => remote !== null && member === link.member);
      if (isRedundant) this.#wait(link, netLimits.tickMs);
      else this.#call(link);
    });
  }

  #call(link: Link): void {
    const { machine, process } = this.#own;
    const port = this.#network.dial(machine, link.host);
    const fail = (afterMs = 0): void =>
      this.#wait(link, afterMs + reconnectDelayMs(++link.failures, this.#network.prng));
    // The kernel repeats its attempt every second.
    if (port === 'silent') return this.#wait(link, netLimits.tickMs);
    if (port === 'refused') {
      if (link.isLost) this.#handler?.onDisconnected(link.serverId, true);
      link.isLost = false;
      return fail();
    }
    const remote = port.peerPort(this.secret);
    if (remote === null || this.#handler === null) return fail();
    const identity = this.#handler.identity();
    const hello = { identity, expectServer: link.serverId } as PeerHello;
    this.#member = identity.member;
    link.retry = null;
    let isAdmitted = false;
    const theirs =
      remote.#handler?.identity().clusterId === identity.clusterId ? remote.#handler.history?.() : null;
    const own = theirs && this.#handler.history?.();
    const objection = theirs && this.#handler.compareHistory?.(link.serverId, theirs);
    port.process.after(link.delayMs, () => (isAdmitted = !link.isClosed && remote.#admit(hello, own, link)));
    process.after(2 * link.delayMs, () => {
      if (link.isClosed || this.#handler === null) return;
      const welcome =
        remote.#incoming.get(identity.member) === link ? remote.#handler?.identity() : undefined;
      if (
        !isAdmitted ||
        objection ||
        !welcome ||
        refusalOfWelcome(welcome, link.serverId, this.#handler) !== null
      )
        return fail();
      const sinceMs = process.clock.monotonicMs();
      Object.assign(link, { remote, member: welcome.member, sinceMs, silentTicks: 0, isLost: false });
      this.#handler.onConnected(welcome.member);
    });
  }

  #admit(hello: PeerHello, history: PeerHistory | null | undefined, link: Link): boolean {
    const { member } = hello.identity;
    const handler = this.#handler;
    if (handler === null || (history && handler.compareHistory?.(serverOf(member), history))) return false;
    if (refusalOfHello(hello, handler, (id) => this.#peers.has(id)) !== null) return false;
    const earlier = this.#incoming.get(member);
    if (earlier !== undefined && earlier !== link) this.#reset(earlier);
    this.#incoming.set(member, link);
    for (const own of this.#links)
      if (own.serverId === serverOf(member) && own.retry !== null) this.#wait(own, 0);
    return true;
  }

  #tick(): void {
    if (this.#handler === null) return;
    const { machine, process } = this.#own;
    for (const link of this.#links) {
      const { remote } = link;
      if (remote === null) continue;
      const port = this.#network.dial(machine, link.host);
      const isReached = remote.#own.machine.side === machine.side;
      const isAlive = remote.#own.process.alive && remote.#incoming.get(this.#member) === link;
      link.silentTicks = isReached && isAlive ? 0 : link.silentTicks + 1;
      const isReset = isReached && !isAlive && port !== 'silent';
      if (isReset || link.silentTicks > netLimits.silentTicksMax) this.#lose(link);
    }
    process.after(netLimits.tickMs, () => this.#tick());
  }
}
