import type { Clock } from '#dist/base/clock.js';
import type { FakeCluster } from './fake-cluster.ts';

/** The clock of a machine that can be suspended. While it is, monotonic time stops and timers do not fire. */
export function sleepyClock(cluster: FakeCluster): {
  readonly clock: Clock;
  readonly sleep: (ms: number) => void;
} {
  const { clock } = cluster.process;
  let asleep = { fromMs: Infinity, toMs: Infinity };
  const monotonicMs = (): number =>
    Math.min(clock.monotonicMs(), asleep.fromMs) + Math.max(0, clock.monotonicMs() - asleep.toMs);
  const setTimer: Clock['setTimer'] = (delayMs, callback) => {
    let timer = clock.setTimer(delayMs, () => {
      const nowMs = clock.monotonicMs();
      const sleeps = nowMs >= asleep.fromMs && nowMs < asleep.toMs;
      if (sleeps) timer = clock.setTimer(asleep.toMs - nowMs, callback);
      else callback();
    });
    return { cancel: () => timer.cancel() };
  };
  const sleep = (ms: number): void => {
    const nowMs = clock.monotonicMs();
    asleep = { fromMs: nowMs, toMs: nowMs + ms };
  };
  return { clock: { ...clock, monotonicMs, setTimer }, sleep };
}
