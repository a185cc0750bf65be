/** A connection to the Redis port of another server, with the credentials and the TLS of a Redis replica. */
import type { ConnectionOptions } from 'node:tls';
import { ReplyError } from '../../../api/collections/commands.ts';
import { decodeUtf8, encodeUtf8 } from '../../../base/byte-strings.ts';
import { silentLogger } from '../../../base/logger.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import type { TlsFiles } from '../../../common/tls/tls-files.ts';
import { RedisSocket } from '../../../migration/redis/redis-socket.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { CONTACT_OPTION } from '../../../server/protocols/redis/replication.ts';
import { failureOf, outgoingTlsFiles, outgoingTlsOptions, type Failure } from '../outgoing.ts';
import type { Translation } from '../translate.ts';
import type { Exchanges } from './messages.ts';
import { usesTls } from './own-address.ts';

/** A request can make the other server connect back, which has the shorter limit. */
const TIMEOUT_MS = 5_000;
const REACH_MS_MAX = 2_000;

export interface Credentials {
  readonly user: string;
  readonly password: string;
  readonly tls: Required<TlsFiles> | null;
  readonly tlsOptions: () => ConnectionOptions | null;
}

/** A primary has no `masterauth`, but usually the same password as its replicas. */
export function credentialsOf(translation: Translation): Credentials {
  const { user, password, primary } = translation.replication;
  const tls = usesTls(translation) && translation.tls.ca !== '' ? outgoingTlsFiles(translation) : null;
  return {
    user,
    password: password || (primary === null ? translation.password : ''),
    tls,
    // The server watches the same files for its peer connections, and logs what happens to them.
    tlsOptions: tls === null ? () => null : outgoingTlsOptions(tls, nodeClock, silentLogger),
  };
}

const socketTo = (
  target: Endpoint,
  { user, password, tlsOptions }: Credentials,
  timeoutMs: number,
): RedisSocket =>
  new RedisSocket({
    ...{ ...target, kind: 'Redis', address: addressText(target), timeoutMs },
    ...{ username: user, password, tls: tlsOptions() },
  });

function explainReply(reply: string, { user, password }: Credentials): string {
  if (/^(WRONGPASS|ERR invalid password)/.test(reply))
    return `it rejects masterauth for the user ${user || 'default'}: correct masterauth or masteruser, or if you are changing that password, restart the server without replicaof with it`;
  if (reply.startsWith('NOAUTH') && password === '') return 'it requires a password: set masterauth';
  if (/^ERR (Unrecognized REPLCONF option|unknown command)/.test(reply))
    return 'it runs Redis or an earlier version of kvraft: change its image too';
  if (reply.startsWith('LOADING')) return 'it is loading its data';
  return reply.replace(/^ERR /, '');
}

function explain({ kind, message }: Failure, credentials: Credentials): string {
  if (kind === 'reply') return explainReply(message, credentials);
  if (kind === 'unreachable')
    return `it cannot be reached (${message}): check that it is running, and that the address and the port are open to this server`;
  if (kind === 'other') return message;
  return `${message}: if this lasts, check ${credentials.tls === null ? 'whether that port needs tls-replication yes' : 'the certificates, and that the port uses TLS'}`;
}

/** Whether the other server is probably down or starting. */
const isAbsent = ({ kind, message }: Failure): boolean =>
  kind === 'reply'
    ? /^(LOADING|ERR it is restarting)/.test(message)
    : ['unreachable', 'reset', 'closed'].includes(kind);

export class Contact {
  readonly #socket: RedisSocket;
  readonly #credentials: Credentials;
  #login: Promise<void> | undefined;

  constructor(target: Endpoint, credentials: Credentials) {
    this.#credentials = credentials;
    this.#socket = socketTo(target, credentials, TIMEOUT_MS);
  }

  /** The address at which the other server can probably reach this one. */
  get localHost(): string {
    return withoutMapping(this.#socket.localHost);
  }

  /** Rejects with `UNREACHABLE`, and a message that calls the other server "it". The error is `retryable` if that is not running. */
  async ask<Name extends keyof Exchanges>(
    ask: Name,
    request: Exchanges[Name][0],
  ): Promise<Exchanges[Name][1]> {
    try {
      await (this.#login ??= this.#socket.logIn(null));
      const command = ['REPLCONF', CONTACT_OPTION, encodeUtf8(JSON.stringify({ ask, ...request }))];
      const [reply] = await this.#socket.ask([command]);
      if (reply instanceof ReplyError) throw reply;
      return JSON.parse(decodeUtf8(reply as string)) as Exchanges[Name][1];
    } catch (error) {
      const failure = failureOf(error);
      const retryable = isAbsent(failure);
      throw new KvraftError('UNREACHABLE', explain(failure, this.#credentials), { cause: error, retryable });
    }
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}

/** Returns the reason why a Redis port gives no reply at all, or null. */
export async function whyUnreachable(target: Endpoint, credentials: Credentials): Promise<string | null> {
  const socket = socketTo(target, credentials, REACH_MS_MAX);
  return socket
    .ask([['PING']])
    .then(
      () => null,
      (error: unknown) => failureOf(error).message,
    )
    .finally(() => socket.close());
}
