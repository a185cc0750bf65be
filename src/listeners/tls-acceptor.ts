import type { Server } from 'node:net';
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import type { Handshakes } from '../tls/handshakes.ts';
import type { Tls, TlsServerOpts } from '../tls/tls.ts';
import type { AdmittedConnection, Admission } from './admission.ts';

export interface TlsEntranceOptions {
  readonly tls: Tls;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Shared by all listeners of the server. */
  readonly admission: Admission;
  /** Whether clients must show a certificate, too. */
  readonly wantsCertificate: boolean;
}

/** A connection that has not come in yet. */
export interface Shaking {
  destroy(): void;
}

const nothing = (): void => undefined;
/** Of a connection that holds nothing yet. */
const idle: AdmittedConnection = { pressureChanged: nothing, onCapacity: nothing, shed: nothing };

/** Where clients come in who speak TLS. From their first byte on they count like those that are served. */
export class TlsEntrance {
  readonly #tls: Tls;
  readonly #handshakes: Handshakes;
  readonly #admission: Admission;
  readonly #underWay = new Set<Shaking>();

  constructor({ tls, clock, logger, admission, wantsCertificate }: TlsEntranceOptions) {
    this.#tls = tls;
    this.#admission = admission;
    this.#handshakes = { clock, logger, wantsCertificate, begin: (socket) => this.begin(socket) };
  }

  /** A server whose sockets come by `secureConnection`. */
  createServer(options: TlsServerOpts): Server {
    return this.#tls.createServer(options, this.#handshakes);
  }

  /** Servers that are being closed do not wait for those who have not come in yet. */
  close(): void {
    for (const socket of this.#underWay) socket.destroy();
  }

  /** Takes a place for a handshake until what it gives is called. Null: there is none. */
  begin(socket: Shaking): (() => void) | null {
    this.#tls.look();
    const leave = this.#join();
    if (leave === null) return null;
    this.#underWay.add(socket);
    return () => {
      this.#underWay.delete(socket);
      leave();
    };
  }

  /** Who finds no room is told so once that can be said, as far as there are places for that. */
  #join(): (() => void) | null {
    const connection = { ...idle };
    if (this.#admission.join(connection)) return () => this.#admission.leave(connection);
    return this.#admission.refuse() ? () => this.#admission.dismiss() : null;
  }
}
