import { nodeClock } from '../../base/node-clock.ts';
import type { Scheduling } from '../sim/scheduler.ts';

/** Node.js timers take at least one millisecond, so shorter delays are deferred to the event loop instead. */
const TIMER_MS_MIN = 1;

/** A scheduler that follows the real clock of this process. */
export const realTime: Scheduling = {
  get nowMs() {
    return nodeClock.monotonicMs();
  },
  schedule(delayMs, run) {
    if (delayMs >= TIMER_MS_MIN) return nodeClock.setTimer(delayMs, run);
    let isCancelled = false;
    nodeClock.defer(() => {
      if (!isCancelled) run();
    });
    return {
      cancel: () => {
        isCancelled = true;
      },
    };
  },
};
