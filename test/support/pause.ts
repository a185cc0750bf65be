/** The test's side of the pause points in `pause-preload.ts`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import type { PausePoint } from './pause-preload.ts';

export interface Pause extends AsyncDisposable {
  /** Waits until work is waiting at the point. Rejects if the server exits first. */
  reached(): Promise<void>;
  /** Lets the work continue. Disposal does the same. */
  resume(): Promise<void>;
}

/** The option of Node.js with which a server accepts pauses at this port. */
export const pausableAt = (port: number): string =>
  `--import=${new URL(`pause-preload.js?port=${port}`, import.meta.url).href}`;

/** Resolves once the servers at these ports let no further work pass the point. */
export async function pauseAt(ports: readonly number[], point: PausePoint): Promise<Pause> {
  const sockets = ports.map((port) => connect(port, '127.0.0.1'));
  const replies = sockets.map((socket) => createInterface(socket)[Symbol.asyncIterator]());
  const expect = async (expected: string): Promise<void> => {
    for (const { value = 'the server has exited' } of await Promise.all(replies.map((each) => each.next())))
      assert.equal(value, expected);
  };
  const resume = async (): Promise<void> => {
    // A server that was killed resets the connection.
    await Promise.allSettled(
      sockets.filter(({ closed }) => !closed).map((socket) => once(socket.destroy(), 'close')),
    );
  };
  for (const socket of sockets) socket.on('error', () => undefined).write(`${point}\n`);
  await expect('paused').catch(async (error: unknown) => {
    await resume();
    throw error;
  });
  let reached: Promise<void> | undefined;
  return { reached: () => (reached ??= expect('reached')), resume, [Symbol.asyncDispose]: resume };
}
