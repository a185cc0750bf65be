import type { Socket } from 'node:net';
import type { Server, TLSSocket } from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import type { Logger } from '../../base/logger.ts';
import { FailureLog } from '../failure-log.ts';
import { certificateFault, explainFault, tlsFault } from './tls-faults.ts';

/** How a server handles incoming connections until their TLS handshake completes. */
export interface Handshakes {
  readonly clock: Clock;
  readonly logger: Logger;
  /** Whether clients must present a certificate from a trusted CA. */
  readonly wantsCertificate: boolean;
  /**
   * Reserves a connection slot and returns a function that releases it. Returns null if no slot is free; the
   * connection is then closed.
   */
  readonly begin: (socket: Socket) => (() => void) | null;
}

/**
 * A normal handshake takes two messages. Node's own timeout covers only inactivity, so one byte a minute
 * would evade it.
 */
export const handshakeMsMax = 10_000;

/** Limits the duration and number of handshakes, and reports why a handshake failed. */
export function guardHandshakes(server: Server, { clock, logger, begin }: Handshakes): void {
  const failures = FailureLog.of(logger, clock);
  /**
   * The cleanup function of each pending handshake, keyed by its endpoints, because Node does not say which
   * raw socket a TLS socket belongs to.
   */
  const inFlight = new Map<string, () => void>();
  /** Node reports a handshake error just after it closes the socket, when the remote address is no longer available. */
  let lastClosed = 'nowhere';

  server.prependListener('connection', (socket: Socket) => {
    const release = begin(socket);
    if (release === null) {
      socket.destroy();
      return;
    }
    const name = endsOf(socket);
    // In two halves, because a timer fires before any input is read if a long request has blocked this server.
    let timeout = clock.setTimer(handshakeMsMax / 2, () => {
      timeout = clock.setTimer(handshakeMsMax / 2, () => socket.destroy());
    });
    let isOver = false;
    const end = (): void => {
      if (isOver) return;
      isOver = true;
      if (inFlight.get(name) === end) inFlight.delete(name);
      timeout.cancel();
      release();
    };
    inFlight.set(name, end);
    const remote = socket.remoteAddress ?? 'nowhere';
    socket.once('close', () => {
      lastClosed = remote;
      end();
    });
  });
  server.on('secureConnection', (socket) => inFlight.get(endsOf(socket))?.());
  server.on('tlsClientError', (error, socket) => {
    const remote = socket.remoteAddress ?? lastClosed;
    const reason = refusalOf(error, socket);
    explainFault(error);
    const message = `refused a TLS connection from ${remote}: ${reason ?? error.message}`;
    if (reason === null) logger.debug({ remote }, message);
    else failures.failed('tls-handshake', message, { remote });
  });
}

const endsOf = ({ remoteAddress, remotePort, localAddress }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress}`;

function refusalOf(error: Error, { authorizationError }: TLSSocket): string | null {
  const code: unknown = authorizationError;
  return typeof code === 'string' ? certificateFault(code) : tlsFault(error);
}
