import { SimFailure } from '../failure.ts';
import type { Invocation, OperationResult } from '../../linearizability/index.ts';
import { TokenLog } from '../token-log.ts';
import type { ClientOutcome } from './client-route.ts';
import type { ClientStage, StageServer } from './client-stage.ts';

export interface AppendersOptions<Server> {
  readonly clients: number;
  /** Returns the key that a client appends to. Different groups of appenders must not share a key. */
  readonly key?: (client: number) => string;
  /** The servers that the clients use. Default: all. */
  readonly servers?: readonly Server[];
  /** The average pause between a response and the next request. */
  readonly thinkMs?: number;
  /** The number of padding bytes in each token. */
  readonly padding?: number;
}

/** Sends the appenders' requests. */
interface Requests<Server> {
  /** Waits for the response, and fails the scenario unless it is a success. */
  mustCall(client: string, server: Server, invocation: Invocation): OperationResult;
  sendToAny(
    client: string,
    servers: readonly Server[],
    invocation: Invocation,
    done: (answer: ClientOutcome) => void,
  ): void;
}

/**
 * Clients that each append a sequence of unique tokens and occasionally read. A token that definitely failed
 * is retried on another server; one with an unknown outcome is not. At the end, every acknowledged token must
 * appear exactly once and in its client's order, no failed token may appear, and no token may appear twice.
 */
export class Appenders<Server extends StageServer = StageServer> {
  readonly #stage: ClientStage<Server>;
  readonly #requests: Requests<Server>;
  readonly #options: Required<AppendersOptions<Server>>;
  readonly #tokens = new TokenLog();
  readonly #name: string;
  #working = true;
  /** The number of acknowledged tokens. */
  ok = 0;

  /** `name` is the prefix of the tokens and must be unique. */
  constructor(
    name: string,
    stage: ClientStage<Server>,
    requests: Requests<Server>,
    options: AppendersOptions<Server>,
  ) {
    this.#stage = stage;
    this.#requests = requests;
    this.#options = {
      key: (client) => `${name}-${client}`,
      servers: stage.servers,
      thinkMs: 5,
      padding: 0,
      ...options,
    };
    this.#name = name;
    for (let client = 0; client < options.clients; client++) {
      stage.scheduler.schedule(stage.prng.float() * 10, () => this.#next(client, 1));
    }
  }

  stop(): void {
    this.#working = false;
  }

  /** Runs until `tokens` more appends have been acknowledged. */
  progress(tokens: number, limitMs?: number): void {
    const goal = this.ok + tokens;
    this.#stage.until(`${tokens} more appends are acknowledged`, () => this.ok >= goal, limitMs);
  }

  check(): void {
    for (const key of this.#tokens.keys) {
      const server = this.#stage.leader();
      const { value = '' } = this.#requests.mustCall('checker', server, { kind: 'get', key });
      const wrong = this.#tokens.check(key, value);
      if (wrong !== null) throw new SimFailure(wrong);
    }
  }

  #next(client: number, number: number): void {
    if (!this.#working) return;
    const { key, padding, servers } = this.#options;
    const reads = this.#stage.prng.chance(0.2);
    if (!reads)
      return this.#append(client, number, `${this.#name}.${client}.${number}${'x'.repeat(padding)};`);
    this.#requests.sendToAny(this.#label(client), servers, { kind: 'get', key: key(client) }, () =>
      this.#later(() => this.#next(client, number)),
    );
  }

  #append(client: number, number: number, token: string): void {
    const { servers } = this.#options;
    const key = this.#options.key(client);
    this.#tokens.called(key, this.#label(client), token);
    const append = { kind: 'append', key, value: token } as const;
    this.#requests.sendToAny(this.#label(client), servers, append, (answer) => {
      this.#tokens.ended(key, token, answer.ok ? 'ok' : answer.outcome);
      if (answer.ok) this.ok++;
      const again = !answer.ok && answer.outcome === 'not-applied';
      this.#later(() => {
        if (again && this.#working) this.#append(client, number, token);
        else this.#next(client, number + 1);
      });
    });
  }

  #later(callback: () => void): void {
    this.#stage.scheduler.schedule(0.1 + this.#options.thinkMs * this.#stage.prng.float() * 2, callback);
  }

  #label(client: number): string {
    return `${this.#name}.${client}`;
  }
}
