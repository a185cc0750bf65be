/*
 * Heartbeats over TLS from a server whose event loop is blocked. Node.js passes only one write of a TLS socket
 * to the kernel per event-loop iteration: `TLSWrap::EncOut` completes even a finished write in a later callback,
 * and holds back all further data until then. A blocked server therefore cannot send a series of heartbeats,
 * and not even one on a connection that it has just used. Instead, it keeps a standby connection idle, and uses
 * its one write to ask the peer to repeat the heartbeat locally.
 */
import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError, decoded, protocolError } from '../../base/errors.ts';
import { Fields } from '../../base/fields.ts';
import { EMPTY_FRAME, FRAME_HEADER_BYTES, packFrame } from '../../base/frame.ts';
import { unpack } from '../../base/msgpack.ts';
import type { MemberId } from '../raft/types.ts';
import { netLimits } from './net-limits.ts';
import type { TcpContext } from './tcp-context.ts';
import type { FramedSocket } from './tcp-framed-socket.ts';
import { OutgoingLink } from './tcp-outgoing-link.ts';
import type { Address } from './tcp-sockets.ts';
import type { Repetition } from './transport.ts';

/** The first release that accepts standby connections. */
export const STANDBY_RELEASE = 3;

const nothing = (): void => undefined;

/** The outgoing standby connection to one address. It sends no keepalives, because they would use up its write. */
export class StandbyLink {
  readonly #link: OutgoingLink;
  /** The socket on which a request is in effect. */
  #repeating: FramedSocket | null = null;

  constructor(context: TcpContext, serverId: number, address: Address) {
    this.#link = new OutgoingLink(
      context,
      { serverId, channel: 'standby', address },
      { onEstablished: nothing, onLost: nothing, onRefusedByMachine: nothing, hasOther: () => false },
    );
  }

  /** Asks the peer to repeat the message in `frame` until this event loop runs again, unless it is already doing so. */
  repeat(to: MemberId, frame: readonly Buffer[], { intervalMs, forMs }: Repetition): void {
    const { socket, member } = this.#link;
    if (socket === null || member !== to || socket === this.#repeating) return;
    this.#repeating = socket;
    const payload = Buffer.concat(frame).subarray(FRAME_HEADER_BYTES);
    const request = packFrame([Math.ceil(intervalMs), Math.ceil(forMs), payload]);
    socket.write(socket.sealed([request]), () => {
      this.#repeating = null;
      socket.send(EMPTY_FRAME);
    });
  }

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
