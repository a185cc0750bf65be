import type { Server, Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import type { Handshakes } from '../../common/tls/handshakes.ts';
import type { Tls, TlsServerOpts } from '../../common/tls/tls.ts';
import type { AdmittedConnection, Admission } from './admission.ts';
import { TlsUsage } from './tls-usage.ts';

export interface TlsAcceptorOptions {
  readonly tls: Tls;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  /** True if clients must present a certificate. */
  readonly wantsCertificate: boolean;
}

/** A connection whose handshake is in progress. */
export interface PendingHandshake {
  destroy(): void;
}

const nothing = (): void => undefined;
/** Stands in for a connection that holds no memory yet. */
const idle: AdmittedConnection = { pressureChanged: nothing, onCapacity: nothing, shed: () => false };

/** Accepts TLS clients. They count toward the connection limit from the start of the handshake. */
export class TlsAcceptor {
  /** Null if plaintext clients are refused. */
  readonly usage: TlsUsage | null;
  readonly #tls: Tls;
  readonly #handshakes: Handshakes;
  readonly #admission: Admission;
  readonly #inProgress = new Set<PendingHandshake>();

  constructor({ tls, clock, logger, admission, wantsCertificate }: TlsAcceptorOptions) {
    this.usage = tls.mode === 'require' ? null : new TlsUsage(clock);
    this.#tls = tls;
    this.#admission = admission;
    this.#handshakes = { clock, logger, wantsCertificate, begin: (socket) => this.begin(socket) };
  }

  /** See `Tls.createServer`. */
  createServer(options: TlsServerOpts, onSocket: (socket: Socket) => void): Server {
    return this.#tls.createServer(options, this.#handshakes, onSocket);
  }

  /** Aborts all handshakes, so that closing servers do not wait for them. */
  close(): void {
    for (const socket of this.#inProgress) socket.destroy();
  }

  /** Reserves a connection slot for a handshake. Returns a function that releases it, or null if none is free. */
  begin(socket: PendingHandshake): (() => void) | null {
    this.#tls.look();
    const leave = this.#join();
    if (leave === null) return null;
    this.#inProgress.add(socket);
    return () => {
      this.#inProgress.delete(socket);
      leave();
    };
  }

  /**
   * Beyond the connection limit, uses a refusal slot if one is free, so that the client gets an error after
   * the handshake.
   */
  #join(): (() => void) | null {
    const connection = { ...idle };
    if (this.#admission.join(connection)) return () => this.#admission.leave(connection);
    return this.#admission.refuse() ? () => this.#admission.dismiss() : null;
  }
}
