import { test, type TestContext } from 'node:test';
import type { Clock } from '#dist/base/clock.js';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import type { Tls } from '#dist/common/tls/tls.js';
import type { TlsAcceptor } from '#dist/server/listeners/tls-acceptor.js';
import { ClientSockets } from '#dist/server/listeners/threads/client-sockets.js';
import { ClientThreads } from '#dist/server/listeners/threads/client-threads.js';
import { SocketSlots } from '#dist/server/listeners/threads/socket-slots.js';
import type { StartThread } from '#dist/server/listeners/threads/thread-worker.js';

/** True if a client thread holds the sockets in the current test. */
let isThreaded = false;

/** Runs a test twice, with and without a client thread, because the behavior must be the same. */
export function bothWays(name: string, run: (t: TestContext) => Promise<void>): void {
  for (const threaded of [false, true]) {
    test(threaded ? `${name}, through a thread` : name, async (t) => {
      isThreaded = threaded;
      t.after(() => (isThreaded = false));
      await run(t);
    });
  }
}

/** Runs a client thread's code in the test's own thread, so that the test can control its clock. */
export const startLocally =
  (clock: Clock, tls: Tls | null): StartThread =>
  (setup, host) => {
    const sockets = new ClientSockets({
      ...setup,
      slots: new SocketSlots(setup.slots, setup.thread),
      clock: { ...nodeClock, monotonicMs: () => clock.monotonicMs(), setTimer: clock.setTimer.bind(clock) },
      tls,
      wake: () => setImmediate(() => host.woken()),
    });
    return {
      wake: () => void setImmediate(() => sockets.woken()),
      end: () => void setImmediate(() => host.ended('stopped by the test')),
    };
  };

/** Returns the client threads, if any, for the current test's listener. */
export const threadsOfTest = (
  clock: Clock,
  tls: Tls | null = null,
  acceptor: TlsAcceptor | null = null,
): ClientThreads | null =>
  isThreaded
    ? new ClientThreads({
        ...{ count: 1, sharing: 'none', socketsMax: 100, clock: nodeClock, logger: silentLogger, acceptor },
        setup: { tls: null, wantsCertificate: false },
        startThread: startLocally(clock, tls),
      })
    : null;
