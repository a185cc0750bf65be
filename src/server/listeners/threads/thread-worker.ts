import { Worker } from 'node:worker_threads';
import { messageOf } from '../../../common/errors.ts';
import type { TlsSettings } from '../../../common/tls/tls-mode.ts';
import type { SocketSlotsSetup } from './socket-slots.ts';
import type { PipeMemory } from './thread-pipe.ts';

/** The startup parameters of a client thread. */
export interface ThreadSetup {
  readonly memory: PipeMemory;
  readonly slots: SocketSlotsSetup;
  /** The zero-based thread number. */
  readonly thread: number;
  /** Null if clients do not use TLS. */
  readonly tls: TlsSettings | null;
  readonly wantsCertificate: boolean;
}

/** Receives the events of a client thread. */
export interface ThreadHost {
  /** Called when the thread has sent records or freed space. */
  woken(): void;
  /** Called when the thread has exited. */
  ended(reason: string): void;
}

export interface StartedThread {
  wake(): void;
  end(): void;
}

/** Starts a client thread. It never calls `host` synchronously. */
export type StartThread = (setup: ThreadSetup, host: ThreadHost) => StartedThread;

/** The only message between the threads. All data goes through shared memory. */
export const WAKE = 0;

export const startWorker: StartThread = (setup, host) => {
  // The thread must not inherit Node.js options such as loaders, inspectors or test runners.
  const worker = new Worker(new URL('client-thread.js', import.meta.url), {
    execArgv: [],
    name: 'kvraft-clients',
    workerData: setup,
  });
  let reason: string | null = null;
  worker.on('message', () => host.woken());
  worker.on('error', (error) => (reason = messageOf(error)));
  worker.on('exit', (code) => host.ended(reason ?? `code ${code}`));
  return {
    wake: () => worker.postMessage(WAKE),
    end: () => void worker.terminate(),
  };
};
