import { constants } from 'node:crypto';
import { isIP, type Server, type ServerOpts, type Socket, type TcpNetConnectOpts } from 'node:net';
import {
  checkServerIdentity,
  connect,
  createServer,
  type PeerCertificate,
  type SecureContextOptions,
  type Server as TlsServer,
  type TLSSocket,
  type TlsOptions,
} from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import { silentLogger, type Logger } from '../../base/logger.ts';
import { hostsOf } from './certificates.ts';
import { guardHandshakes, type Handshakes } from './handshakes.ts';
import { KeyFiles, type Keys, type Validity } from './key-files.ts';
import { createMixedServer } from './mixed-server.ts';
import { startOnFirstBytes } from './tls-buffers.ts';
import { explainFault, silenceFaults, tlsFault } from './tls-faults.ts';
import type { TlsFiles } from './tls-files.ts';
import type { TlsMode, TlsSettings } from './tls-mode.ts';
import { unbufferedStream } from './unbuffered-tls.ts';

/** Server options. `ALPNProtocols` lists the protocols advertised to clients. */
export type TlsServerOpts = ServerOpts & Pick<TlsOptions, 'ALPNProtocols'>;

/** Creates TLS sockets and servers with the same options as `node:net`. */
export class Tls {
  /** A change applies to new connections. A server that was created with `require` never accepts plaintext. */
  mode: TlsMode;
  readonly #clock: Clock;
  readonly #files: KeyFiles;
  readonly #checksHost: boolean;

  /** Throws `INVALID_CONFIG` if the files are unreadable or invalid. */
  constructor(settings: TlsSettings, clock: Clock, logger: Logger, keyFiles?: KeyFiles) {
    const { mode = 'require', checksHost = true, ...files } = settings;
    this.#checksHost = checksHost;
    this.mode = mode;
    this.#clock = clock;
    this.#files = keyFiles ?? new KeyFiles(files, clock, logger);
    if (mode === 'require') return;
    const peers = mode === 'allow' ? ', and connections to peers are not encrypted' : '';
    logger.warn(
      {},
      `tls.mode is "${mode}": all ports accept plaintext connections, which need no certificate${peers}. ` +
        'Use this mode only while you switch TLS on or off (see docs/security.md#tls)',
    );
  }

  /** The same keys with another mode. */
  withMode(mode: TlsMode): Tls {
    return new Tls({ mode, checksHost: this.#checksHost }, this.#clock, silentLogger, this.#files);
  }

  /** The wall-clock time at which the local certificate expires, or null if there is none. */
  get expiresAtMs(): number | null {
    return this.#files.expiresAtMs;
  }

  /** The certificates that new connections use. */
  get keys(): Pick<Keys, 'certificate' | 'authorities'> {
    return this.#files.current();
  }

  get validities(): readonly Validity[] {
    return this.#files.current().validities;
  }

  /** See `KeyFiles.replace`. */
  replaceFiles(changes: TlsFiles, directory: string): void {
    this.#files.replace(changes, directory);
  }

  /** See `KeyFiles.replacedFiles`. */
  get replacedFiles(): TlsFiles {
    return this.#files.replacedFiles;
  }

  /** Checks the files for changes and logs the result. Other threads read the same files but do not log. */
  look(): void {
    this.#files.current();
  }

  /**
   * Like `connect` in `node:net`. Data written before the handshake is sent after it, and only if the
   * server's certificate is trusted and matches the host. For `isUnbuffered`, see `unbuffered-tls.ts`.
   */
  connect(options: TcpNetConnectOpts, isUnbuffered = false): Socket {
    const { host = 'localhost', noDelay, keepAlive, keepAliveInitialDelay } = options;
    const { context: secureContext } = this.#files.current();
    const servername = isIP(host) === 0 ? { servername: host } : {};
    const stream = isUnbuffered ? { socket: unbufferedStream(options, () => socket.emit('connect')) } : {};
    const socket: TLSSocket = connect({
      ...options,
      ...servername,
      ...stream,
      secureContext,
      checkServerIdentity: this.#checksHost ? identityFault : () => undefined,
    });
    // Node applies these two options only to plain sockets.
    socket.once('connect', () => {
      socket.setNoDelay(noDelay === true);
      socket.setKeepAlive(keepAlive, keepAliveInitialDelay);
    });
    explainFaults(socket);
    return socket;
  }

  /**
   * Creates a server that calls `onSocket` after each successful handshake. Unless the mode is `require`, it
   * also does so for plaintext connections.
   */
  createServer(options: TlsServerOpts, handshakes: Handshakes, onSocket: (socket: Socket) => void): Server {
    const secure = createServer({ ...options, ...this.#serverOptions(handshakes) });
    startOnFirstBytes(secure);
    this.#guard(secure, handshakes);
    // After the guard's listener, which releases the slot of the handshake for the connection to take.
    secure.on('secureConnection', onSocket);
    if (this.mode === 'require') return secure;
    return createMixedServer(options, handshakes, secure, (socket) =>
      this.mode === 'require' ? socket.destroy() : onSocket(socket),
    );
  }

  /** Whether the peer presented a certificate for one of these hosts. */
  isOneOf(hosts: Iterable<string>, socket: Socket): boolean {
    const certificate = (socket as TLSSocket).getPeerCertificate();
    return [...hosts].some((host) => identityFault(host, certificate) === undefined);
  }

  /** The hosts in the certificate that the peer presented. A client's certificate has none. */
  hostsOf(socket: Socket): string[] {
    return hostsOf((socket as TLSSocket).getPeerX509Certificate() ?? { subjectAltName: '' });
  }

  #serverOptions({ wantsCertificate }: Handshakes): TlsOptions {
    return {
      ...contextOptions(this.#files.current()),
      requestCert: wantsCertificate,
      rejectUnauthorized: wantsCertificate,
    };
  }

  #guard(server: TlsServer, handshakes: Handshakes): void {
    let keys = this.#files.current();
    server.prependListener('connection', () => {
      const current = this.#files.current();
      if (current === keys) return;
      keys = current;
      server.setSecureContext(contextOptions(keys));
    });
    guardHandshakes(server, handshakes);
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
