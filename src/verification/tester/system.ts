import type { Clock } from '../../base/clock.ts';
import type { Prng } from '../../base/prng.ts';
import type { TextDialect } from '../../server/protocols/text/wire/text-dialects.ts';
import { Client } from './client.ts';
import { CheckFailure, expectThat, Inapplicable } from './failure.ts';
import { showReply } from './reply.ts';
import { getRequest } from './request.ts';
import { Connection, Unreachable, type Address, type ReplyOrLoss } from './tcp-connection.ts';

export interface Server extends Address {
  /** The configured ID, which redirects refer to. */
  readonly id: number;
}

/** Starts, kills and pauses the servers under test. */
export interface Control {
  /** The IDs of the servers that were started and not killed. */
  readonly running: readonly number[];
  /** Describes the servers that have exited unexpectedly since the last call. */
  takeDeaths(): readonly string[];
  start(id: number): void;
  /** Kills the process and resolves when it has exited. */
  kill(id: number): Promise<void>;
  /** Suspends the process. */
  pause(id: number): void;
  resume(id: number): void;
}

export interface SystemOptions {
  readonly servers: readonly Server[];
  /** The monitors of the primary/backup engine, which the tester never starts or stops. Empty for any other system. */
  readonly monitors: readonly Server[];
  readonly dialect: TextDialect;
  /** Null if the servers are already running and the tester must not start or stop them. */
  readonly control: Control | null;
  readonly clock: Clock;
  readonly prng: Prng;
  /** How long to wait for something that must happen. */
  readonly patienceMs: number;
  /** How long to wait to confirm that something does not happen. */
  readonly silenceMs: number;
  /** A load multiplier for the checks that use random data or many clients. Normally 1. */
  readonly scale: number;
  /** The prefix of every key, so that runs against the same system do not collide. */
  readonly keyPrefix: string;
}

const pollMs = 30;
/** Names of the local host. A redirect may use a different one than the tester was given. */
const loopbackNames: ReadonlySet<string> = new Set(['localhost', '127.0.0.1', '::1']);

/** The servers under test, as the checks see them. */
export class System {
  readonly options: SystemOptions;
  readonly #connections = new Set<Connection>();
  #keys = 0;

  constructor(options: SystemOptions) {
    this.options = options;
  }

  get servers(): readonly Server[] {
    return this.options.servers;
  }

  get dialect(): TextDialect {
    return this.options.dialect;
  }

  get prng(): Prng {
    return this.options.prng;
  }

  /** Servers that are not known to be down. */
  get upServers(): readonly Server[] {
    const { control } = this.options;
    return control === null ? this.servers : this.servers.filter(({ id }) => control.running.includes(id));
  }

  /** The number of servers that can be down without losing the quorum. */
  get minority(): number {
    return Math.floor((this.servers.length - 1) / 2);
  }

  /** The process control, for checks that kill servers. Throws `Inapplicable` if there is none. */
  get control(): Control {
    const { control } = this.options;
    if (control === null) throw new Inapplicable('the servers were not started by the tester');
    return control;
  }

  /** Returns an unused key. */
  key(name = 'k'): string {
    return `${this.options.keyPrefix}-${++this.#keys}-${name}`;
  }

  nowMs(): number {
    return this.options.clock.monotonicMs();
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.options.clock.setTimer(ms, resolve));
  }

  /** Returns a random running server. */
  anyServer(): Server {
    expectThat(this.upServers.length > 0, 'no server is running');
    return this.pick(this.upServers);
  }

  /** Returns a server that handles requests instead of redirecting them. */
  async answering(): Promise<Server> {
    return this.dialect.redirect === null ? this.anyServer() : this.leader();
  }

  pick<T>(list: readonly T[]): T {
    const item = list[this.prng.below(list.length)];
    if (item === undefined) throw new Error('nothing to pick from');
    return item;
  }

  /** Returns `count` distinct random servers. */
  someServers(count: number, of: readonly Server[] = this.upServers): Server[] {
    expectThat(of.length >= count, 'too few servers are running');
    const left = [...of];
    return Array.from({ length: count }, () => {
      const server = this.pick(left);
      left.splice(left.indexOf(server), 1);
      return server;
    });
  }

  /** Polls `probe` until it returns a result. After `patienceMs`, throws a `CheckFailure` that names `what`. */
  async until<T>(what: string | (() => string), probe: () => Promise<T | null | false>): Promise<T> {
    const endMs = this.nowMs() + this.options.patienceMs;
    for (;;) {
      const found = await probe();
      if (found !== null && found !== false) return found;
      if (this.nowMs() >= endMs) {
        const name = typeof what === 'string' ? what : what();
        throw new CheckFailure(`timed out after ${this.options.patienceMs / 1_000} s waiting until ${name}`);
      }
      await this.sleep(pollMs);
    }
  }

  /** Opens a connection, which is closed at the latest when the check ends. Rejects with `Unreachable`. */
  async connect(server: Address): Promise<Connection> {
    const { clock, dialect, patienceMs } = this.options;
    const connection = await Connection.open(server, clock, dialect, patienceMs);
    this.#connections.add(connection);
    return connection;
  }

  /** Creates a client that starts at the given server and follows redirects. */
  client(server: Address = this.anyServer()): Client {
    return new Client(this, server);
  }

  /** Sends one request on a new connection and returns this server's response, without following redirects. */
  async ask(
    server: Address,
    request: Buffer | string,
    timeoutMs = this.options.patienceMs,
  ): Promise<ReplyOrLoss> {
    const connection = await this.connect(server);
    void connection.send(request);
    const answer = await connection.answer(timeoutMs);
    this.drop(connection);
    return answer;
  }

  drop(connection: Connection): void {
    connection.close();
    this.#connections.delete(connection);
  }

  dropAll(): void {
    for (const connection of this.#connections) connection.close();
    this.#connections.clear();
  }

  /** Whether the server accepts connections. */
  async listens(server: Address): Promise<boolean> {
    try {
      this.drop(await this.connect(server));
      return true;
    } catch (error) {
      if (error instanceof Unreachable) return false;
      throw error;
    }
  }

  /** The server that a redirect names. */
  redirectTarget(answer: ReplyOrLoss & { readonly kind: 'redirect' }): Server {
    const server = this.servers.find((server) =>
      'id' in answer
        ? server.id === answer.id
        : isSameHost(server.host, answer.host) && server.port === answer.port,
    );
    if (server === undefined) throw new CheckFailure(`${showReply(answer)}: unknown server`);
    return server;
  }

  /**
   * Finds the leader by querying all servers: it is the one that does not redirect. Only for dialects with redirects.
   */
  leader(): Promise<Server> {
    return this.until('there is exactly one leader', async () => {
      const request = getRequest(`${this.options.keyPrefix}-nothing`);
      const answers = await Promise.all(
        this.upServers.map(async (server) => ({ server, answer: await this.tryAsk(server, request) })),
      );
      const leaders = answers.filter(
        ({ answer }) => answer?.kind === 'error' && answer.error === 'not-found',
      );
      return leaders.length === 1 ? (leaders[0]?.server ?? null) : null;
    });
  }

  /** Like `ask`, but returns null if the server is unreachable. */
  async tryAsk(server: Address, request: Buffer | string, timeoutMs = 2_000): Promise<ReplyOrLoss | null> {
    try {
      return await this.ask(server, request, timeoutMs);
    } catch (error) {
      if (error instanceof Unreachable) return null;
      throw error;
    }
  }

  /** Resolves once every running server either handles requests or redirects to one that does. */
  async ready(): Promise<void> {
    const request = getRequest(`${this.options.keyPrefix}-nothing`);
    const servers = this.upServers;
    let answers: (ReplyOrLoss | null)[] = [];
    const whatIsMissing = (): string => {
      const states = servers.map(({ id }, at) => `server ${id}: ${showState(answers[at] ?? null)}`);
      return `every server replies or redirects to one that does (${states.join(', ')})`;
    };
    await this.until(whatIsMissing, async () => {
      answers = await Promise.all(servers.map((server) => this.tryAsk(server, request)));
      // The check's result reports why a server exited.
      expectThat(this.upServers.length === servers.length, 'a server exited after it was started');
      return answers.every((answer) => serves(answer) || answer?.kind === 'redirect') && answers.some(serves);
    });
  }
}

const serves = (answer: ReplyOrLoss | null): boolean =>
  answer?.kind === 'error' && answer.error === 'not-found';

/** Describes how a server responded to a get of a missing key. */
function showState(answer: ReplyOrLoss | null): string {
  if (answer === null) return 'does not accept connections';
  if (serves(answer)) return 'is ready';
  if (answer.kind === 'silence') return 'does not reply';
  if (answer.kind === 'closed') return 'closes the connection';
  return `replies with ${showReply(answer)}`;
}

/** Whether two names refer to the same host, as far as is known without a DNS lookup. */
const isSameHost = (a: string, b: string): boolean =>
  a.toLowerCase() === b.toLowerCase() ||
  (loopbackNames.has(a.toLowerCase()) && loopbackNames.has(b.toLowerCase()));
