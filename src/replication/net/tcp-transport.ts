import { randomBytes } from 'node:crypto';
import type { Server, Socket } from 'node:net';
import { assert } from '../../base/assert.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { refusedBySystem, type KvraftError } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { rethrow, type OnException } from '../../common/guard.ts';
import { ListeningPort } from '../../base/listening-port.ts';
import type { Logger } from '../../base/logger.ts';
import type { Prng } from '../../base/prng.ts';
import { ReasonLog } from '../../base/reason-log.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import {
  channelOf,
  type PeerMessage,
  type Repetition,
  type Transport,
  type TransportHandler,
} from './transport.ts';
import { CloneCheck, type Incumbent, type RefusedClone } from './clone-check.ts';
import { netLimits } from './net-limits.ts';
import { MessageEncoder } from './peer-codec.ts';
import { Acceptor } from './tcp-acceptor.ts';
import { newCounters, type TcpContext, type TransportCounters } from './tcp-context.ts';
import type { FrameSender } from './tcp-frame-sender.ts';
import type { OnAdmin } from './tcp-incoming.ts';
import { PeerLinks } from './tcp-peer-links.ts';
import { addressText, dial, openServer, socketOptions, type Address } from './tcp-sockets.ts';

/** The addresses of all servers, by server id. The local server's entry is ignored. */
export type Peers = ReadonlyMap<number, readonly Address[]>;

export interface TcpTransportOptions {
  readonly serverId: number;
  /**
   * A null host means all interfaces, and port 0 means any free port. Over `tls`, a caller must present the
   * certificate of one of the `peers`. With a required `secret`, it must prove that it knows the secret.
   */
  readonly listen: Omit<Address, 'host'> & { readonly host: string | null };
  /** Whether, without a secret, a caller on another machine needs a certificate. Default: true. */
  readonly protectedMode?: boolean;
  readonly peers: Peers;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  readonly onAdmin?: OnAdmin;
  /** Receives the hosts of a refused caller whose certificate is trusted, but belongs to no peer. */
  readonly onStranger?: ((hosts: readonly string[]) => void) | undefined;
  /** Receives exceptions of handshakes and administrative requests. Without it, they are not caught. */
  readonly onException?: OnException;
}

/** Sends messages over TCP connections to each peer. See `docs/internals/peer-protocol.md`. */
export class TcpTransport implements Transport {
  readonly counters: TransportCounters = newCounters();
  /** The number of dropped messages, by the id of the server that they were for. */
  readonly dropped = new Map<number, number>();
  readonly #options: TcpTransportOptions;
  readonly #server: Server;
  readonly #listening: ListeningPort;
  readonly #encoder = new MessageEncoder();
  readonly #peers = new Map<number, PeerLinks[]>();
  /** The senders that queued frames in this event-loop iteration. Clearing a `Set` would leave garbage in V8's old generation. */
  #unsent: FrameSender[] = [];
  readonly #cloneCheck: CloneCheck;
  #configured: Peers;
  #context: TcpContext | null = null;
  #acceptor: Acceptor | null = null;
  #tickTimer: Timer | null = null;
  #closed = false;

  constructor(options: TcpTransportOptions) {
    this.#options = options;
    this.#configured = options.peers;
    this.#cloneCheck = new CloneCheck(options.clock, (member) => this.#incumbentOf(member));
    this.#server = this.#openServer();
    this.#listening = new ListeningPort(this.#server, socketOptions);
  }

  #openServer(): Server {
    const { listen, clock, logger } = this.#options;
    const { tls = null } = listen;
    const accept = (socket: Socket, isMember: boolean): void => {
      if (this.#acceptor !== null && !this.#closed) this.#acceptor.onSocket(socket, isMember);
      else socket.destroy();
    };
    if (tls === null) return openServer((socket) => accept(socket, true));
    const begin = (socket: Socket): (() => void) | null => this.#acceptor?.onHandshake(socket) ?? null;
    return tls.createServer(socketOptions, { clock, logger, wantsCertificate: true, begin }, (socket) => {
      const hosts = [...this.#configured.values()].flat().map(({ host }) => host);
      const isMember = !('encrypted' in socket) || tls.isOneOf(hosts, socket);
      if (!isMember) this.#options.onStranger?.(tls.hostsOf(socket));
      accept(socket, isMember);
    });
  }

  /**
   * Opens the port. Call this before `start`, so that a server whose port is in use fails before it touches
   * its data. Fails with `INVALID_CONFIG`.
   */
  listen(done: (error: KvraftError | null) => void): void {
    const { listen, clock, logger } = this.#options;
    const failures = FailureLog.of(logger, clock);
    const name = addressText({ host: listen.host ?? '*', port: listen.port });
    this.#listening.open(listen, (error) => {
      if (error !== null) {
        const message = `cannot listen for other servers at ${name}: ${error.message}: check the port for other servers`;
        return done(refusedBySystem(message, error));
      }
      this.#server.on('error', (error) =>
        failures.failed('accept', 'cannot accept connections', { error: error.message }),
      );
      done(null);
    });
  }

  /** Takes over a connection that another port has accepted, with the input that this has read. */
  adopt(socket: Socket, first: Buffer): void {
    if (this.#acceptor === null || this.#closed) return void socket.destroy();
    socket.allowHalfOpen = false;
    socket.setKeepAlive(true, socketOptions.keepAliveInitialDelay);
    this.#acceptor.onSocket(socket, true);
    socket.emit('data', first);
  }

  /** The listening port, or 0 until `listen` completes. */
  get port(): number {
    return this.#listening.port;
  }

  get refusedClones(): readonly RefusedClone[] {
    return this.#cloneCheck.refused;
  }

  start(handler: TransportHandler): void {
    assert(this.#context === null && !this.#closed, 'a transport is started once');
    const { listen, clock, prng, logger, onAdmin } = this.#options;
    const context: TcpContext = {
      clock,
      prng,
      logger: FailureLog.of(logger, clock),
      reasons: new ReasonLog(clock),
      counters: this.counters,
      process: { id: randomBytes(8).toString('hex'), pid: process.pid },
      handler,
      dial,
      knows: (serverId) => this.#peers.has(serverId),
      acknowledgers: new Set(),
    };
    this.#context = context;
    this.#acceptor = new Acceptor({
      protectedMode: this.#options.protectedMode ?? true,
      onException: this.#options.onException ?? rethrow,
      context,
      cloneCheck: this.#cloneCheck,
      onAdmin: onAdmin ?? null,
      secret: listen.secret ?? null,
      onPeer: (serverId) => this.#linksTo(serverId).forEach((links) => links.hurry()),
      onBlocked: (serverId) => this.#linksTo(serverId).forEach((links) => links.excuseSilence()),
    });
    this.setPeers(this.#configured);
    this.#tickTimer = clock.setTimer(netLimits.tickMs, this.#tick);
  }

  /**
   * Replaces the set of peers. Connections to removed servers or addresses are closed without calling `onDisconnected`.
   */
  setPeers(peers: Peers): void {
    this.#configured = peers;
    const context = this.#context;
    if (context === null || this.#closed) return;
    for (const [serverId, links] of this.#peers) {
      if (peers.has(serverId)) continue;
      for (const each of links) each.close();
      this.#peers.delete(serverId);
      this.#acceptor?.dismiss(serverId);
    }
    for (const [serverId, addresses] of peers) {
      if (serverId === this.#options.serverId) continue;
      const before = this.#linksTo(serverId);
      const links = addresses.map(
        (address) =>
          before.find((each) => isSame(each.address, address)) ?? this.#link(context, serverId, address),
      );
      for (const each of before) if (!links.includes(each)) each.close();
      this.#peers.set(serverId, links);
    }
  }

  #linksTo(serverId: number): readonly PeerLinks[] {
    return this.#peers.get(serverId) ?? [];
  }

  #link(context: TcpContext, serverId: number, address: Address): PeerLinks {
    const links: PeerLinks = new PeerLinks(context, serverId, address, {
      hasOther: (member) =>
        this.#linksTo(serverId).some((other) => other !== links && other.member === member),
      onReached: (member) => {
        const incumbent = this.#incumbentOf(member);
        if (incumbent !== null) this.#acceptor?.dismissRivalsOf(incumbent);
      },
    });
    return links;
  }

  /** If a member is connected at several addresses, the first one counts, as it does for sending. */
  #incumbentOf(member: MemberId): Incumbent | null {
    const all = this.#linksTo(serverOf(member));
    const position = all.findIndex((links) => links.member === member);
    const incumbent = all[position]?.incumbent ?? null;
    return incumbent && { ...incumbent, isElsewhere: position > 0 };
  }

  #senderTo(to: MemberId, message: PeerMessage): FrameSender | null {
    const channel = channelOf(message);
    for (const links of this.#linksTo(serverOf(to))) {
      const sender = links.senderTo(to, channel);
      if (sender !== null) return sender;
    }
    return null;
  }

  send(to: MemberId, message: PeerMessage): boolean {
    const sender = this.#senderTo(to, message);
    if (sender === null) {
      this.counters.messagesDroppedUnconnected++;
      return this.#drop(to);
    }
    if (!sender.hasCapacity) {
      this.counters.messagesDroppedFull++;
      return this.#drop(to);
    }
    sender.push(this.#encoder.encode(message));
    this.counters.messagesSent++;
    if (this.#unsent.length === 0) this.#options.clock.defer(this.flush);
    if (!this.#unsent.includes(sender)) this.#unsent.push(sender);
    return true;
  }

  readonly flush = (): void => {
    const senders = this.#unsent;
    if (senders.length === 0) return;
    this.#unsent = [];
    for (const sender of senders) sender.send();
    this.#encoder.forget();
  };

  #drop(to: MemberId): false {
    this.dropped.set(serverOf(to), (this.dropped.get(serverOf(to)) ?? 0) + 1);
    return false;
  }

  sendWhileBlocked(to: MemberId, messages: readonly PeerMessage[], repetition: Repetition): void {
    const standby = this.#linksTo(serverOf(to)).find(({ standby }) => standby?.member === to)?.standby;
    if (standby) standby.repeat(messages, this.#encoder, repetition);
    else for (const message of messages) this.send(to, message);
    this.flush();
  }

  connected(serverId: number): boolean {
    return this.#linksTo(serverId).some(({ connected }) => connected);
  }

  receivedBytes(from: MemberId): number {
    return this.#acceptor?.receivedBytes(from) ?? 0;
  }

  dismiss(serverId: number): void {
    const context = this.#context;
    const links = this.#peers.get(serverId);
    if (links === undefined || context === null) return;
    this.#acceptor?.dismiss(serverId);
    for (const each of links) each.close();
    this.#peers.set(
      serverId,
      links.map(({ address }) => this.#link(context, serverId, address)),
    );
  }

  /** Replaces all connections, so that they use the current keys and addresses. Each one carries messages until its successor is ready. */
  renew(): void {
    for (const links of [...this.#peers.values()].flat()) links.renew();
    this.#acceptor?.renew();
  }

  /** Stops listening, drops unsent messages and closes all connections. The handler is not called again. */
  close(done: () => void): void {
    this.#closed = true;
    this.#tickTimer?.cancel();
    for (const links of [...this.#peers.values()].flat()) links.close();
    this.#peers.clear();
    this.#acceptor?.close();
    this.#listening.close(done);
  }

  readonly #tick = (): void => {
    this.#tickTimer = this.#options.clock.setTimer(netLimits.tickMs, this.#tick);
    for (const [serverId, all] of this.#peers) {
      const hasAcknowledged = this.#context?.acknowledgers.delete(serverId) === true;
      for (const links of all) links.tick(hasAcknowledged);
    }
    this.#acceptor?.tick();
    for (const [peer, links] of this.#peers) this.#reportConnection(peer, links);
  };

  #reportConnection(peer: number, links: readonly PeerLinks[]): void {
    const logger = this.#context?.logger;
    if (this.connected(peer)) return logger?.succeeded('peer-connection', { peer });
    const addresses = links.map(({ address }) => addressText(address)).join(' or ');
    logger?.failed('peer-connection', `no connection to ${addresses}`, { peer });
  }
}

const isSame = (a: Address, b: Address): boolean => a.host === b.host && a.port === b.port;
