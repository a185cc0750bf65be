/** A connection to the Redis port of another server, with the credentials and the TLS of a Redis replica. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { ReplyError } from '../../../api/collections/commands.ts';
import { decodeUtf8, encodeUtf8 } from '../../../base/byte-strings.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import type { TlsFiles } from '../../../common/tls/tls-files.ts';
import { RedisSocket } from '../../../migration/redis/redis-socket.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { CONTACT_OPTION } from '../../../server/protocols/redis/replication.ts';
import type { Translation } from '../translate.ts';
import type { Exchanges } from './messages.ts';
import { usesTls } from './own-address.ts';

/** A request can make the other server connect back, which has the shorter limit. */
const TIMEOUT_MS = 5_000;
const REACH_MS_MAX = 2_000;

const UNREACHABLE = /ENOTFOUND|EAI_AGAIN|ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|timed out|^LOADING/;

export interface Credentials {
  readonly user: string;
  readonly password: string;
  readonly tls: Required<TlsFiles> | null;
}

/** A primary has no `masterauth`, but usually the same password as its replicas. */
export function credentialsOf(translation: Translation): Credentials {
  const { directory, tls, replication } = translation;
  const { user, password, primary } = replication;
  const [cert, key] = [replication.cert || tls.cert, replication.key || tls.key];
  const files = {
    cert: resolve(directory, cert),
    key: resolve(directory, key),
    ca: resolve(directory, tls.ca),
  };
  return {
    user,
    password: password || (primary === null ? translation.password : ''),
    tls: usesTls(translation) && tls.ca !== '' ? files : null,
  };
}

const tlsOptionsOf = ({ cert, key, ca }: Required<TlsFiles>): ConnectionOptions => ({
  ...{ cert: readFileSync(cert), key: readFileSync(key), ca: readFileSync(ca) },
  checkServerIdentity: () => undefined,
});

const socketTo = (target: Endpoint, { user, password, tls }: Credentials, timeoutMs: number): RedisSocket =>
  new RedisSocket({
    ...{ ...target, kind: 'Redis', address: addressText(target), timeoutMs },
    ...{ username: user, password, tls: tls && tlsOptionsOf(tls) },
  });

/** The socket's own advice is for `kvraft import`. */
const causeOf = (error: unknown): string =>
  messageOf(error instanceof KvraftError ? (error.cause ?? error) : error);

function explain(cause: string, { user, password, tls }: Credentials): string {
  if (/^(WRONGPASS|ERR invalid password)/.test(cause))
    return `it rejects masterauth for the user ${user || 'default'}: correct masterauth or masteruser, or if you are changing that password, restart the server without replicaof with it`;
  if (cause.startsWith('NOAUTH') && password === '') return 'it requires a password: set masterauth';
  if (/^ERR (Unrecognized REPLCONF option|unknown command)/.test(cause))
    return 'it runs Redis or an earlier version of kvraft: change its image too';
  if (cause.startsWith('LOADING')) return 'it is loading its data';
  if (UNREACHABLE.test(cause))
    return `it cannot be reached (${cause}): check that it is running, and that the address and the port are open to this server`;
  if (/ECONNRESET|closed|SSL|TLS|certificate/.test(cause))
    return `${cause}: if this lasts, check ${tls === null ? 'whether that port needs tls-replication yes' : 'the certificates, and that the port uses TLS'}`;
  return cause.replace(/^ERR /, '');
}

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
      const cause = causeOf(error);
      const retryable = UNREACHABLE.test(cause) || /ECONNRESET|was closed|is restarting/.test(cause);
      throw new KvraftError('UNREACHABLE', explain(cause, this.#credentials), { cause: error, retryable });
    }
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}

/** Returns the reason why a Redis port gives no reply at all, or null. */
export async function whyUnreachable(target: Endpoint, tls: Credentials['tls']): Promise<string | null> {
  const socket = socketTo(target, { user: '', password: '', tls }, REACH_MS_MAX);
  return socket
    .ask([['PING']])
    .then(() => null, causeOf)
    .finally(() => socket.close());
}
