/**
 * Distinguishes a server that refuses a command's certificate or cluster secret from one that is down. Both end a
 * connection before its first request, so the connection layers report both as `UNREACHABLE`.
 */
import { connect, isIP, type Socket } from 'node:net';
import { KvraftError } from '../../common/errors.ts';
import { hostOptions } from '../../common/host-options.ts';
import { addressText, type ServerAddress } from '../../client/address.ts';
import { encodeHello, RPC_PREAMBLE, RPC_VERSION } from '../../api/rpc/rpc-handshake.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { namesTlsFault } from '../../common/tls/tls-faults.ts';
import { outgoingTls, type TlsMode } from '../../common/tls/tls-mode.ts';
import type { Impatience } from '../../replication/net/tcp-sockets.ts';

/** How a command is given its TLS files. */
export const CLIENT_TLS = 'use --ca, --cert and --key, or the tls setting of the configuration';
export const SERVER_TLS = 'set KVRAFT_TLS_CERT, KVRAFT_TLS_KEY and KVRAFT_TLS_CA';

const SECRET_ADVICE = 'set KVRAFT_CLUSTER_SECRET_FILE, or the clusterSecretFile setting of the configuration';

/** How each kind of connection reports that the server closed it without giving a reason. */
const CLOSED =
  /closed (the connection )?(without|during)|socket (hang up|disconnected)|ECONNRESET|was lost|if the server uses TLS/;

const SILENT = /did not (respond|complete the handshake) in time/;

const PROBE_MS_MAX = 5_000;
/** A frozen server delays the error by this much. */
const REDIS_PROBE_MS_MAX = 300;
/** The first byte of a TLS alert record. */
const TLS_ALERT = 21;

export interface Attempt {
  readonly addresses: readonly ServerAddress[];
  readonly usesTls: boolean;
  readonly tlsAdvice?: string;
}

export const attemptAt = (
  addresses: readonly ServerAddress[],
  tls: { readonly mode: TlsMode } | null = null,
  tlsAdvice = CLIENT_TLS,
): Attempt => ({ addresses, usesTls: outgoingTls(tls) !== null, tlsAdvice });

/** Returns the cause and the remedy if `failure`, the message of a failed connection, is a refusal. Otherwise returns null. */
export async function refusalIn(
  failure: string,
  { addresses, usesTls, tlsAdvice = CLIENT_TLS }: Attempt,
): Promise<string | null> {
  // The client joins the failures of all its servers into one message.
  const parts = failure.replace(/^cannot connect to any server: /, '').split('; ');
  const ofTls = parts.find(namesTlsFault);
  if (ofTls !== undefined)
    return `${ofTls.replace(' is unreachable:', ':')}; to choose the TLS files, ${tlsAdvice}`;
  if (failure.includes('cluster secret')) return `${failure}; to choose the secret, ${SECRET_ADVICE}`;
  const ofRedis = !usesTls && SILENT.test(failure) ? await firstFinding(addresses, diagnoseRedis) : null;
  if (ofRedis !== null) return ofRedis;
  if (!CLOSED.test(failure)) return null;
  const diagnose = async (address: ServerAddress): Promise<string | null> => {
    const server = `the server at ${addressText(address)}`;
    if (!usesTls) return (await completesTls(address)) ? `${server} requires TLS: ${tlsAdvice}` : null;
    if (await speaksPlaintext(address))
      return `${server} does not use TLS: remove the TLS files from the options, the environment or the configuration, and rediss:// or https:// from the address`;
    return (await probeTls(address, true)) === 'needs-certificate'
      ? `${server} did not accept the client certificate: ${tlsAdvice}`
      : null;
  };
  return firstFinding(addresses, diagnose);
}

const firstFinding = async (
  addresses: readonly ServerAddress[],
  diagnose: (address: ServerAddress) => Promise<string | null>,
): Promise<string | null> =>
  (await Promise.all(addresses.map(diagnose))).find((refusal) => refusal !== null) ?? null;

const diagnoseRedis = async (address: ServerAddress): Promise<string | null> =>
  (await isOnlyRedis(address))
    ? `the server at ${addressText(address)} speaks only the Redis protocol: name a kvraft redis-server of version 0.7 or later, or a ClientPort`
    : null;

/** Returns an `INVALID_CONFIG` error in place of an `UNREACHABLE` one that is a refusal. Other errors are returned unchanged. */
export async function explainRefusal(error: unknown, attempt: Attempt): Promise<unknown> {
  if (!(error instanceof KvraftError && ['UNREACHABLE', 'PROTOCOL', 'TIMEOUT'].includes(error.code)))
    return error;
  const refusal = await refusalIn(error.message, attempt);
  return refusal === null ? error : new KvraftError('INVALID_CONFIG', refusal, { cause: error });
}

/** Whether a running process is behind a TLS port. The kernel also accepts connections for one that is frozen. */
export const completesTls = async (address: ServerAddress): Promise<boolean> =>
  (await probeTls(address, false)) === 'secured';

/** Why a port accepts no TCP connection, or null if it does. Nothing is sent. */
export function connectionError(
  { host, port }: ServerAddress,
  impatience?: Impatience,
): Promise<Error | null> {
  const socket = connect({ host, port, ...hostOptions });
  const timeout = new Error(`connecting to ${addressText({ host, port })} timed out`);
  return probe<Error | null>(socket, timeout, (resolve) => {
    socket.once('connect', () => resolve(null)).once('error', resolve);
    impatience?.(socket, () => resolve(timeout));
  });
}

/**
 * Connects with TLS but without a certificate, and returns how far that gets. Nothing is sent, so the server's
 * certificate does not matter. With `awaitsAlert`, it also waits for the alert that follows a TLS 1.3 handshake.
 */
async function probeTls(
  { host, port }: ServerAddress,
  awaitsAlert: boolean,
): Promise<'failed' | 'secured' | 'needs-certificate'> {
  const tls = await import('node:tls');
  const name = isIP(host) === 0 ? { servername: host } : {};
  const socket = tls.connect({ host, port, ...name, ...hostOptions, rejectUnauthorized: false });
  return probe<'failed' | 'secured' | 'needs-certificate'>(socket, 'failed', (resolve) => {
    if (!awaitsAlert) socket.once('secureConnect', () => resolve('secured'));
    socket.resume().once('error', ({ code }: NodeJS.ErrnoException) => {
      if (code === 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED') resolve('needs-certificate');
    });
  });
}

/** Whether the port responds without TLS. Every client port responds to a client's hello, and a peer port to a peer's. */
async function speaksPlaintext({ host, port }: ServerAddress): Promise<boolean> {
  const socket = connect({ host, port, ...hostOptions });
  socket.write(
    Buffer.concat([RPC_PREAMBLE, encodeHello({ version: RPC_VERSION, features: 0, clusterId: '' })]),
  );
  const responds = probe<boolean>(socket, false, (resolve) => {
    socket.once('data', ([first]: Buffer) => resolve(first !== TLS_ALERT));
  });
  if (await responds) return true;
  return (await import('./peer-probe.ts')).isPeerPort({ host, port, timeoutMs: PROBE_MS_MAX });
}

/** Redis waits for the end of a line, and then answers with an error. A port with RPC waits for the rest of the hello. */
function isOnlyRedis({ host, port }: ServerAddress): Promise<boolean> {
  const socket = connect({ host, port, ...hostOptions });
  socket.write(Buffer.concat([RPC_PREAMBLE, Buffer.from('\r\n')]));
  return probe<boolean>(
    socket,
    false,
    (resolve) => {
      socket.once('data', (reply: Buffer) =>
        resolve(/^-(ERR unknown|NOAUTH)/.test(reply.toString('latin1'))),
      );
    },
    REDIS_PROBE_MS_MAX,
  );
}

/** Resolves with what `listen` reports, or with `fallback` if the socket closes or stays silent. Then closes it. */
function probe<T>(
  socket: Socket,
  fallback: T,
  listen: (resolve: (result: T) => void) => void,
  timeoutMs = PROBE_MS_MAX,
): Promise<T> {
  return new Promise<T>((resolve) => {
    listen(resolve);
    socket.setTimeout(timerDelay(timeoutMs), () => resolve(fallback));
    socket.on('error', () => undefined).once('close', () => resolve(fallback));
  }).finally(() => socket.destroy());
}

/** A server of a secure cluster rejects all credentials until it has the users. */
export const isOfClosedServer = ({ message }: Error): boolean =>
  message.includes('waiting for the leader to create the');
