/*
 * Heartbeats from a server whose event loop is blocked. Its other connections may be stuck behind data that only the event
 * loop can send, so it keeps a standby connection idle for this. It asks the peer to repeat each heartbeat for a while, which
 * bridges the parts of the work that report no progress, such as a garbage collection.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError, decoded, protocolError } from '../../common/errors.ts';
import { Fields } from '../../common/fields.ts';
import { EMPTY_FRAME, FRAME_HEADER_BYTES, packFrame } from '../../common/frame.ts';
import { unpack } from '../../common/msgpack.ts';
import type { MemberId } from '../raft/types.ts';
import { netLimits } from './net-limits.ts';
import type { MessageEncoder } from './peer-codec.ts';
import type { TcpContext } from './tcp-context.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';
import { OutgoingLink } from './tcp-outgoing-link.ts';
import type { Address } from './tcp-sockets.ts';
import { RENEWAL_INTERVALS, type PeerMessage, type Repetition } from './transport.ts';

const nothing = (): void => undefined;

/** The outgoing standby connection to one address. It sends no keepalives. */
export class StandbyLink {
  readonly #clock: Clock;
  readonly #link: OutgoingLink;
  /** When the request in effect is due for renewal, or null if there is none. */
  #renewAtMs: number | null = null;

  constructor(context: TcpContext, serverId: number, address: Address) {
    this.#clock = context.clock;
    this.#link = new OutgoingLink(
      context,
      { serverId, channel: 'standby', address },
      { onEstablished: nothing, onLost: nothing, onRefusedByMachine: nothing, hasOther: () => false },
    );
  }

  /** The connected member, or `NO_MEMBER` while disconnected. */
  get member(): MemberId {
    return this.#link.member;
  }

  /** Sends the messages, and asks the peer to repeat the last one until this event loop runs again. Skips a call that comes too early. */
  repeat(messages: readonly PeerMessage[], encoder: MessageEncoder, { intervalMs, forMs }: Repetition): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#renewAtMs === null) this.#clock.nextTurn(this.#endRequest);
    else if (nowMs < this.#renewAtMs) return;
    this.#renewAtMs = nowMs + RENEWAL_INTERVALS * intervalMs;
    const requests = messages.map((message) => {
      const payload = Buffer.concat(encoder.encode(message)).subarray(FRAME_HEADER_BYTES);
      return packFrame([Math.ceil(intervalMs), Math.ceil(forMs), payload]);
    });
    this.#link.socket?.sendUnbuffered(requests);
  }

  readonly #endRequest = (): void => {
    this.#renewAtMs = null;
    this.#link.socket?.sendUnbuffered([EMPTY_FRAME]);
  };

  hurry(): void {
    this.#link.hurry();
  }

  tick(): void {
    if (this.#link.socket === null) this.#link.tick();
  }

  close(): void {
    this.#link.close();
  }
}

/** The incoming standby connection of a peer. Each frame ends the previous request, and so does closing. */
export class StandbyConversation {
  readonly #clock: Clock;
  readonly #socket: FramedSocket;
  readonly #deliver: (payload: Buffer) => void;
  #timer: Timer | null = null;

  /** `deliver` handles the payload of a message as if the peer had just sent it. */
  constructor(clock: Clock, socket: FramedSocket, deliver: (payload: Buffer) => void) {
    this.#clock = clock;
    this.#socket = socket;
    this.#deliver = deliver;
  }

  onFrame(payload: Buffer): void {
    this.#timer?.cancel();
    if (payload.length === 0) return;
    const request = decoded(() => decodeRequest(payload));
    if (request instanceof KvraftError) return this.#socket.destroy(request);
    const endMs = this.#clock.monotonicMs() + request.forMs;
    const repeat = (): void => {
      if (this.#socket.isDestroyed) return;
      if (this.#clock.monotonicMs() + request.intervalMs <= endMs)
        this.#timer = this.#clock.setTimer(request.intervalMs, repeat);
      this.#deliver(request.message);
    };
    repeat();
  }
}

function decodeRequest(payload: Buffer): Repetition & { readonly message: Buffer } {
  const fields = new Fields(unpack(payload), 'repeat request');
  const request = { intervalMs: fields.uint(), forMs: fields.uint(), message: Buffer.from(fields.bytes()) };
  fields.end();
  if (request.intervalMs === 0 || request.forMs > netLimits.repeatMsMax || request.message.length === 0)
    throw protocolError('invalid repeat request');
  return request;
}
