import { test, type TestContext } from 'node:test';
import type { Clock } from '../../base/clock.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Tls } from '../../tls/tls.ts';
import type { TlsEntrance } from '../tls-acceptor.ts';
import { ClientSockets } from './client-sockets.ts';
import { ClientThreads } from './client-threads.ts';
import { SocketSlots } from './socket-slots.ts';
import type { StartThread } from './thread-worker.ts';

/** Whether a thread for clients holds the sockets in the test that runs now. */
let isThreaded = false;

/** A test that runs twice: the way that bytes take to a connection makes no difference. */
export function bothWays(name: string, run: (t: TestContext) => Promise<void>): void {
  for (const threaded of [false, true]) {
    test(threaded ? `${name}, through a thread` : name, async (t) => {
      isThreaded = threaded;
      await run(t);
    });
  }
}

/** Has everything of a thread for clients in the thread of the test, which may set its time. */
export const startLocally =
  (clock: Clock, tls: Tls | null): StartThread =>
  (setup, host) => {
    const sockets = new ClientSockets({
      ...setup,
      places: new SocketSlots(setup.places, setup.thread),
      clock: { ...nodeClock, monotonicMs: () => clock.monotonicMs(), setTimer: clock.setTimer.bind(clock) },
      tls,
      wake: () => setImmediate(() => host.woken()),
    });
    return {
      wake: () => void setImmediate(() => sockets.woken()),
      end: () => void setImmediate(() => host.ended('it was told to')),
    };
  };

/** For the listener of the test that runs now. */
export const threadsOfTest = (
  clock: Clock,
  tls: Tls | null = null,
  entrance: TlsEntrance | null = null,
): ClientThreads | null =>
  isThreaded
    ? new ClientThreads({
        ...{ count: 1, sharing: 'none', socketsMax: 100, clock: nodeClock, logger: silentLogger, entrance },
        setup: { tls: null, wantsCertificate: false },
        startThread: startLocally(clock, tls),
      })
    : null;
