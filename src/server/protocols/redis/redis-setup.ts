import type { Timer } from '../../../base/clock.ts';
import type { RedisSetup } from './redis-client.ts';
import { SentinelMonitor } from './sentinel/monitor.ts';

const TICK_EVERY_MS = 500;

/** The pause between the steps that count expiring keys. */
const COUNT_EVERY_MS = 20;

const monitors = new WeakMap<RedisSetup['service'], SentinelMonitor>();

/** Completes the settings of a port with the monitor that all ports of its server share. */
export function withMonitor(setup: Omit<RedisSetup, 'monitor'>): RedisSetup {
  const { service, cluster, clock } = setup;
  const monitor = monitors.get(service) ?? new SentinelMonitor(cluster, clock, service.redis.subscriptions);
  monitors.set(service, monitor);
  return { ...setup, monitor };
}

/** Starts the periodic work of a port. */
export function startTicks({ clock, monitor, service, admission }: RedisSetup): Timer {
  const tick = (): void => {
    let pauseMs = TICK_EVERY_MS;
    try {
      monitor.tick();
      service.redis.statistics.sample(clock.monotonicMs());
      const { redisIdleMsMax } = service.store.settings;
      const sinceMs = clock.monotonicMs() - redisIdleMsMax;
      // After a stall, this timer runs before the input that has arrived meanwhile is read.
      if (redisIdleMsMax > 0) clock.nextTurn(() => service.redis.clients.closeIdle(sinceMs));
      if (!service.redis.countExpiries()) pauseMs = COUNT_EVERY_MS;
    } catch (error) {
      // As with a client's request, a bug must not end the process, and the scan can find damage.
      admission.onException(error);
    }
    timer = clock.setTimer(pauseMs, tick);
  };
  let timer = clock.setTimer(COUNT_EVERY_MS, tick);
  return { cancel: () => timer.cancel() };
}
