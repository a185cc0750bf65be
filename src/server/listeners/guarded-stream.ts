import { Guard, type OnException } from '../../common/guard.ts';
import type { Peer } from '../service/access/peer.ts';
import type { ClientStream, StreamHandler } from './client-port.ts';
import type { Http1Request } from './http1/http1-request.ts';
import type { TlsUsage } from './tls-usage.ts';

/** Delivers the events of a stream to its handler through a guard, whichever thread holds the socket. */
export class GuardedStream implements ClientStream {
  readonly guard: Guard;
  readonly #stream: ClientStream;
  readonly #usage: TlsUsage | null;
  readonly #identity: Partial<Peer> | undefined;

  /** `usage` counts the stream while it is served. `identity` replaces fields of its peer. */
  constructor(
    stream: ClientStream,
    onException: OnException,
    usage: TlsUsage | null = null,
    identity?: Partial<Peer>,
  ) {
    this.#identity = identity;
    this.#usage = usage;
    this.#stream = stream;
    this.guard = new Guard(onException, () => stream.destroy());
  }

  /** Passes the guard to the connection's principals, and through them to the service. */
  get peer(): Peer {
    return { ...this.#stream.peer, ...this.#identity, guard: this.guard };
  }

  get unsentBytes(): number {
    return this.#stream.unsentBytes;
  }

  serve(handler: StreamHandler, closed: () => void): void {
    const { guard } = this;
    const received = (chunk: Buffer): void => handler.received(chunk);
    const requested = (request: Http1Request): void => handler.requested?.(request);
    const ended = (): void => handler.ended();
    const drained = (): void => handler.drained();
    const leave = this.#usage?.add(this.#stream.peer);
    this.#stream.serve(
      {
        received: (chunk) => guard.run(received, chunk),
        requested: (request) => {
          request.guard = guard;
          guard.run(requested, request);
        },
        ended: () => guard.run(ended),
        drained: () => guard.run(drained),
      },
      () => {
        leave?.();
        closed();
      },
    );
  }

  write(bytes: Uint8Array): void {
    this.#stream.write(bytes);
  }

  pause(): void {
    this.#stream.pause();
  }

  resume(): void {
    this.#stream.resume();
  }

  end(): void {
    this.#stream.end();
  }

  destroy(): void {
    this.#stream.destroy();
  }
}
