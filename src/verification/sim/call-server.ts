import type { Prng } from '../../base/prng.ts';
import type { SimProcess } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import type { WorkloadServer } from './workload-request.ts';

/** The outcome of a request: a response, a definite failure, or unknown. */
export type Ending<Answer> = Answer | 'failed' | 'unknown';

export interface CallingClient {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  /** How long the client waits before it gives up. */
  readonly timeoutMs: number;
}

/**
 * Carries a client's request to a server and the response back. `ask` runs in the server's process if it is
 * up. `done` is called exactly once.
 */
export function callServer<Answer>(
  { scheduler, prng, timeoutMs }: CallingClient,
  server: WorkloadServer,
  ask: (process: SimProcess, reply: (ending: Ending<Answer>) => void) => void,
  done: (ending: Ending<Answer>) => void,
): void {
  const delayMs = (): number => 0.05 + prng.float();
  let isOver = false;
  let forget = (): unknown => undefined;
  const finish = (ending: Ending<Answer>): void => {
    if (isOver) return;
    isOver = true;
    forget();
    patience.cancel();
    done(ending);
  };
  const reply = (ending: Ending<Answer>): void => void scheduler.schedule(delayMs(), () => finish(ending));
  const patience = scheduler.schedule(timeoutMs, () => finish('unknown'));
  scheduler.schedule(delayMs(), () => {
    const { process } = server;
    if (isOver) return;
    if (process === null || server.service === null) return reply('failed');
    forget = server.onEnd(() => reply('unknown'));
    process.after(0, () =>
      ask(process, (ending) => {
        if (process.alive) reply(ending);
      }),
    );
  });
}
