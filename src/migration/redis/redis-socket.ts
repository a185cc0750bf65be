/** An authenticated socket to a Redis server. Client libraries cannot hand theirs over for replication. */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { tryPassword } from '../../common/input/credentials.ts';
import { readPem } from '../../common/input/files.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { tlsFault } from '../../common/tls/tls-faults.ts';
import type { RedisOptions } from './options.ts';
import { encodeCommand, RespReader } from './resp.ts';

export interface RedisEndpoint {
  /** For messages. */
  readonly address: string;
  /** The database in the URL, or null. */
  readonly database: number | null;
  readonly host: string;
  readonly port: number;
  readonly tls: ConnectionOptions | null;
  readonly username: string;
  readonly password: string;
  readonly timeoutMs: number;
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

const isRejectedLogin = (error: unknown): boolean =>
  /^(?:NOAUTH|WRONGPASS|ERR invalid password)/.test(messageOf(error));

/** What to check after a connection has failed before its login was complete. */
function adviceFor(cause: unknown, { tls, password }: RedisEndpoint): string {
  if (isRejectedLogin(cause))
    return password === '' ? ' Put the password in the URL or in KVRAFT_REDIS_PASSWORD' : '';
  if (tlsFault(cause) !== null)
    return '; check --redis-ca, --redis-cert and --redis-key, and that the port uses TLS';
  return tls === null && messageOf(cause).includes('ECONNRESET')
    ? '; if the port uses TLS, use rediss://'
    : '';
}

function pemOf(file: string | undefined): Buffer | undefined {
  try {
    return file === undefined ? undefined : readPem(file);
  } catch (error) {
    throw invalid(`cannot read ${file}: ${messageOf(error)}`);
  }
}

export function endpointOf(
  text: string,
  { timeout, defaultPassword = '', redisCa, redisCert, redisKey }: RedisOptions,
): RedisEndpoint {
  const { url, username, password } = parseUrl(text);
  const isTls = url.protocol === 'rediss:';
  if (!isTls && (redisCa ?? redisCert ?? redisKey) !== undefined)
    throw invalid('--redis-ca, --redis-cert and --redis-key require a rediss:// URL');
  const [host, port] = [url.hostname.replace(/^\[|\]$/g, ''), Number(url.port || 6_379)];
  const files = { ca: pemOf(redisCa), cert: pemOf(redisCert), key: pemOf(redisKey) };
  return {
    address: `${url.hostname}:${port}`,
    database: url.pathname.length > 1 ? Number(url.pathname.slice(1)) : null,
    host,
    port,
    tls: isTls ? { ...files, ...(isIP(host) === 0 && { servername: host }) } : null,
    username,
    password: password || defaultPassword,
    timeoutMs: timeout,
  };
}

/** A timeout is counted in ticks, so that the time in which this process was busy or suspended counts as only one. */
const TIMEOUT_TICKS = 10;

interface Pipeline {
  readonly length: number;
  readonly replies: RedisReply[];
  readonly resolve: (replies: RedisReply[]) => void;
  readonly reject: (error: Error) => void;
}

export class RedisSocket {
  readonly #endpoint: RedisEndpoint;
  readonly #socket: Socket;
  readonly #reader = new RespReader();
  readonly #pending: Pipeline[] = [];
  /** Measures how long the server has been silent. A socket's own timeout would be reset by writes. */
  readonly #ticks: NodeJS.Timeout;
  #silentTicks = 0;
  #failure: KvraftError | null = null;
  #isLoggedIn = false;
  #isReplicating = false;

  constructor(endpoint: RedisEndpoint) {
    const { host, port, tls, timeoutMs } = endpoint;
    this.#endpoint = endpoint;
    this.#socket = tls === null ? connect({ host, port }) : connectTls({ host, port, ...tls });
    this.#socket.setNoDelay().on('data', this.#receive);
    this.#socket.on('error', (error) => this.#fail(error)).on('close', () => this.close());
    this.#ticks = setInterval(
      () => {
        if (++this.#silentTicks > TIMEOUT_TICKS && (this.#pending.length > 0 || this.#isReplicating))
          this.#fail(new Error('the connection timed out'));
      },
      timerDelay(timeoutMs / TIMEOUT_TICKS),
    );
  }

  /** `clientName` appears in CLIENT LIST, if the user is allowed to set it. */
  async logIn(clientName: string): Promise<void> {
    const { username, password } = this.#endpoint;
    const attempt = async (each: string): Promise<void> => {
      const [reply] = await this.ask([
        ['AUTH', ...(username === '' ? [] : [username]), each].map(encodeUtf8),
      ]);
      if (reply instanceof ReplyError && !/without any password|no password is set/.test(reply.message))
        throw reply;
    };
    try {
      if (username + password !== '') await tryPassword(password, attempt, isRejectedLogin);
      // Either command may be forbidden or renamed.
      const rejection = (await this.ask([['PING'], ['CLIENT', 'SETNAME', clientName]])).find(isRejectedLogin);
      if (rejection !== undefined) throw rejection;
      this.#isLoggedIn = true;
    } catch (error) {
      throw this.#fail(error);
    }
  }

  /** Sends a pipeline. Error replies are returned, and a lost connection rejects. */
  ask(commands: Commands): Promise<RedisReply[]> {
    return new Promise((resolve, reject) => {
      if (this.#failure !== null) return reject(this.#failure);
      if (commands.length === 0) return resolve([]);
      if (this.#pending.length === 0) this.#silentTicks = 0;
      this.#pending.push({ length: commands.length, replies: [], resolve, reject });
      this.post(commands);
    });
  }

  /** Sends commands without expecting replies. */
  post(commands: Commands): void {
    this.#socket.write(commands.map(encodeCommand).join(''), 'latin1');
  }

  /** Sends the last command that has a reply. `bytes` yields everything after that reply. */
  async startReplication(command: readonly string[]): Promise<RedisReply> {
    this.#isReplicating = true;
    return (await this.ask([command]))[0] as RedisReply;
  }

  /** Throws when the connection ends. */
  async *bytes(): AsyncGenerator<Buffer, never> {
    yield this.#reader.rest;
    try {
      for await (const chunk of this.#socket) {
        this.#silentTicks = 0;
        yield chunk as Buffer;
      }
    } catch (error) {
      this.#fail(error);
    }
    this.close();
    throw this.#failure;
  }

  close(): void {
    this.#fail(new Error('the connection was closed'));
  }

  readonly #receive = (chunk: Buffer): void => {
    this.#silentTicks = 0;
    try {
      this.#reader.add(chunk);
      for (let first = this.#pending[0]; first !== undefined; first = this.#pending[0]) {
        const reply = this.#reader.next();
        if (reply === undefined) return;
        // Redis explains its protected mode and its client limit, and then closes the connection.
        if (reply instanceof ReplyError && /^(DENIED|ERR max number of clients)/.test(reply.message))
          throw reply;
        if (first.replies.push(reply) === first.length) this.#pending.shift()?.resolve(first.replies);
      }
      if (this.#isReplicating) this.#socket.pause().off('data', this.#receive);
    } catch (error) {
      this.#fail(error);
    }
  };

  /** Closes the socket, and returns the error for its first failure. */
  #fail(cause: unknown): KvraftError {
    const advice = this.#isLoggedIn ? '' : adviceFor(cause, this.#endpoint);
    const message = `Redis at ${this.#endpoint.address}: ${messageOf(cause)}${advice}`;
    // `UNAUTHENTICATED` would refer the user to the credentials for kvraft.
    const code = cause instanceof KvraftError ? 'INVALID_ARGUMENT' : 'UNREACHABLE';
    this.#failure ??= new KvraftError(code, message, { cause });
    clearInterval(this.#ticks);
    this.#socket.destroy();
    for (const { reject } of this.#pending.splice(0)) reject(this.#failure);
    return this.#failure;
  }
}
