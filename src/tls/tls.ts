import { constants } from 'node:crypto';
import { isIP, type ServerOpts, type Socket, type TcpNetConnectOpts } from 'node:net';
import {
  checkServerIdentity,
  connect,
  createServer,
  type PeerCertificate,
  type SecureContextOptions,
  type Server,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls';
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import { guardHandshakes, type Handshakes } from './handshakes.ts';
import { KeyFiles, type Keys } from './key-files.ts';
import type { TlsFiles } from './tls-files.ts';
import { explainFault, silenceFaults, tlsFault } from './tls-faults.ts';

/** Of a server; `ALPNProtocols`: what it tells clients that it speaks. */
export type TlsServerOpts = ServerOpts & Pick<TlsOptions, 'ALPNProtocols'>;

/** Makes the sockets of whoever wants TLS, with the same options as those of `node:net`. */
export class Tls {
  readonly #files: KeyFiles;

  /** Throws `INVALID_CONFIG`. */
  constructor(files: TlsFiles, clock: Clock, logger: Logger) {
    this.#files = new KeyFiles(files, clock, logger);
  }

  /** When the own certificate expires, by the wall clock; null where there is none. */
  get expiresAtMs(): number | null {
    return this.#files.expiresAtMs;
  }

  /** Looks whether the files have changed, and tells the log: other threads of this process read them, too, and say nothing. */
  look(): void {
    this.#files.current();
  }

  /**
   * As `connect` of `node:net`. What is written before the handshake is sent after it, and only to a server whose
   * certificate is trusted and names the host that was called.
   */
  connect(options: TcpNetConnectOpts): Socket {
    const { host = 'localhost', noDelay, keepAlive, keepAliveInitialDelay } = options;
    const { context: secureContext } = this.#files.current();
    const servername = isIP(host) === 0 ? { servername: host } : {};
    const socket = connect({ ...options, ...servername, secureContext, checkServerIdentity: identityFault });
    // Node heeds these two for plain sockets alone.
    socket.once('connect', () => {
      socket.setNoDelay(noDelay === true);
      socket.setKeepAlive(keepAlive, keepAliveInitialDelay);
    });
    explainFaults(socket);
    return socket;
  }

  /** A server whose sockets come by `secureConnection`. */
  createServer(options: TlsServerOpts, handshakes: Handshakes): Server {
    return this.#guarded(createServer({ ...options, ...this.#serverOptions(handshakes) }), handshakes);
  }

  /** Whether who connected shows the certificate of one of these hosts. */
  isOneOf(hosts: Iterable<string>, socket: Socket): boolean {
    const certificate = (socket as TLSSocket).getPeerCertificate();
    return [...hosts].some((host) => identityFault(host, certificate) === undefined);
  }

  #serverOptions({ wantsCertificate }: Handshakes): TlsOptions {
    return {
      ...contextOptions(this.#files.current()),
      requestCert: wantsCertificate,
      rejectUnauthorized: wantsCertificate,
    };
  }

  #guarded(server: Server, handshakes: Handshakes): Server {
    let keys = this.#files.current();
    server.prependListener('connection', () => {
      const current = this.#files.current();
      if (current === keys) return;
      keys = current;
      server.setSecureContext(contextOptions(keys));
    });
    guardHandshakes(server, handshakes);
    return server;
  }
}

/** Of a server. Sessions are not resumed: nobody would look at the certificate again, which may have expired since. */
const contextOptions = ({ pems }: Keys): SecureContextOptions => ({
  ...pems,
  secureOptions: constants.SSL_OP_NO_TICKET,
});

/**
 * What is wrong when a certificate is to be that of a host. Only its subjectAltName counts: Node takes the subject where
 * that is missing, and then a client that is named after its machine would be the server there.
 */
const identityFault = (host: string, certificate: PeerCertificate): Error | undefined =>
  checkServerIdentity(host, { ...certificate, subject: {} });

/**
 * Whoever listens to the socket reads what to do, and not the words of OpenSSL. A server that does not take the client's certificate
 * hangs up after the handshake, which the client has finished first: that is made an error, too.
 */
function explainFaults(socket: TLSSocket): void {
  let silence = '';
  let hasFailed = false;
  socket.once('connect', () => (silence = silenceFaults.handshake));
  socket.once('secureConnect', () => (silence = silenceFaults.secured));
  socket.once('end', () => {
    if (socket.bytesRead === 0 && !socket.writableEnded && !hasFailed) socket.destroy(new Error('it ended'));
  });
  socket.once('error', (error) => {
    hasFailed = true;
    const isSilent = tlsFault(error) === null && silence !== '' && socket.bytesRead === 0;
    explainFault(error);
    if (isSilent) error.message = `${silence} (${error.message})`;
  });
}
