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

/** Server options. `ALPNProtocols` lists the protocols advertised to clients. */
export type TlsServerOpts = ServerOpts & Pick<TlsOptions, 'ALPNProtocols'>;

/** Creates TLS sockets and servers with the same options as `node:net`. */
export class Tls {
  readonly #files: KeyFiles;

  /** Throws `INVALID_CONFIG` if the files are unreadable or invalid. */
  constructor(files: TlsFiles, clock: Clock, logger: Logger) {
    this.#files = new KeyFiles(files, clock, logger);
  }

  /** The wall-clock time at which the local certificate expires, or null if there is none. */
  get expiresAtMs(): number | null {
    return this.#files.expiresAtMs;
  }

  /** Checks the files for changes and logs the result. Other threads read the same files but do not log. */
  look(): void {
    this.#files.current();
  }

  /**
   * Like `connect` in `node:net`. Data written before the handshake is sent after it, and only if the
   * server's certificate is trusted and matches the host.
   */
  connect(options: TcpNetConnectOpts): Socket {
    const { host = 'localhost', noDelay, keepAlive, keepAliveInitialDelay } = options;
    const { context: secureContext } = this.#files.current();
    const servername = isIP(host) === 0 ? { servername: host } : {};
    const socket = connect({ ...options, ...servername, secureContext, checkServerIdentity: identityFault });
    // Node applies these two options only to plain sockets.
    socket.once('connect', () => {
      socket.setNoDelay(noDelay === true);
      socket.setKeepAlive(keepAlive, keepAliveInitialDelay);
    });
    explainFaults(socket);
    return socket;
  }

  /** Creates a server that emits its sockets as `secureConnection` events. */
  createServer(options: TlsServerOpts, handshakes: Handshakes): Server {
    return this.#guarded(createServer({ ...options, ...this.#serverOptions(handshakes) }), handshakes);
  }

  /** Whether the peer presented a certificate for one of these hosts. */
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

/**
 * Server context options. Session resumption is disabled because it skips the check of a certificate that may
 * have expired since.
 */
const contextOptions = ({ pems }: Keys): SecureContextOptions => ({
  ...pems,
  secureOptions: constants.SSL_OP_NO_TICKET,
});

/**
 * Checks a certificate against a host, using only its subjectAltName. Node would fall back to the subject,
 * which would let a client that is named after its machine impersonate the server there.
 */
const identityFault = (host: string, certificate: PeerCertificate): Error | undefined =>
  checkServerIdentity(host, { ...certificate, subject: {} });

/**
 * Replaces OpenSSL's messages in the socket's errors with ones that say what to do. A server that rejects the
 * client certificate closes the connection after the client has finished its handshake, so that case is
 * turned into an error too.
 */
function explainFaults(socket: TLSSocket): void {
  let silence = '';
  let hasFailed = false;
  socket.once('connect', () => (silence = silenceFaults.handshake));
  socket.once('secureConnect', () => (silence = silenceFaults.secured));
  socket.once('end', () => {
    if (socket.bytesRead === 0 && !socket.writableEnded && !hasFailed)
      socket.destroy(new Error('end of stream'));
  });
  socket.once('error', (error) => {
    hasFailed = true;
    const isSilent = tlsFault(error) === null && silence !== '' && socket.bytesRead === 0;
    explainFault(error);
    if (isSilent) error.message = `${silence} (${error.message})`;
  });
}
