import { Worker } from 'node:worker_threads';
import { messageOf } from '../../base/errors.ts';
import type { TlsFiles } from '../../tls/tls-files.ts';
import type { AddressBookSetup } from './socket-slots.ts';
import type { PipeMemory } from './thread-pipe.ts';

/** What a thread for clients is started with. */
export interface ThreadSetup {
  readonly memory: PipeMemory;
  readonly places: AddressBookSetup;
  /** Which thread it is, from 0 on. */
  readonly thread: number;
  /** Null: clients do not speak TLS. */
  readonly tls: TlsFiles | null;
  readonly wantsCertificate: boolean;
}

/** Hears from a thread. */
export interface ThreadHost {
  /** It has something to say. */
  woken(): void;
  /** It is no more. */
  ended(reason: string): void;
}

export interface StartedThread {
  wake(): void;
  end(): void;
}

/** Calls the host in later turns only. */
export type StartThread = (setup: ThreadSetup, host: ThreadHost) => StartedThread;

/** The only message between the threads: all else is in the memory that they share. */
export const WAKE = 0;

export const startWorker: StartThread = (setup, host) => {
  // Nothing of what the program was started with (loaders, inspectors, test runners) is for this thread.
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
