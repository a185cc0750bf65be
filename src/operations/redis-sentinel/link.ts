/** A Sentinel's connections to servers and to other Sentinels. */
import { resolve } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { messageOf } from '../../common/errors.ts';
import { readPem } from '../../common/input/files.ts';
import { RedisSocket } from '../../migration/redis/redis-socket.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { invalid } from '../redis-server/syntax.ts';
import type { Login, SentinelConfig } from './config.ts';

/** Opens a socket, which has yet to log in. It fails after `timeoutMs` without a reply. */
export type Dial = (endpoint: Endpoint, login: Login, timeoutMs: number) => RedisSocket;

/** Reads the files for each connection, so that they can be renewed. As in Redis, the host name is not compared. */
function tlsOptions({ process: { tls, replication, directory } }: SentinelConfig): ConnectionOptions | null {
  if (!replication.usesTls) return null;
  const read = (file: string): Buffer | undefined => {
    try {
      return file === '' ? undefined : readPem(resolve(directory, file));
    } catch (error) {
      throw invalid(`tls-replication: cannot read ${file}: ${messageOf(error)}`);
    }
  };
  const { cert, key } = replication.cert === '' ? tls : replication;
  return { ca: read(tls.ca), cert: read(cert), key: read(key), checkServerIdentity: () => undefined };
}

/** Throws `INVALID_CONFIG` if the files for TLS are missing. */
export function dialer(config: SentinelConfig): Dial {
  // Without a CA and a host name, any certificate from a public CA would do.
  if (config.process.replication.usesTls && config.process.tls.ca === '')
    throw invalid('tls-replication needs tls-ca-cert-file');
  tlsOptions(config);
  return ({ host, port }, login, timeoutMs) =>
    new RedisSocket({
      ...{ kind: 'Redis', address: nameOf({ host, port }), host, port, timeoutMs, ...login },
      tls: tlsOptions(config),
    });
}

/** The reason for a failed request, without the advice for the options of `kvraft import`. */
export const reasonOf = (error: unknown): string => messageOf((error as Error).cause ?? error);

/** A connection that is opened again after each failure. */
export class Link {
  readonly #open: () => RedisSocket;
  readonly #clientName: string;
  #socket: RedisSocket | null = null;
  #loggedIn: Promise<void> = Promise.resolve();

  constructor(open: () => RedisSocket, clientName: string) {
    this.#open = open;
    this.#clientName = clientName;
  }

  /** Rejects if a reply is an error. */
  async ask(commands: Commands): Promise<RedisReply[]> {
    if (this.#socket === null) {
      this.#socket = this.#open();
      this.#loggedIn = this.#socket.logIn(this.#clientName);
    }
    const socket = this.#socket;
    const replies = await this.#loggedIn
      .then(() => socket.ask(commands))
      .catch((error: unknown) => {
        if (this.#socket === socket) this.#socket = null;
        throw error;
      });
    const refusal = replies.find((reply) => reply instanceof ReplyError);
    if (refusal !== undefined) throw refusal;
    return replies;
  }

  close(): void {
    this.#socket?.close();
    this.#socket = null;
  }
}
