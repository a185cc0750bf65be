import type { Prng } from '../../../base/prng.ts';
import type { Answer, ClientWay, Request } from '../../../verification/sim/scenarios/client-way.ts';
import type { Stage } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { Change } from '../changes.ts';
import { Recorder } from './recorder.ts';

/** Writes down what clients ask on their way to the servers, and what they are answered. */
export class WatchedWay implements ClientWay<SimServer> {
  readonly #way: ClientWay<SimServer>;
  readonly #recorder: Recorder;
  readonly #prng: Prng;

  /** `prng` is the one by which `way` chooses among several servers. */
  constructor(way: ClientWay<SimServer>, recorder: Recorder, prng: Prng) {
    this.#way = way;
    this.#recorder = recorder;
    this.#prng = prng;
  }

  ask(request: Request<SimServer>, done: (answer: Answer) => void): void {
    const { client, servers, invocation } = request;
    // Chosen here, as the way would choose: it is to be seen who is asked.
    const server = servers[servers.length === 1 ? 0 : this.#prng.below(servers.length)] as SimServer;
    const { kind, key, value = '' } = invocation;
    const reads = kind === 'get' || kind === 'getm';
    const text = reads ? `read ${key}` : `${key} ${kind === 'append' ? '+=' : '='} ${value}`;
    const ended = this.#recorder.asked(client, server.id, text, key);
    this.#way.ask({ ...request, servers: [server] }, (answer) => {
      if (!answer.ok) ended(answer.outcome === 'not-applied' ? 'failed' : 'unknown', answer.code);
      else ended('ok', reads ? `${key} = ${answer.result.value ?? 'nothing'}` : 'done');
      done(answer);
    });
  }
}

/** Writes down what happens on a stage from now on, and what its clients ask. */
export function watchClients(stage: Stage, write: (change: Change) => void): Recorder {
  const { cluster, scheduler, clients, prng } = stage;
  const recorder = new Recorder(cluster, scheduler, write);
  clients.way = new WatchedWay(clients.way, recorder, prng);
  return recorder;
}
