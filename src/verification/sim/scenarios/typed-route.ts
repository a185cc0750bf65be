import { SimFailure } from '../failure.ts';
import type { SimServer } from '../sim-server.ts';
import { appendBy, getBy, type TypedClient } from '../typed-client.ts';
import type { ClientOutcome, ClientRoute, Request } from './client-route.ts';
import type { Stage } from './stage.ts';
import { TypedClients } from './typed-clients.ts';

/**
 * Sends requests through production typed clients. A client with several servers retries indefinitely, and
 * any error fails the scenario. A client with a single server gives up after the request timeout.
 */
export class TypedRoute implements ClientRoute<SimServer> {
  readonly #stage: Stage;
  readonly #clients: TypedClients;
  readonly #opened = new Map<string, TypedClient>();

  constructor(stage: Stage) {
    this.#stage = stage;
    this.#clients = new TypedClients(stage);
  }

  ask(
    { client: name, servers, invocation }: Request<SimServer>,
    done: (answer: ClientOutcome) => void,
  ): void {
    const { core, process } = this.#client(name, servers);
    const insists = servers.length > 1;
    const { requestTimeoutMs } = this.#stage.world;
    const { key, kind, value = '' } = invocation;
    const answered = (answer: ClientOutcome): void => {
      if (insists && !answer.ok) throw new SimFailure(`${kind} by ${name} failed: ${answer.code}`);
      done(answer);
    };
    process.after(0, () => {
      const deadlineMs = insists ? Infinity : process.clock.monotonicMs() + requestTimeoutMs;
      if (kind === 'append') appendBy(core, { key, value, deadlineMs }, answered);
      else if (kind === 'get') getBy(core, { key, deadlineMs }, answered);
      else throw new SimFailure(`the typed clients of scenarios do not support ${kind}`);
    });
  }

  #client(name: string, servers: readonly SimServer[]): TypedClient {
    const cacheKey = `${name} ${servers.map(({ id }) => id).join()}`;
    let client = this.#opened.get(cacheKey);
    if (client === undefined) this.#opened.set(cacheKey, (client = this.#clients.open(undefined, servers)));
    return client;
  }
}
