import type { ClientOutcome, ClientRoute } from '../scenarios/client-route.ts';
import type { SimCluster } from '../sim-cluster.ts';
import type { SimServer } from '../sim-server.ts';
import type { Action } from './actions.ts';

export interface OperatorOptions {
  readonly cluster: SimCluster;
  /** How clients reach the servers. */
  readonly route: ClientRoute<SimServer>;
  /** Called after each action, since some change a server's machine without causing an event in its process. */
  readonly look: (server: SimServer) => void;
}

/** Applies a user's manual actions to a simulated cluster. */
export class Operator {
  readonly #cluster: SimCluster;
  readonly #route: ClientRoute<SimServer>;
  readonly #look: (server: SimServer) => void;
  #clients = 0;

  constructor({ cluster, route, look }: OperatorOptions) {
    this.#cluster = cluster;
    this.#route = route;
    this.#look = look;
  }

  do(action: Action): void {
    const server = this.#cluster.server(action.server);
    this.#do(server, action);
    this.#look(server);
  }

  #do(server: SimServer, { kind, other = 0, ms = 0, key = '', value = '' }: Action): void {
    const { network } = this.#cluster;
    const { id } = server;
    switch (kind) {
      case 'kill':
        // Hold the server down so that it is not restarted automatically.
        this.#cluster.held.add(id);
        return server.crash();
      case 'start':
        this.#cluster.held.delete(id);
        return server.start();
      case 'lose-power':
        this.#cluster.held.add(id);
        return server.losePower();
      case 'pause':
        return server.process?.pause(ms);
      case 'cut':
        return network.cut(id, other);
      case 'join':
        return network.join(id, other);
      case 'isolate':
        return this.#bothDirections(id, (from, to) => network.cut(from, to));
      case 'rejoin':
        return this.#bothDirections(id, (from, to) => network.join(from, to));
      case 'slow-link':
        return network.slowDown(id, other, ms);
      case 'slow-disk':
        return this.#slowDisk(server, ms);
      case 'fill-disk':
        server.disk.capacityBytes = server.disk.usedBytes;
        return;
      case 'empty-disk':
        server.disk.capacityBytes = Infinity;
        return;
      case 'jump-clock':
        server.skew.wallOffsetMs += ms;
        return;
      case 'put':
        return this.#ask(server, { kind, key, value });
      case 'get':
        return this.#ask(server, { kind, key });
    }
  }

  #bothDirections(id: number, change: (from: number, to: number) => void): void {
    for (const { id: other } of this.#cluster.servers) {
      if (other === id) continue;
      change(id, other);
      change(other, id);
    }
  }

  #slowDisk({ disk: { faults } }: SimServer, ms: number): void {
    const { syncMsMin = QUICK_SYNC_MS, syncMsMax = QUICK_SYNC_MS } = this.#cluster.world.disk;
    Object.assign(faults, ms === 0 ? { syncMsMin, syncMsMax } : { syncMsMin: ms, syncMsMax: ms });
  }

  #ask(server: SimServer, invocation: { kind: 'put' | 'get'; key: string; value?: string }): void {
    const client = `you ${++this.#clients}`;
    this.#route.ask({ client, servers: [server], invocation, model: 'register' }, ignore);
  }
}

const QUICK_SYNC_MS = 0.5;
/** Responses are ignored here. Observers of the client transport see them. */
const ignore = (_answer: ClientOutcome): void => undefined;
