import { parentPort, workerData } from 'node:worker_threads';
import type { HostMessage, WorkerMessage, WorkerSetup } from '#dist/server/embedded/worker-messages.js';

/** The failure that this fake server worker simulates, selected by its server id. */
export const failures = {
  endsBeforeStart: 1,
  throwsWhenAsked: 2,
  failsWhenAsked: 3,
  neverStops: 4,
} as const;

export interface FailingSetup extends WorkerSetup {
  /** Shared memory that the worker sets to 1 once it has posted `started`. */
  readonly onStarted?: Int32Array;
}

if (parentPort !== null) {
  const port = parentPort;
  const post = (message: WorkerMessage): void => port.postMessage(message);
  const { serverId, onStarted } = workerData as FailingSetup;
  if (serverId === failures.endsBeforeStart) process.exit(7);
  post({ type: 'started' });
  if (onStarted !== undefined) {
    Atomics.store(onStarted, 0, 1);
    Atomics.notify(onStarted, 0);
  }
  port.on('message', ({ type }: HostMessage) => {
    if (type !== 'status') return;
    if (serverId === failures.throwsWhenAsked) throw new Error('a bug');
    if (serverId === failures.failsWhenAsked) {
      const error = {
        code: 'STORE_DAMAGED',
        message: 'bit rot',
        outcome: 'not-applied',
        retryable: false,
      } as const;
      post({ type: 'failed', error });
      process.exit(1);
    }
  });
}
