/** Sends commands to the Redis that is imported from or exported to. */
import { ReplyError, type RedisReply, type Send } from '../../api/collections/commands.ts';
import type { RedisAccess } from '../../client/collections.ts';
import type { RedisOptions } from './options.ts';
import { movedTo, RedisSocket, type RedisEndpoint } from './redis-socket.ts';
import { parseRedisUrl, type RedisUrl } from './redis-url.ts';
import { Sentinels } from './sentinels.ts';

export const IMPORT_CLIENT_NAME = 'kvraft-import';
/** An import refuses a Redis with a client of this name, because the two commands would copy each other's writes. */
export const EXPORT_CLIENT_NAME = 'kvraft-export';

const isSelect = ([name = '']: readonly string[]): boolean =>
  name.length === 6 && name.toUpperCase() === 'SELECT';

/** A lost connection fails all calls until `reconnect`, because a SCAN cursor means nothing to a restarted server. */
export class RedisConnection implements RedisAccess {
  /** With Sentinels, this is known after the first call, and changes only after `relocate`. */
  endpoint: RedisEndpoint;
  /** The same after a failover. */
  readonly address: string;
  readonly sentinels: Sentinels | null;
  /** The database in the URL, or null. */
  readonly database: number | null;
  readonly #url: RedisUrl;
  readonly #options: RedisOptions;
  readonly #clientName: string;
  #isLocated = false;
  #socket: RedisSocket | null = null;
  /** Null if it is unknown. */
  #selected: number | null = 0;
  /** Resolves when the latest call has sent its commands. */
  #sent: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(url: string | RedisUrl, options: RedisOptions, clientName = IMPORT_CLIENT_NAME) {
    this.#url = typeof url === 'string' ? parseRedisUrl(url, options) : url;
    const { endpoint, database, sentinels } = this.#url;
    this.endpoint = endpoint;
    this.address = endpoint.address;
    this.database = database;
    this.sentinels = sentinels && new Sentinels(sentinels.name, sentinels.endpoints);
    this.#options = options;
    this.#clientName = clientName;
  }

  /** Opens another connection to the same server. */
  clone(): RedisConnection {
    const clone = new RedisConnection(this.#url, this.#options, this.#clientName);
    clone.endpoint = this.endpoint;
    clone.#isLocated = this.#isLocated;
    return clone;
  }

  /** Whether the Sentinels of the URL have recently named another master. */
  isReplaced(): boolean {
    return this.#isLocated && this.sentinels?.haveReplaced(this.endpoint) === true;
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

  /** Like `reconnect`, but asks the Sentinels for the master again. */
  relocate(): void {
    this.#isLocated = false;
    this.reconnect();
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
    if (this.sentinels !== null && !this.#isLocated) {
      this.endpoint = movedTo(this.endpoint, await this.sentinels.ask());
      this.#isLocated = true;
    }
    const socket = (this.#socket = new RedisSocket(this.endpoint));
    this.#selected = 0;
    if (this.#isClosed) socket.close();
    await socket.logIn(this.#clientName);
    return socket;
  }
}
