import type { Prng } from '../../../base/prng.ts';
import type {
  ClientOutcome,
  ClientRoute,
  Request,
} from '../../../verification/sim/scenarios/client-route.ts';
import type { Stage } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { Change } from '../changes.ts';
import { Recorder } from './recorder.ts';

/** Wraps a client transport to record requests and responses. */
export class RecordingTransport implements ClientRoute<SimServer> {
  readonly #route: ClientRoute<SimServer>;
  readonly #recorder: Recorder;
  readonly #prng: Prng;

  /** `prng` must be the generator that the wrapped transport uses to pick a server. */
  constructor(route: ClientRoute<SimServer>, recorder: Recorder, prng: Prng) {
    this.#route = route;
    this.#recorder = recorder;
    this.#prng = prng;
  }

  ask(request: Request<SimServer>, done: (answer: ClientOutcome) => void): void {
    const { client, servers, invocation } = request;
    // Pick the server here, as the wrapped transport would, so that the choice can be recorded.
    const server = servers[servers.length === 1 ? 0 : this.#prng.below(servers.length)] as SimServer;
    const { kind, key, value = '' } = invocation;
    const reads = kind === 'get' || kind === 'getm';
    const text = reads ? `read ${key}` : `${key} ${kind === 'append' ? '+=' : '='} ${value}`;
    const ended = this.#recorder.recordRequest(client, server.id, text, key);
    this.#route.ask({ ...request, servers: [server] }, (answer) => {
      if (!answer.ok) ended(answer.outcome === 'not-applied' ? 'failed' : 'unknown', answer.code);
      else ended('ok', reads ? `${key} = ${answer.result.value ?? '(not found)'}` : 'done');
      done(answer);
    });
  }
}

/** Starts recording a stage's events and client requests. */
export function watchClients(stage: Stage, write: (change: Change) => void): Recorder {
  const { cluster, scheduler, clients, prng } = stage;
  const recorder = new Recorder(cluster, scheduler, write);
  clients.route = new RecordingTransport(clients.route, recorder, prng);
  return recorder;
}
