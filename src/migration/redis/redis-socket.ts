/** An authenticated socket to a Redis server. Client libraries cannot hand theirs over for replication. */
import { connect, isIP, type Socket } from 'node:net';
import { connect as connectTls, type ConnectionOptions } from 'node:tls';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { ReplyError, type Commands, type RedisReply } from '../../api/collections/commands.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { tryPassword } from '../../common/input/credentials.ts';
import { timerDelay } from '../../base/node-clock.ts';
import { tlsFault } from '../../common/tls/tls-faults.ts';
import { encodeCommand, RespReader } from './resp.ts';

export interface RedisEndpoint {
  /** For messages. */
  readonly kind: 'Redis' | 'Sentinel';
  readonly address: string;
  readonly host: string;
  readonly port: number;
  readonly tls: ConnectionOptions | null;
  readonly username: string;
  readonly password: string;
  readonly timeoutMs: number;
}

/** Another server with the same credentials and TLS files. */
export const movedTo = (
  endpoint: RedisEndpoint,
  { host, port }: Pick<RedisEndpoint, 'host' | 'port'>,
): RedisEndpoint => ({
  ...endpoint,
  host,
  port,
  address: `${host.includes(':') ? `[${host}]` : host}:${port}`,
});

/** Sends one pipeline on a connection of its own. */
export async function askOnce(endpoint: RedisEndpoint, commands: Commands): Promise<RedisReply[]> {
  const socket = new RedisSocket(endpoint);
  try {
    await socket.logIn(null);
    return await socket.ask(commands);
  } finally {
    socket.close();
  }
}

const ADVICE = {
  Redis: {
    password: 'Put the password in the URL or in KVRAFT_REDIS_PASSWORD',
    files: '--redis-ca, --redis-cert and --redis-key',
    tls: 'use rediss://',
  },
  Sentinel: {
    password: 'Put the password in KVRAFT_REDIS_SENTINEL_PASSWORD',
    files: '--sentinel-ca, --sentinel-cert and --sentinel-key',
    tls: 'add --sentinel-tls on',
  },
} as const;

const isRejectedLogin = (error: unknown): boolean =>
  /^(?:NOAUTH|WRONGPASS|ERR invalid password)/.test(messageOf(error));

/** What to check after a connection has failed before its login was complete. */
function adviceFor(cause: unknown, { kind, tls, password }: RedisEndpoint): string {
  const advice = ADVICE[kind];
  if (isRejectedLogin(cause)) return password === '' ? ` ${advice.password}` : '';
  if (tlsFault(cause) !== null) return `; check ${advice.files}, and that the port uses TLS`;
  return tls === null && messageOf(cause).includes('ECONNRESET')
    ? `; if the port uses TLS, ${advice.tls}`
    : '';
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
  #isStreaming = false;

  constructor(endpoint: RedisEndpoint) {
    const { host, port, tls, timeoutMs } = endpoint;
    this.#endpoint = endpoint;
    this.#socket =
      tls === null
        ? connect({ host, port })
        : connectTls({ host, port, ...tls, ...(isIP(host) === 0 && { servername: host }) });
    this.#socket.setNoDelay().on('data', this.#receive);
    this.#socket.on('error', (error) => this.#fail(error)).on('close', () => this.close());
    this.#ticks = setInterval(
      () => {
        if (++this.#silentTicks > TIMEOUT_TICKS && (this.#pending.length > 0 || this.#isStreaming))
          this.#fail(Object.assign(new Error('the connection timed out'), { code: 'ETIMEDOUT' }));
      },
      timerDelay(timeoutMs / TIMEOUT_TICKS),
    );
  }

  /** The address of this machine, once the socket has connected. */
  get localHost(): string {
    return this.#socket.localAddress ?? '';
  }

  /** `clientName` appears in CLIENT LIST, if the user is allowed to set it. */
  async logIn(clientName: string | null): Promise<void> {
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
      const naming = clientName === null ? [] : [['CLIENT', 'SETNAME', clientName]];
      const rejection = (await this.ask([['PING'], ...naming])).find(isRejectedLogin);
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
  async startStream(command: readonly string[]): Promise<RedisReply> {
    this.#isStreaming = true;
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

  close(reason = 'the connection was closed'): void {
    this.#fail(Object.assign(new Error(reason), { code: 'ERR_SOCKET_CLOSED' }));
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
      if (this.#isStreaming) this.#socket.pause().off('data', this.#receive);
    } catch (error) {
      this.#fail(error);
    }
  };

  /** Closes the socket, and returns the error for its first failure. */
  #fail(cause: unknown): KvraftError {
    const advice = this.#isLoggedIn ? '' : adviceFor(cause, this.#endpoint);
    const message = `${this.#endpoint.kind} at ${this.#endpoint.address}: ${messageOf(cause)}${advice}`;
    // `UNAUTHENTICATED` would refer the user to the credentials for kvraft.
    const code = cause instanceof KvraftError ? 'INVALID_ARGUMENT' : 'UNREACHABLE';
    this.#failure ??= new KvraftError(code, message, { cause });
    clearInterval(this.#ticks);
    this.#socket.destroy();
    for (const { reject } of this.#pending.splice(0)) reject(this.#failure);
    return this.#failure;
  }
}
