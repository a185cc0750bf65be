import type { Socket } from 'node:net';
import { KvraftError } from '../base/errors.ts';
import { NO_MEMBER, serverOf, type MemberId } from '../raft/types.ts';
import { frameBytesMax, type Channel } from './transport.ts';
import { newNonce, sealsOf, type ClusterSecret } from './cluster-secret.ts';
import {
  decodeHello,
  encodeChallenge,
  encodeRefusal,
  encodeWelcome,
  otherVersionReason,
  PROTOCOL_VERSION,
  refusalOfHello,
  type AdminHello,
  type PeerHello,
  type SpokenVersion,
} from './handshake.ts';
import { netLimits } from './net-limits.ts';
import { FRAME_HEADER_BYTES } from '../base/frame.ts';
import { Guard, type OnException } from '../base/guard.ts';
import { decoded, protocolError } from '../base/protocol-error.ts';
import type { TcpContext } from './tcp-context.ts';
import { FramedSocket } from './tcp-framed-socket.ts';
import { AdminConversation, PeerConversation, type OnAdmin } from './tcp-incoming.ts';

export interface AcceptorOptions {
  readonly context: TcpContext;
  readonly onAdmin: OnAdmin | null;
  readonly onException: OnException;
  readonly secret: ClusterSecret | null;
  /** A server introduced itself and was admitted: it is up. */
  readonly onPeer: (serverId: number) => void;
}

interface Guest {
  readonly socket: FramedSocket;
  readonly remote: string;
  /** For the handshake and for administrative requests. Messages of a peer go to the replica, and are not guarded. */
  readonly guard: Guard;
  onFrame: (payload: Buffer) => void;
  /** Who it turned out to be; null until it has introduced itself. */
  name: string | null;
  /** Of a peer. */
  member: MemberId;
  /** Of the protocol, in which it is answered. */
  version: SpokenVersion;
  ticks: number;
}

/** Else a certificate that lets a client in would make it a server. */
const notMember =
  'its certificate names the host of no server or monitor of the configuration in its subjectAltName, and only those are welcome here';

const noSecret =
  'it does not know the cluster secret, and only who does is welcome here: give it the clusterSecretFile of the others';
const otherSecret = 'its cluster secret is another one: compare the clusterSecretFile of both';

const theCommandLine = 'the command line';

const keyOf = (member: MemberId, channel: Channel): string => `${member} ${channel}`;

/** What others connect to: every connection introduces itself, and is a peer, the command line, or turned away. */
export class Acceptor {
  readonly #options: AcceptorOptions;
  /** Not introduced yet, or turned away and about to close; the oldest first. */
  readonly #pending = new Set<Guest>();
  /** Those before that, where TLS is spoken. */
  readonly #handshakes = new Set<Socket>();
  readonly #admins = new Map<Guest, AdminConversation>();
  /** By member and channel: while a server moves, it is there twice. */
  readonly #peers = new Map<string, Guest>();

  constructor(options: AcceptorOptions) {
    this.#options = options;
  }

  /** A connection that `onSocket` is given when its TLS handshake is over; what comes back is called then. */
  onHandshake(socket: Socket): () => void {
    this.#handshakes.add(socket);
    this.#makeRoom();
    return () => this.#handshakes.delete(socket);
  }

  /** `isMember`: whether it may be one of the configuration, as far as its certificate says. */
  onSocket(socket: Socket, isMember: boolean): void {
    const guest: Guest = {
      socket: new FramedSocket(socket, netLimits.helloBytesMax, {
        onFrame: (payload) =>
          guest.member === NO_MEMBER ? guest.guard.run(guest.onFrame, payload) : guest.onFrame(payload),
        onClose: (error) => this.#onClose(guest, error),
      }),
      remote: socket.remoteAddress ?? 'nowhere',
      guard: new Guard(this.#options.onException, () => guest.socket.destroy(null)),
      onFrame: (payload) => this.#onHello(guest, payload),
      name: null,
      member: NO_MEMBER,
      version: PROTOCOL_VERSION,
      ticks: 0,
    };
    this.#pending.add(guest);
    this.#makeRoom();
    if (!isMember) this.#turnAway(guest, 'somebody', 'certificates', notMember);
  }

  /**
   * An honest guest is through in no time: it is the oldest that only holds a place. First goes who was turned away and
   * does not hang up, then who has not shown its certificate yet.
   */
  #makeRoom(): void {
    if (this.#pending.size + this.#handshakes.size <= netLimits.pendingHandshakesMax) return;
    const turnedAway = [...this.#pending].find(({ name }) => name !== null);
    const [stranger] = this.#handshakes;
    const [oldest] = this.#pending;
    if (turnedAway !== undefined) this.#evict(turnedAway);
    else if (stranger !== undefined) stranger.destroy();
    else if (oldest !== undefined) this.#evict(oldest);
  }

  /** Called once a second. */
  tick(): void {
    for (const guest of this.#pending) {
      if (++guest.ticks > netLimits.handshakeTicksMax) this.#evict(guest);
    }
    for (const conversation of this.#admins.values()) conversation.tick();
  }

  /** Hangs up on a server. */
  dismiss(serverId: number): void {
    for (const { socket, member } of this.#peers.values())
      if (serverOf(member) === serverId) socket.destroy(null);
  }

  close(): void {
    const guests = [...this.#pending, ...this.#admins.keys(), ...this.#peers.values()];
    for (const guest of guests) guest.socket.destroy(null);
    for (const socket of this.#handshakes) socket.destroy();
  }

  #evict(guest: Guest): void {
    this.#pending.delete(guest);
    guest.socket.destroy(null);
  }

  #onHello(guest: Guest, payload: Buffer): void {
    const hello = decoded(() => decodeHello(payload));
    if (hello instanceof KvraftError) return guest.socket.destroy(hello);
    if (hello.kind === 'other-version')
      return this.#turnAway(guest, 'a server', 'strangers', otherVersionReason(hello.version));
    guest.version = hello.version;
    const { secret } = this.#options;
    const key = secret?.current().find(({ name }) => hello.offer.keys.includes(name));
    if (key === undefined) return this.#judge(guest, hello);
    const challenge = encodeChallenge(key.name, newNonce());
    guest.socket.send(challenge);
    const { caller, called } = sealsOf(key, payload, challenge.subarray(FRAME_HEADER_BYTES));
    guest.socket.seal(called, caller);
    guest.onFrame = (proof) => {
      if (proof.length === 0) this.#judge(guest, hello);
      else guest.socket.destroy(protocolError('no proof, but something else'));
    };
  }

  /** Nothing that the hello says is heeded before it is known to come from one who belongs here. */
  #judge(guest: Guest, hello: PeerHello | AdminHello): void {
    const { context, secret } = this.#options;
    const isStranger = secret?.isRequired === true && !guest.socket.isSealed;
    const fault = hello.offer.keys.length === 0 ? noSecret : otherSecret;
    if (hello.kind === 'admin')
      return isStranger ? this.#turnAway(guest, theCommandLine, 'admin', fault) : this.#admitAdmin(guest);
    const serverId = serverOf(hello.identity.member);
    const refusal = isStranger ? fault : refusalOfHello(hello, context.handler, context.knows);
    if (refusal === null) return this.#admitPeer(guest, hello, serverId);
    const subject = context.knows(serverId) ? `from server ${serverId}` : 'strangers';
    this.#turnAway(guest, `server ${serverId}`, subject, refusal);
  }

  #turnAway(guest: Guest, name: string, subject: string, reason: string): void {
    const { logger, reasons } = this.#options.context;
    guest.name = name;
    const level = reasons.isNews(subject, reason) ? 'warn' : 'debug';
    logger[level]({ remote: guest.remote }, `refused ${name} that called from ${guest.remote}: ${reason}`);
    guest.socket.end(encodeRefusal(reason, guest.version));
  }

  #admitPeer(guest: Guest, hello: PeerHello, serverId: number): void {
    const { context, onPeer } = this.#options;
    const { member } = hello.identity;
    const key = keyOf(member, hello.kind);
    // The newer connection is the one that the peer uses: the older is what a crash or a cut cable left behind.
    this.#peers.get(key)?.socket.destroy(null);
    this.#pending.delete(guest);
    this.#peers.set(key, guest);
    guest.name = `server ${serverId}`;
    guest.member = member;
    guest.socket.frameBytesMax = frameBytesMax[hello.kind];
    const conversation = new PeerConversation(context, guest.socket, hello);
    guest.onFrame = (payload) => conversation.onFrame(payload);
    guest.socket.send(encodeWelcome(context.handler.identity(), guest.version));
    context.reasons.settle(`from server ${serverId}`);
    onPeer(serverId);
  }

  #admitAdmin(guest: Guest): void {
    const { context, onAdmin } = this.#options;
    if (onAdmin === null)
      return this.#turnAway(guest, theCommandLine, 'admin', 'this server takes no requests here');
    if (this.#admins.size >= netLimits.adminConnectionsMax) {
      return this.#turnAway(guest, theCommandLine, 'admin', 'too many requests at once: try again');
    }
    const conversation = new AdminConversation(context, guest.socket, onAdmin, guest.remote, guest.guard);
    this.#pending.delete(guest);
    this.#admins.set(guest, conversation);
    guest.name = theCommandLine;
    guest.socket.frameBytesMax = netLimits.adminRequestBytesMax;
    guest.onFrame = (payload) => conversation.onFrame(payload);
    guest.socket.send(encodeWelcome(context.handler.identity(), guest.version));
  }

  #onClose(guest: Guest, error: Error | null): void {
    this.#pending.delete(guest);
    this.#admins.delete(guest);
    for (const [key, peer] of this.#peers) if (peer === guest) this.#peers.delete(key);
    const { counters, logger, reasons } = this.#options.context;
    const name = guest.name ?? 'a stranger';
    const reason = error?.message ?? 'it ended';
    if (guest.name === null) counters.strangers++;
    const isFault = error instanceof KvraftError && error.code === 'PROTOCOL' && guest.name !== null;
    if (isFault) counters.protocolErrors++;
    const level = isFault && reasons.isNews(`frames of ${name}`, reason) ? 'warn' : 'debug';
    logger[level](
      { remote: guest.remote },
      `closed the connection of ${name} from ${guest.remote}: ${reason}`,
    );
  }
}
