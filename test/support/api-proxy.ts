/** A proxy in front of the Kubernetes API that fails and delays requests, as a busy control plane does. */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { Agent, createServer, request as send, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';

const DELAY_MS = 700;

/** `lost` applies the request and then resets the connection. `unrouted` is the 404 of an API server that is starting. */
export const faults = ['429', '500', '503', 'reset', 'expired', 'lost', 'unrouted', 'delay'] as const;
export type Fault = (typeof faults)[number];

/** Chooses the fault of a request, or null to pass it on. */
export type FaultPlan = (request: IncomingMessage) => Fault | null;

/** Whether a pod has sent this request. All other clients are Go programs, which name themselves. */
export const isFromPod = ({ headers }: IncomingMessage): boolean => headers['user-agent'] === undefined;

/** Fails two of three requests of the pods, and one of five changes of the controllers, with each fault in turn. */
export function busyPlan(): FaultPlan {
  let [reads, changes, turn] = [0, 0, 0];
  return (request) => {
    const isChange = request.method !== 'GET' && /kube-controller/.test(request.headers['user-agent'] ?? '');
    const fails = isFromPod(request) ? ++reads % 3 !== 0 : isChange && ++changes % 5 === 0;
    const fault = fails ? (faults[turn++ % faults.length] ?? null) : null;
    // A controller would take a 404 for a completed deletion.
    return isChange && fault === 'unrouted' ? null : fault;
  };
}

export class ApiProxy {
  plan: FaultPlan = () => null;
  /** The faults so far. */
  readonly injected = new Set<Fault>();
  readonly #apiPort: number;
  readonly #server: Server;
  readonly #agent: Agent;

  private constructor(apiPort: number, identity: { cert: Buffer; key: Buffer }) {
    this.#apiPort = apiPort;
    this.#agent = new Agent({ keepAlive: true, ca: identity.cert });
    this.#server = createServer(identity, (request, response) => this.#answer(request, response));
  }

  /** The proxy presents the API server's own certificate. */
  static async start(apiPort: number, identity: { cert: Buffer; key: Buffer }): Promise<ApiProxy> {
    const proxy = new ApiProxy(apiPort, identity);
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
    this.#agent.destroy();
  }

  #answer(request: IncomingMessage, response: ServerResponse): void {
    const fault = this.plan(request);
    if (fault !== null) this.injected.add(fault);
    const fail = (code: number, reason: string, message: string): void => {
      const status = { kind: 'Status', apiVersion: 'v1', status: 'Failure', code, reason, message };
      response.writeHead(code, { 'Content-Type': 'application/json' }).end(JSON.stringify(status));
    };
    if (fault === '429') response.writeHead(429, { 'Retry-After': '1' }).end('Too many requests\n');
    else if (fault === '500') fail(500, 'InternalError', 'etcdserver: request timed out');
    else if (fault === '503') fail(503, 'ServiceUnavailable', 'the API server is shutting down');
    else if (fault === 'expired') fail(401, 'Unauthorized', 'Unauthorized');
    else if (fault === 'unrouted') fail(404, 'NotFound', 'the server could not find the requested resource');
    else if (fault === 'reset') response.destroy();
    else if (fault === 'delay') setTimeout(() => this.#forward(request, response, false), DELAY_MS);
    else this.#forward(request, response, fault === 'lost');
  }

  #forward(request: IncomingMessage, response: ServerResponse, losesResponse: boolean): void {
    const { method, url: path, headers } = request;
    const sent = send({ host: '127.0.0.1', port: this.#apiPort, agent: this.#agent, method, path, headers });
    sent.on('error', () => response.destroy());
    sent.on('response', (answer) => {
      if (losesResponse) return void response.destroy();
      response.writeHead(answer.statusCode ?? 500, answer.headers).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    response.on('close', () => response.writableFinished || sent.destroy());
    request.pipe(sent);
  }
}
