/** Sends commands to the Redis that is imported from or exported to. */
import { ReplyError, type RedisReply, type Send } from '../../api/collections/commands.ts';
import type { RedisAccess } from '../../client/collections.ts';
import type { RedisOptions } from './options.ts';
import { endpointOf, RedisSocket, type RedisEndpoint } from './redis-socket.ts';

export const IMPORT_CLIENT_NAME = 'kvraft-import';
/** An import refuses a Redis with a client of this name, because the two commands would copy each other's writes. */
export const EXPORT_CLIENT_NAME = 'kvraft-export';

const isSelect = ([name = '']: readonly string[]): boolean =>
  name.length === 6 && name.toUpperCase() === 'SELECT';

/** A lost connection fails all calls until `reconnect`, because a SCAN cursor means nothing to a restarted server. */
export class RedisConnection implements RedisAccess {
  readonly endpoint: RedisEndpoint;
  readonly address: string;
  /** The database in the URL, or null. */
  readonly database: number | null;
  readonly #clientName: string;
  #socket: RedisSocket | null = null;
  /** Null if it is unknown. */
  #selected: number | null = 0;
  /** Resolves when the latest call has sent its commands. */
  #sent: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(url: string, options: RedisOptions, clientName = IMPORT_CLIENT_NAME) {
    this.endpoint = endpointOf(url, options);
    this.address = this.endpoint.address;
    this.database = this.endpoint.database;
    this.#clientName = clientName;
  }

  /** Unlike kvraft's, these commands are a pipeline and not a block. Calls keep their order. */
  readonly send: Send = async (database, commands) => {
    const sending = this.#sent.then(async () => {
      const socket = await this.#select(database);
      if (commands.some(isSelect)) this.#selected = null;
      return { replies: socket.ask(commands) };
    });
    this.#sent = sending.catch(() => undefined);
    return (await sending).replies;
  };

  /** Runs the commands as a block. */
  readonly write: Send = async (database, commands) => {
    const replies = await this.send(database, [['MULTI'], ...commands, ['EXEC']]);
    const refusal = replies.find((reply) => reply instanceof ReplyError);
    if (refusal !== undefined) throw refusal;
    return replies.at(-1) as readonly RedisReply[];
  };

  /** Makes the next call open a new connection, unless this one was closed. */
  reconnect(): void {
    this.#socket?.close();
    if (!this.#isClosed) this.#socket = null;
  }

  close(): void {
    this.#isClosed = true;
    this.#socket?.close();
  }

  /** SELECT is not pipelined: if it failed, the commands behind it would run in the wrong database. */
  async #select(database: number): Promise<RedisSocket> {
    const socket = this.#socket ?? (await this.#connect());
    if (this.#selected === database) return socket;
    const [reply] = await socket.ask([['SELECT', String(database)]]);
    if (reply instanceof ReplyError) throw reply;
    this.#selected = database;
    return socket;
  }

  async #connect(): Promise<RedisSocket> {
    const socket = (this.#socket = new RedisSocket(this.endpoint));
    this.#selected = 0;
    if (this.#isClosed) socket.close();
    await socket.logIn(this.#clientName);
    return socket;
  }
}
