import type { Prng } from '../../base/prng.ts';
import type { SimProcess } from './process.ts';
import type { Scheduler } from './scheduler.ts';
import type { WorkloadServer } from './workload-request.ts';

/** How a request ended: with an answer; surely without any effect; or nobody knows. */
export type Ending<Answer> = Answer | 'failed' | 'unknown';

export interface CallingClient {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  /** After which the client gives up. */
  readonly timeoutMs: number;
}

/**
 * Takes a request of a client to a server, and the answer back: `ask` runs in the process of the server, if there is one. `done` is called
 * once.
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
