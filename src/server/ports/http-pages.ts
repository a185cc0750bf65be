import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { flag, record } from '../protocols/http/http-shapes.ts';
import type { Replicator } from '../../replication/replica/replicator.ts';
import type { Principal } from '../service/access/principal.ts';
import { PrometheusText } from '../metrics/prometheus-text.ts';
import { queueMetrics, queuesField } from '../metrics/queue-metrics.ts';
import type { KvService, ReadOutcome } from '../service/kv-service.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { ServerStatus } from '../status/status.ts';
import { PROBE_MS_MAX, ReadProbe } from './read-probe.ts';

export interface HttpPagesContext {
  readonly replicator: Pick<Replicator<unknown>, 'readBarrier'>;
  readonly clock: Clock;
  readonly service: Pick<KvService, 'read' | 'leader'>;
  readonly metrics: (principal: Principal) => string;
  readonly status: () => ServerStatus;
  readonly whyNotReady: () => string;
  readonly onReadiness: (isReady: boolean) => void;
  readonly config: Pick<ClusterConfig, 'publicMetrics'>;
}

/** Options for health routes. Load balancers and probes know neither the server's host names nor any credentials. */
const open = { method: 'GET', needs: 'nothing', isForAnyHost: true } as const;

const readiness = {
  about: 'Check readiness by performing a linearizable read',
  answers: {
    200: { about: 'the server is ready; otherwise the status is 503', json: record({ ready: flag }).schema },
  },
};

/** The health and metrics routes. They are served even when the server is at its connection limit. */
export function httpPages({
  replicator,
  clock,
  service,
  metrics,
  status,
  whyNotReady,
  onReadiness,
  config,
}: HttpPagesContext): readonly HttpRoute[] {
  const probe = new ReadProbe({ replicator, clock, service });
  const answerReady = (exchange: HttpExchange): void =>
    probe.check((error) => {
      const reason = whyNotReady();
      onReadiness(error === null && reason === '');
      if (error !== null) {
        const { code, message } = error;
        const { waiting } = status();
        return exchange.fail(new KvraftError(code, waiting === '' ? message : `waiting: ${waiting}`), 503);
      }
      if (reason === '') exchange.answerJson({ ready: true });
      else exchange.fail(new KvraftError('UNREACHABLE', reason), 503);
    });
  return [
    route({
      ...open,
      name: 'isAlive',
      path: '/livez',
      about: 'Check that the process is running',
      answers: { 200: { about: 'the process is running', json: record({ alive: flag }).schema } },
      // Any response proves liveness, because a server exits on a fatal error.
      answer: (exchange) => exchange.answerJson({ alive: true }),
    }),
    route({ ...open, ...readiness, name: 'isReady', path: '/readyz', answer: answerReady }),
    route({ ...open, ...readiness, name: 'isHealthy', path: '/health', answer: answerReady }),
    route({
      name: 'readMetrics',
      method: 'GET',
      path: '/metrics',
      about: 'Get the Prometheus metrics',
      needs: config.publicMetrics ? 'anybody' : 'name',
      isForAnyHost: true,
      query: { queue: queuesField },
      answers: { 200: { about: 'the metrics in the Prometheus text format', type: 'text/plain' } },
      answer(exchange, { query: { queue: queues } }) {
        const { principal } = exchange;
        const send = (more: string): void =>
          exchange.answer(
            200,
            { 'Content-Type': PrometheusText.type },
            Buffer.from(metrics(principal) + more),
          );
        if (queues.length === 0) return send('');
        // A stale read, because metrics must be available without a quorum.
        const onView = (view: ReadOutcome): void =>
          exchange.orFail(() => send(view.ok ? queueMetrics(view, queues) : ''));
        service.read(principal, clock.monotonicMs() + PROBE_MS_MAX, onView, true);
      },
    }),
  ];
}
