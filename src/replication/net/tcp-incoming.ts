import { KvraftError, decoded, protocolError } from '../../common/errors.ts';
import { serverOf, type MemberId } from '../raft/types.ts';
import { EMPTY_FRAME, FRAME_HEADER_BYTES, packFrame } from '../../common/frame.ts';
import type { Guard } from '../../common/guard.ts';
import type { PeerHello } from './handshake.ts';
import { unpack } from '../../common/msgpack.ts';
import { netLimits } from './net-limits.ts';
import { decodeMessage } from './peer-codec.ts';
import type { TcpContext } from './tcp-context.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';
import type { PeerMessage } from './transport.ts';

/**
 * Handles an admin request from the address `from`. `respond` may be called later, and only its first call
 * counts. Asynchronous work runs through `guard`.
 */
export type OnAdmin = (
  request: unknown,
  respond: (value: unknown) => void,
  from: string,
  guard: Guard,
) => void;

/** Whether the message shows that something has arrived on the bulk channel in the other direction. */
const acknowledgesBulk = (message: PeerMessage): boolean =>
  (message.type === 'AppendEntriesResponse' && message.success) ||
  (message.type === 'PrepareOk' && message.accepted) ||
  message.type === 'SnapshotAck';

/** The connection of an admitted peer. Delivers its messages and replies to its heartbeats. */
export class PeerConversation {
  readonly #context: TcpContext;
  readonly #socket: FramedSocket;
  readonly #peer: MemberId;
  readonly #self: MemberId;

  constructor(context: TcpContext, socket: FramedSocket, hello: PeerHello) {
    this.#context = context;
    this.#socket = socket;
    this.#peer = hello.identity.member;
    this.#self = context.handler.identity().member;
  }

  onFrame(payload: Buffer): void {
    const { counters, handler, acknowledgers } = this.#context;
    counters.bytesReceived += FRAME_HEADER_BYTES + payload.length;
    if (payload.length === 0) return this.#sendHeartbeats();
    const message = decoded(() => this.#decode(payload));
    if (message instanceof KvraftError) return this.#socket.destroy(message);
    counters.messagesReceived++;
    if (acknowledgesBulk(message)) acknowledgers.add(serverOf(this.#peer));
    handler.onMessage(this.#peer, message);
  }

  #decode(payload: Buffer): PeerMessage {
    const message = decodeMessage(payload);
    if ('from' in message && (message.from !== this.#peer || message.to !== this.#self)) {
      const { from, to } = message;
      throw protocolError(
        `a message from ${from} to ${to} on the connection from ${this.#peer} to ${this.#self}`,
      );
    }
    return message;
  }

  #sendHeartbeats(): void {
    if (this.#socket.unsentBytes > netLimits.unreadAnswerBytesMax) {
      return this.#socket.destroy(
        protocolError(`server ${serverOf(this.#peer)} does not read its heartbeat replies`),
      );
    }
    this.#socket.send(EMPTY_FRAME);
  }
}

/** The connection of an admin client, which closes after one request and one response. */
export class AdminConversation {
  readonly #context: TcpContext;
  readonly #socket: FramedSocket;
  readonly #onAdmin: OnAdmin;
  readonly #from: string;
  readonly #guard: Guard;
  #step: 'waiting' | 'working' | 'responded' = 'waiting';
  #ticks = 0;

  constructor(context: TcpContext, socket: FramedSocket, onAdmin: OnAdmin, from: string, guard: Guard) {
    this.#context = context;
    this.#socket = socket;
    this.#onAdmin = onAdmin;
    this.#from = from;
    this.#guard = guard;
  }

  onFrame(payload: Buffer): void {
    const request = decoded(() => unpack(payload));
    if (request instanceof KvraftError) return this.#socket.destroy(request);
    if (this.#step !== 'waiting') return this.#socket.destroy(protocolError('more than one request'));
    this.#step = 'working';
    this.#onAdmin(request, (value) => this.#guard.run(() => this.#respond(value)), this.#from, this.#guard);
  }

  /** Called once a second. */
  tick(): void {
    // There is no timeout while the request is being handled. The client disconnects when its own timeout expires.
    if (this.#step !== 'working' && ++this.#ticks > netLimits.handshakeTicksMax) this.#socket.destroy(null);
  }

  #respond(value: unknown): void {
    if (this.#step !== 'working') return;
    this.#step = 'responded';
    const frame = packFrame(value);
    if (frame.length - FRAME_HEADER_BYTES > netLimits.adminResponseBytesMax) {
      this.#context.logger.failed('exception', 'admin response is too large', { bytes: frame.length });
      return this.#socket.destroy(null);
    }
    this.#socket.end(frame);
  }
}
