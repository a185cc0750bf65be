import type { Clock } from '../../base/clock.ts';
import type { Accept, ClientPort } from './client-port.ts';
import { SocketStream, type Divert } from './socket-stream.ts';

/** A port without a socket of its own, which gets the connections that another one has diverted. */
export class DivertedPort implements ClientPort {
  readonly port: number;
  readonly #clock: Clock;
  #accept: Accept | null = null;

  constructor(port: number, clock: Clock) {
    this.port = port;
    this.#clock = clock;
  }

  async open(accept: Accept): Promise<void> {
    this.#accept = accept;
  }

  close(closed: () => void): void {
    this.#accept = null;
    closed();
  }

  /** `first` is the input that the other port has read. */
  take(...[socket, first]: Parameters<Divert>): void {
    if (this.#accept === null) socket.destroy();
    else if (this.#accept(new SocketStream(socket, this.#clock))) socket.emit('data', first);
  }
}
