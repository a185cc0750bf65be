import type { Clock } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { flag, record } from '../protocols/http/http-shapes.ts';
import type { Replicator } from '../replica/replicator.ts';
import type { Principal } from '../service/access/principal.ts';
import { PrometheusText } from './prometheus-text.ts';
import type { ClusterConfig } from './config.ts';
import type { ServerStatus } from './status.ts';

export interface HttpPagesContext {
  readonly replicator: Pick<Replicator<unknown>, 'readBarrier'>;
  readonly clock: Clock;
  readonly metrics: (principal: Principal) => string;
  readonly status: () => ServerStatus;
  readonly config: Pick<ClusterConfig, 'publicMetrics'>;
}

/** Those who ask whether a server is ready give up after a second, as a rule. */
const READY_MS_MAX = 900;

/** For load balancers and others that watch whether the server runs: they know neither its names nor its users. */
const open = { method: 'GET', needs: 'nothing', isForAnyHost: true } as const;

const readiness = {
  about: 'Whether this server can answer linearizable requests, which it tries',
  answers: { 200: { about: 'it can; otherwise 503', json: record({ ready: flag }).schema } },
};

/** What a server tells over HTTP of itself, also when it has no room for clients. */
export function httpPages({
  replicator,
  clock,
  metrics,
  status,
  config,
}: HttpPagesContext): readonly HttpRoute[] {
  const answerReady = (exchange: HttpExchange): void =>
    replicator.readBarrier(clock.monotonicMs() + READY_MS_MAX, (outcome) => {
      if (outcome.ok) return exchange.answerJson({ ready: true });
      const { code, message } = outcome.error;
      exchange.fail(new KvraftError(code, status().waiting || message), 503);
    });
  return [
    route({
      ...open,
      name: 'isAlive',
      path: '/livez',
      about: 'Whether the process runs',
      answers: { 200: { about: 'it does', json: record({ alive: flag }).schema } },
      // Whoever answers lives: a server that cannot go on ends its process.
      answer: (exchange) => exchange.answerJson({ alive: true }),
    }),
    route({ ...open, ...readiness, name: 'isReady', path: '/readyz', answer: answerReady }),
    route({ ...open, ...readiness, name: 'isHealthy', path: '/health', answer: answerReady }),
    route({
      name: 'readMetrics',
      method: 'GET',
      path: '/metrics',
      about: 'Metrics for Prometheus',
      needs: config.publicMetrics ? 'anybody' : 'name',
      isForAnyHost: true,
      answers: { 200: { about: 'in its text format', type: 'text/plain' } },
      answer: (exchange) =>
        exchange.answer(
          200,
          { 'Content-Type': PrometheusText.type },
          Buffer.from(metrics(exchange.principal)),
        ),
    }),
  ];
}
