/** The connections to the Redis that is imported. */
import { isIP } from 'node:net';
import { Redis, type RedisOptions } from 'ioredis';
import { bytesOf } from '../../../base/byte-strings.ts';
import { ReplyError, type RedisReply, type Send } from '../../../base/collections/commands.ts';
import { KvraftError, messageOf } from '../../../base/errors.ts';
import { tryPassword } from '../../../base/input/credentials.ts';
import { readPem } from '../../../base/input/files.ts';
import { timerDelay } from '../../../base/node-clock.ts';

export interface SourceOptions {
  readonly timeout: number;
  readonly redisCa?: string;
  readonly redisCert?: string;
  readonly redisKey?: string;
}

const invalid = (message: string): KvraftError => new KvraftError('INVALID_ARGUMENT', message);

/** The message does not repeat the URL, which can contain a password. */
function parseUrl(text: string): { url: URL; username: string; password: string } {
  try {
    const url = new URL(text);
    if (
      /^rediss?:$/.test(url.protocol) &&
      url.hostname !== '' &&
      /^\/?\d*$/.test(url.pathname) &&
      url.search === ''
    )
      return { url, username: decodeURIComponent(url.username), password: decodeURIComponent(url.password) };
  } catch {
    // Reported below.
  }
  throw invalid('expected a URL such as redis://host:6379 or rediss://user:password@host:6379/0');
}

const PASSWORD_ADVICE = 'Put the password in the URL or in KVRAFT_REDIS_PASSWORD';

const isRejectedLogin = (error: unknown): boolean => /^(?:NOAUTH|WRONGPASS)/.test(messageOf(error));

function pemOf(file: string | undefined): Buffer | undefined {
  try {
    return file === undefined ? undefined : readPem(file);
  } catch (error) {
    throw invalid(`cannot read ${file}: ${messageOf(error)}`);
  }
}

function answerOf(reply: unknown): RedisReply {
  if (Buffer.isBuffer(reply)) return reply.toString('latin1');
  return Array.isArray(reply) ? reply.map(answerOf) : (reply as RedisReply);
}

const isReplyError = (error: unknown): error is Error =>
  error instanceof Error && error.name === 'ReplyError';

/** A lost connection fails the import, because a SCAN cursor means nothing to a restarted server. */
export class RedisSource {
  readonly address: string;
  /** The database in the URL, or null. */
  readonly database: number | null;
  readonly #options: RedisOptions;
  readonly #connections = new Map<number, Promise<Redis>>();
  readonly #clients: Redis[] = [];

  constructor(text: string, { timeout, redisCa, redisCert, redisKey }: SourceOptions) {
    const { url, username, password } = parseUrl(text);
    const isTls = url.protocol === 'rediss:';
    if (!isTls && (redisCa ?? redisCert ?? redisKey) !== undefined)
      throw invalid('--redis-ca, --redis-cert and --redis-key require a rediss:// URL');
    const [host, port] = [url.hostname.replace(/^\[|\]$/g, ''), Number(url.port || 6_379)];
    const files = { ca: pemOf(redisCa), cert: pemOf(redisCert), key: pemOf(redisKey) };
    this.address = `${url.hostname}:${port}`;
    this.database = url.pathname.length > 1 ? Number(url.pathname.slice(1)) : null;
    this.#options = {
      ...{ host, port, username, password: password || (process.env['KVRAFT_REDIS_PASSWORD'] ?? '') },
      ...(isTls && { tls: { ...files, ...(isIP(host) === 0 && { servername: host }) } }),
      ...{ connectTimeout: timerDelay(timeout), commandTimeout: timerDelay(timeout) },
      ...{ disconnectTimeout: 0, retryStrategy: null },
      ...{ lazyConnect: true, enableReadyCheck: false, disableClientInfo: true },
    };
  }

  /** Unlike kvraft's, these commands are a pipeline and not a block. */
  readonly send: Send = async (database, commands) => {
    if (!this.#connections.has(database)) this.#connections.set(database, this.#connect(database));
    const redis = (await this.#connections.get(database)) as Redis;
    const replies = commands.map(([name = '', ...args]) =>
      redis.callBuffer(name, args.map(bytesOf)).then(answerOf, (error: unknown) => {
        if (isReplyError(error) && !error.message.startsWith('NOAUTH')) return new ReplyError(error.message);
        throw this.#failure(error);
      }),
    );
    return Promise.all(replies);
  };

  close(): void {
    for (const redis of this.#clients) redis.disconnect();
  }

  #connect(database: number): Promise<Redis> {
    return tryPassword(
      this.#options.password ?? '',
      (password) => this.#connectWith(password, database),
      (error) => error instanceof KvraftError && isRejectedLogin(error.cause),
    );
  }

  async #connectWith(password: string, database: number): Promise<Redis> {
    const redis = new Redis({ ...this.#options, password });
    this.#clients.push(redis);
    // The promise only reports that the connection has closed, and the event says why.
    let cause: unknown;
    redis.on('error', (error) => (cause ??= error));
    try {
      await redis.connect();
      // ioredis is ready before the reply to AUTH has arrived. PING itself may be forbidden or renamed.
      await redis.ping().catch((error: unknown) => {
        if (!isReplyError(error) || isRejectedLogin(error)) throw error;
      });
      if (database !== 0) await redis.select(database);
      return redis;
    } catch (error) {
      throw this.#failure(cause ?? error);
    }
  }

  #failure(cause: unknown): KvraftError {
    const message = `Redis at ${this.address}: ${messageOf(cause)}`;
    // `UNAUTHENTICATED` would refer the user to the credentials for kvraft.
    if (isRejectedLogin(cause))
      return new KvraftError('INVALID_ARGUMENT', `${message} ${PASSWORD_ADVICE}`, { cause });
    return new KvraftError(isReplyError(cause) ? 'INVALID_ARGUMENT' : 'UNREACHABLE', message, { cause });
  }
}
