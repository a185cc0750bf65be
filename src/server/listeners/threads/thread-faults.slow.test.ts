import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '../../../base/logger.ts';
import { exploreFaults } from '#test/support/verification/fault-injection.js';
import { ClientThreads } from './client-threads.ts';
import { startWorker, type StartedThread, type StartThread } from './thread-worker.ts';

const HOST = '127.0.0.1';

async function isFree(port: number): Promise<boolean> {
  const server = createServer().listen(port, HOST);
  const isListening = await once(server, 'listening').then(
    () => (server.address() as AddressInfo).port === port,
    () => false,
  );
  await new Promise((resolve) => server.close(resolve));
  return isListening;
}

test('client threads survive a fault at every message and every start', () =>
  exploreFaults({
    interruptions: ['close the port', 'stop'],
    async run(trial) {
      const running = new Set<StartedThread>();
      const errors: string[] = [];
      let starts = 0;
      let deaths = 0;
      let isStopped = false;
      /** A failed message simulates the death of the thread at that point. */
      const startThread: StartThread = (setup, host) => {
        trial.syncStep('start');
        const name = `thread ${++starts}`;
        const send = (label: string, deliver: () => void): void =>
          trial.step(
            label,
            (finish) => setImmediate(finish, deliver),
            () => thread.end(),
          );
        const thread = startWorker(setup, {
          woken: () => send(`message from ${name}`, () => running.has(thread) && host.woken()),
          ended: (reason) => {
            running.delete(thread);
            if (!isStopped) deaths++;
            host.ended(reason);
          },
        });
        running.add(thread);
        return { wake: () => send(`message to ${name}`, () => thread.wake()), end: () => thread.end() };
      };
      const { clock } = trial;
      const logger = { ...silentLogger, error: (_: object, message: string) => errors.push(message) };
      const threads = new ClientThreads({
        ...{ count: 1, sharing: 'none', socketsMax: 10, clock, logger, acceptor: null, startThread },
        setup: { tls: null, wantsCertificate: false },
      });
      const port = threads.port({ port: 0, host: HOST });
      let isClosing = false;
      let closes = 0;
      const close = (): void => {
        if (isClosing) return;
        isClosing = true;
        port.close(() => closes++);
      };
      const stop = (): void => {
        isStopped = true;
        threads.stop();
      };
      /** Repeats a call that fails because its thread has died. */
      const retried = async (call: () => Promise<void>): Promise<void> => {
        for (let isDone = false; !isDone;) {
          await trial.until(() => running.size > 0 || isStopped);
          if (isStopped || isClosing) return;
          isDone = await call().then(
            () => true,
            () => false,
          );
        }
      };

      try {
        trial.begin({ 'close the port': close, stop });
        await retried(() => port.open(() => true));
        const number = port.port;
        if (isClosing) assert.equal(number, 0, 'a closed port does not open');
        const startsBefore = starts;
        for (const thread of running) thread.end();
        await trial.until(() => starts > startsBefore || isStopped);
        await retried(() => threads.share());
        if (!isClosing && !isStopped) assert.equal(await isFree(number), false, 'the replacement listens');
        close();
        await trial.until(() => closes > 0);
        if (number !== 0 && !isStopped && trial.failedStep === null)
          assert.ok(await isFree(number), 'the port is released');
      } finally {
        stop();
      }
      await trial.until(() => running.size === 0 && trial.isIdle);
      trial.end();

      assert.equal(closes, 1);
      assert.equal(
        errors.length,
        deaths + (trial.failedStep?.startsWith('start') ? 1 : 0),
        errors.join('; '),
      );
    },
  }));
