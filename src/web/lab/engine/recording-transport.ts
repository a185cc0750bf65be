import type { Prng } from '../../../base/prng.ts';
import type { Answer, ClientWay, Request } from '../../../verification/sim/scenarios/client-way.ts';
import type { Stage } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { Change } from '../changes.ts';
import { Recorder } from './recorder.ts';

/** Wraps a client transport to record requests and responses. */
export class RecordingTransport implements ClientWay<SimServer> {
  readonly #way: ClientWay<SimServer>;
  readonly #recorder: Recorder;
  readonly #prng: Prng;

  /** `prng` must be the generator that the wrapped transport uses to pick a server. */
  constructor(way: ClientWay<SimServer>, recorder: Recorder, prng: Prng) {
    this.#way = way;
    this.#recorder = recorder;
    this.#prng = prng;
  }

  ask(request: Request<SimServer>, done: (answer: Answer) => void): void {
    const { client, servers, invocation } = request;
    // Pick the server here, as the wrapped transport would, so that the choice can be recorded.
    const server = servers[servers.length === 1 ? 0 : this.#prng.below(servers.length)] as SimServer;
    const { kind, key, value = '' } = invocation;
    const reads = kind === 'get' || kind === 'getm';
    const text = reads ? `read ${key}` : `${key} ${kind === 'append' ? '+=' : '='} ${value}`;
    const ended = this.#recorder.recordRequest(client, server.id, text, key);
    this.#way.ask({ ...request, servers: [server] }, (answer) => {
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
  clients.way = new RecordingTransport(clients.way, recorder, prng);
  return recorder;
}
