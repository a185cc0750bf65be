/** A Sentinel's connections to servers and to other Sentinels. */
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { RedisSocket } from '../../migration/redis/redis-socket.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { outgoingTlsFiles, outgoingTlsOptions } from '../redis-server/outgoing.ts';
import { invalid } from '../redis-server/syntax.ts';
import type { Login, SentinelConfig } from './config.ts';

/** Opens a socket, which has yet to log in. It fails after `timeoutMs` without a reply. */
export type Dial = (endpoint: Endpoint, login: Login, timeoutMs: number) => RedisSocket;

/** Throws `INVALID_CONFIG` if the files for TLS are missing or invalid. */
export function dialer({ process: settings }: SentinelConfig, logger: Logger): Dial {
  const { usesTls } = settings.replication;
  // Without a CA and a host name, any certificate from a public CA would do.
  if (usesTls && settings.tls.ca === '') throw invalid('tls-replication needs tls-ca-cert-file');
  const tlsOptions = usesTls ? outgoingTlsOptions(outgoingTlsFiles(settings), nodeClock, logger) : () => null;
  tlsOptions();
  return ({ host, port }, login, timeoutMs) =>
    new RedisSocket({
      ...{ kind: 'Redis', address: nameOf({ host, port }), host, port, timeoutMs, ...login },
      tls: tlsOptions(),
    });
}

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
