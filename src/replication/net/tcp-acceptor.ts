import type { Socket } from 'node:net';
import { KvraftError, decoded, protocolError } from '../../common/errors.ts';
import { NO_MEMBER, serverOf, type MemberId } from '../raft/types.ts';
import { startsTls } from '../../common/tls/tls-mode.ts';
import { frameBytesMax, isOtherCluster, type Channel, type PeerHistory } from './transport.ts';
import type { Claimant, CloneCheck, Rejection } from './clone-check.ts';
import { newNonce, sealsOf, type ClusterSecret } from './cluster-secret.ts';
import {
  decodeAnswer,
  decodeHello,
  encodeChallenge,
  encodeProcess,
  encodeRefusal,
  encodeShortWelcome,
  encodeWelcome,
  exchangeProcesses,
  isOutdated,
  otherVersionReason,
  OUTDATED_REASON,
  PROTOCOL_VERSION,
  refusalOfHello,
  RENEWAL_FRAME,
  SHORT_VERSION,
  type AdminHello,
  type PeerHello,
} from './handshake.ts';
import { netLimits } from './net-limits.ts';
import { FRAME_HEADER_BYTES } from '../../common/frame.ts';
import { supports } from '../../common/releases.ts';
import { withDirectReads } from '../../base/direct-socket.ts';
import { Guard, type OnException } from '../../common/guard.ts';
import type { TcpContext } from './tcp-context.ts';
import { FramedSocket } from './tcp-framed-socket.ts';
import { AdminConversation, PeerConversation, type OnAdmin } from './tcp-incoming.ts';
import { StandbyConversation } from './tcp-standby.ts';
import { isLocalAddress } from '../../base/loopback.ts';

export interface AcceptorOptions {
  readonly context: TcpContext;
  readonly cloneCheck: CloneCheck;
  readonly onAdmin: OnAdmin | null;
  readonly onException: OnException;
  readonly secret: ClusterSecret | null;
  /** See `TcpTransportOptions`. */
  readonly protectedMode: boolean;
  /** Called when a server has completed the handshake, which shows that it is up. */
  readonly onPeer: (serverId: number) => void;
  /** Called when a server shows that it is working, although its event loop is blocked. */
  readonly onBlocked: (serverId: number) => void;
}

interface IncomingConnection {
  readonly socket: FramedSocket;
  readonly remote: string;
  /** Set if the caller is on another machine, and has presented no certificate. */
  readonly isUnknown: boolean;
  /** Guards the handshake and administrative requests. Messages from a peer go to the replica, and are not guarded. */
  readonly guard: Guard;
  onFrame: (payload: Buffer) => void;
  /** Describes the remote side in log messages. Null until it has sent a hello. */
  name: string | null;
  /** The peer's member id, or `NO_MEMBER` if this is not an admitted peer. */
  member: MemberId;
  /** Null unless the peer has named its process. */
  processId: string | null;
  /** The protocol version to respond in. */
  version: number;
  ticks: number;
  /** Whether the peer replaces this connection when it is asked to. */
  isRenewable: boolean;
}

/**
 * The refusal for a certificate that matches no configured host. Without this check, any valid client certificate would
 * grant the access of a server.
 */
const notMember = "the certificate's subjectAltName matches no configured server or monitor host";

const noSecret = 'the cluster secret is required: use the same clusterSecretFile as the other servers';
const otherSecret = 'the cluster secrets differ: compare the clusterSecretFile on both sides';

const onlyLocal =
  'this server is running in protected mode and has no cluster secret, so it accepts only servers and commands on localhost: ' +
  'give all servers the same clusterSecretFile, or on a trusted network, restart them with KVRAFT_PROTECTED_MODE=false';

const unexpectedTls =
  'the peer uses TLS, but this server does not: configure "tls" on both ends, or change tls.mode one step at a time';

const adminClient = 'an admin client';

const keyOf = (member: MemberId, channel: Channel): string => `${member} ${channel}`;

/**
 * Accepts connections on the peer port. After its hello, each one is admitted as a peer or an admin client,
 * or rejected.
 */
export class Acceptor {
  readonly #options: AcceptorOptions;
  /** Connections that have not completed the hello, or were rejected and are about to close. Oldest first. */
  readonly #pending = new Set<IncomingConnection>();
  /** Sockets that are still in their TLS handshake. */
  readonly #handshakes = new Set<Socket>();
  readonly #admins = new Map<IncomingConnection, AdminConversation>();
  /** Keyed by member and channel, because a server that is being moved has two members at once. */
  readonly #peers = new Map<string, IncomingConnection>();
  /** The connections of peers that are due for replacement, with the ticks that they have left. */
  readonly #expiring = new Map<IncomingConnection, number>();

  constructor(options: AcceptorOptions) {
    this.#options = options;
  }

  /**
   * Tracks a socket during its TLS handshake. Call the returned function when the handshake ends, before `onSocket`.
   */
  onHandshake(socket: Socket): () => void {
    this.#handshakes.add(socket);
    this.#evictIfFull();
    return () => this.#handshakes.delete(socket);
  }

  /** `isMember` is false if the socket's certificate matches no configured host. */
  onSocket(accepted: Socket, isMember: boolean): void {
    const socket = withDirectReads(accepted);
    const incoming: IncomingConnection = {
      socket: new FramedSocket(socket, netLimits.helloBytesMax, {
        onFrame: (payload) =>
          incoming.member === NO_MEMBER
            ? incoming.guard.run(incoming.onFrame, payload)
            : incoming.onFrame(payload),
        onClose: (error) => this.#onClose(incoming, error),
      }),
      remote: socket.remoteAddress ?? 'nowhere',
      isUnknown: !('encrypted' in accepted) && !isLocalAddress(socket.remoteAddress),
      guard: new Guard(
        (error) => this.#onException(incoming, error),
        () => incoming.socket.destroy(null),
      ),
      onFrame: (payload) => this.#onHello(incoming, payload),
      name: null,
      member: NO_MEMBER,
      processId: null,
      version: PROTOCOL_VERSION,
      ticks: 0,
      isRenewable: false,
    };
    this.#pending.add(incoming);
    this.#evictIfFull();
    if (!isMember) return this.#refuse(incoming, 'a connection', 'certificates', notMember);
    // The caller cannot read this refusal, but its TLS library then reports that the server does not use TLS.
    socket.prependOnceListener('data', (first: Buffer) => {
      if (startsTls(first) === true) this.#refuse(incoming, 'a connection', 'modes', unexpectedTls);
    });
  }

  /**
   * Evicts one pending connection if there are too many: first a rejected one that has not closed, then one
   * that is still in its TLS handshake, then the oldest. A legitimate handshake is quick, so the oldest is
   * most likely idle.
   */
  #evictIfFull(): void {
    if (this.#pending.size + this.#handshakes.size <= netLimits.pendingHandshakesMax) return;
    const refused = [...this.#pending].find(({ name }) => name !== null);
    const [stranger] = this.#handshakes;
    const [oldest] = this.#pending;
    if (refused !== undefined) this.#evict(refused);
    else if (stranger !== undefined) stranger.destroy();
    else if (oldest !== undefined) this.#evict(oldest);
  }

  /** Called once a second. */
  tick(): void {
    for (const incoming of this.#pending) {
      if (++incoming.ticks > netLimits.handshakeTicksMax) this.#evict(incoming);
    }
    for (const conversation of this.#admins.values()) conversation.tick();
    for (const [incoming, ticks] of this.#expiring) {
      if (ticks === 0) incoming.socket.destroy(null);
      else this.#expiring.set(incoming, ticks - 1);
    }
  }

  /** Ends all connections of peers, which may have authenticated with a key that is no longer valid. */
  renew(): void {
    for (const incoming of this.#peers.values()) {
      if (!incoming.isRenewable) {
        incoming.socket.destroy(null);
        continue;
      }
      incoming.socket.send(RENEWAL_FRAME);
      if (!this.#expiring.has(incoming)) this.#expiring.set(incoming, netLimits.renewalTicksMax);
    }
  }

  /** See `Transport.receivedBytes`. */
  receivedBytes(from: MemberId): number {
    return this.#peers.get(keyOf(from, 'bulk'))?.socket.receivedBytes ?? 0;
  }

  /** Closes all incoming connections from a server. */
  dismiss(serverId: number): void {
    for (const { socket, member } of this.#peers.values())
      if (serverOf(member) === serverId) socket.destroy(null);
  }

  /** Closes the connections of a member's other processes, which were admitted while this one could not be reached. */
  dismissRivalsOf({ identity, process }: Claimant): void {
    for (const { socket, member, processId } of this.#peers.values())
      if (member === identity.member && processId !== process.id) socket.destroy(null);
  }

  close(): void {
    const connections = [...this.#pending, ...this.#admins.keys(), ...this.#peers.values()];
    for (const incoming of connections) incoming.socket.destroy(null);
    for (const socket of this.#handshakes) socket.destroy();
  }

  #onException(incoming: IncomingConnection, error: unknown): void {
    // A build that is too old for its cluster must exit. It learns that only here, because the others refuse its calls.
    const isTooOld = error instanceof KvraftError && error.code === 'UNSUPPORTED_VERSION';
    if (isTooOld && this.#pending.has(incoming)) throw error;
    this.#options.onException(error);
  }

  #evict(incoming: IncomingConnection): void {
    this.#pending.delete(incoming);
    incoming.socket.destroy(null);
  }

  #onHello(incoming: IncomingConnection, payload: Buffer): void {
    const hello = decoded(() => decodeHello(payload));
    if (hello instanceof KvraftError) return incoming.socket.destroy(hello);
    if (hello.kind === 'other-version')
      return this.#refuse(incoming, 'a server', 'strangers', otherVersionReason(hello.version));
    if (hello.kind === 'outdated') return this.#refusePeer(incoming, hello.member, OUTDATED_REASON);
    if (hello.offer === null) incoming.version = SHORT_VERSION;
    const { secret } = this.#options;
    const key = secret?.current().find(({ name }) => hello.offer?.keys.includes(name));
    if (key === undefined) return this.#judge(incoming, hello);
    const challenge = encodeChallenge(key.name, newNonce());
    incoming.socket.send(challenge);
    const { caller, called } = sealsOf(key, payload, challenge.subarray(FRAME_HEADER_BYTES));
    incoming.socket.seal(called, caller);
    incoming.onFrame = (proof) => {
      if (proof.length === 0) this.#judge(incoming, hello);
      else incoming.socket.destroy(protocolError('expected an authentication proof'));
    };
  }

  /** Admits or rejects a connection. Authentication comes first: nothing in the hello is trusted before it. */
  #judge(incoming: IncomingConnection, hello: PeerHello | AdminHello): void {
    const { context, secret, protectedMode } = this.#options;
    const isStranger =
      secret === null ? protectedMode && incoming.isUnknown : secret.isRequired && !incoming.socket.isSealed;
    const hasOffer = hello.offer !== null && hello.offer.keys.length > 0;
    const fault = secret === null ? onlyLocal : hasOffer ? otherSecret : noSecret;
    if (hello.kind === 'admin')
      return isStranger ? this.#refuse(incoming, adminClient, 'admin', fault) : this.#admitAdmin(incoming);
    const { member } = hello.identity;
    if (isStranger) return this.#refusePeer(incoming, member, fault);
    if (isOutdated(hello.identity)) return this.#refusePeer(incoming, member, OUTDATED_REASON);
    const own = context.handler.identity();
    if (isOtherCluster(hello.identity.clusterId, own.clusterId) || !exchangeProcesses(hello.identity, own))
      return this.#judgePeer(incoming, hello, null);
    incoming.onFrame = (payload) => this.#onProcess(incoming, hello, payload);
    const compares = supports(Math.min(hello.identity.release, own.release), 'comparedHistories');
    const history = compares ? (context.handler.history?.() ?? null) : undefined;
    incoming.socket.send(encodeProcess(context.process, own, history));
  }

  /** Checks for a clone before the handler sees the peer, because the handler adopts the address that a peer announces. */
  #onProcess(incoming: IncomingConnection, hello: PeerHello, payload: Buffer): void {
    const { socket, guard, remote } = incoming;
    const answer = decoded(() => decodeAnswer(payload));
    if (answer instanceof KvraftError || answer.kind !== 'process')
      return socket.destroy(protocolError('expected the process of the peer'));
    const { process, isClone, history } = answer;
    incoming.processId = process.id;
    incoming.onFrame = () => socket.destroy(protocolError('unexpected frame during the handshake'));
    const caller = { identity: { ...hello.identity, isClone }, process, address: remote };
    this.#options.cloneCheck.check(caller, (rejection) => {
      if (!socket.isDestroyed) guard.run(() => this.#judgePeer(incoming, hello, rejection, history));
    });
  }

  /** `rejection` is the result of the earlier checks. */
  #judgePeer(
    incoming: IncomingConnection,
    hello: PeerHello,
    rejection: Rejection | null,
    history: PeerHistory | null = null,
  ): void {
    const { handler, knows } = this.#options.context;
    const serverId = serverOf(hello.identity.member);
    const reason =
      rejection?.reason ??
      (history && handler.compareHistory?.(serverId, history)) ??
      refusalOfHello(hello, handler, knows);
    if (reason === null) return this.#admitPeer(incoming, hello, serverId);
    this.#refusePeer(incoming, hello.identity.member, reason, rejection?.kind);
  }

  #refusePeer(
    incoming: IncomingConnection,
    member: MemberId,
    reason: string,
    kind?: Rejection['kind'],
  ): void {
    const serverId = serverOf(member);
    const subject = this.#options.context.knows(serverId) ? `from server ${serverId}` : 'strangers';
    this.#refuse(incoming, `server ${serverId}`, subject, reason, kind);
  }

  #refuse(
    incoming: IncomingConnection,
    name: string,
    subject: string,
    reason: string,
    kind?: Rejection['kind'],
  ): void {
    const { logger, reasons } = this.#options.context;
    incoming.name = name;
    const level = reasons.shouldLog(subject, reason) ? 'warn' : 'debug';
    logger[level]({ remote: incoming.remote }, `refused ${name} from ${incoming.remote}: ${reason}`);
    incoming.socket.end(encodeRefusal(reason, incoming.version, kind));
  }

  #admitPeer(incoming: IncomingConnection, hello: PeerHello, serverId: number): void {
    const { context, onPeer, onBlocked } = this.#options;
    const { member } = hello.identity;
    const key = keyOf(member, hello.kind);
    // The peer uses the newer connection. The older one was left behind by a crash or a network failure.
    this.#peers.get(key)?.socket.destroy(null);
    this.#pending.delete(incoming);
    this.#peers.set(key, incoming);
    incoming.name = `server ${serverId}`;
    incoming.member = member;
    incoming.isRenewable = hello.kind !== 'standby';
    incoming.socket.frameBytesMax = frameBytesMax[hello.kind];
    const conversation = new PeerConversation(context, incoming.socket, hello);
    const deliver = (payload: Buffer): void => conversation.onFrame(payload);
    const standby =
      hello.kind === 'standby' ? new StandbyConversation(context.clock, incoming.socket, deliver) : null;
    const repeat = (payload: Buffer): void => {
      onBlocked(serverId);
      standby?.onFrame(payload);
    };
    incoming.onFrame = standby === null ? deliver : repeat;
    incoming.socket.send(encodeWelcome(context.handler.identity()));
    context.reasons.settle(`from server ${serverId}`);
    onPeer(serverId);
  }

  #admitAdmin(incoming: IncomingConnection): void {
    const { context, onAdmin } = this.#options;
    if (onAdmin === null)
      return this.#refuse(incoming, adminClient, 'admin', 'this server does not accept admin requests');
    if (this.#admins.size >= netLimits.adminConnectionsMax) {
      return this.#refuse(incoming, adminClient, 'admin', 'too many concurrent requests: try again');
    }
    const conversation = new AdminConversation(
      context,
      incoming.socket,
      onAdmin,
      incoming.remote,
      incoming.guard,
    );
    this.#pending.delete(incoming);
    this.#admins.set(incoming, conversation);
    incoming.name = adminClient;
    incoming.socket.frameBytesMax = netLimits.adminRequestBytesMax;
    incoming.onFrame = (payload) => conversation.onFrame(payload);
    const encode = incoming.version === SHORT_VERSION ? encodeShortWelcome : encodeWelcome;
    incoming.socket.send(encode(context.handler.identity()));
  }

  #onClose(incoming: IncomingConnection, error: Error | null): void {
    this.#pending.delete(incoming);
    this.#admins.delete(incoming);
    this.#expiring.delete(incoming);
    for (const [key, peer] of this.#peers) if (peer === incoming) this.#peers.delete(key);
    const { counters, logger } = this.#options.context;
    const name = incoming.name ?? 'an unidentified peer';
    const reason = error?.message ?? 'end of stream';
    if (incoming.name === null) counters.strangers++;
    const isFault = error instanceof KvraftError && error.code === 'PROTOCOL' && incoming.name !== null;
    if (isFault) counters.protocolErrors++;
    const { remote, member } = incoming;
    const message = `closed the connection of ${name} from ${remote}: ${reason}`;
    if (isFault)
      logger.failed('peer-frames', message, {
        remote,
        ...(member !== NO_MEMBER && { peer: serverOf(member) }),
      });
    else logger.debug({ remote }, message);
  }
}
