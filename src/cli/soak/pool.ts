import { fork, type ChildProcess } from 'node:child_process';
import { timerDelay } from '../../base/node-clock.ts';
import type { SeedReport } from './worker.ts';

/** Simulations allocate many short-lived objects, so a larger young generation saves collections. */
const WORKER_ARGS = ['--max-semi-space-size=64', '--enable-source-maps'];

export interface PoolOptions {
  /** The module that runs seeds. */
  readonly worker: string;
  /** The number of worker processes. */
  readonly workers: number;
  /** Returns the next seed, or null if there are no more. */
  readonly next: () => number | null;
  readonly onReport: (report: SeedReport) => void;
  /** Called if a seed did not finish, because its worker died or was killed after `seedMsMax`. */
  readonly onLost: (seed: number, reason: string) => void;
  readonly seedMsMax: number;
}

/** Runs seeds in worker processes. Resolves when the last seed has finished. */
export async function runPool(options: PoolOptions): Promise<void> {
  await Promise.all(Array.from({ length: options.workers }, () => work(options)));
}

/** Runs seeds one at a time in one worker, and replaces the worker if it dies. */
async function work(options: PoolOptions): Promise<void> {
  let child: ChildProcess | null = null;
  for (let seed = options.next(); seed !== null; seed = options.next()) {
    child ??= fork(options.worker, { execArgv: WORKER_ARGS });
    const outcome = await runIn(child, seed, options.seedMsMax);
    if (typeof outcome === 'string') {
      options.onLost(seed, outcome);
      child = null;
    } else {
      options.onReport(outcome);
    }
  }
  child?.disconnect();
}

/** Resolves with the worker's report, or with the reason why there is none. */
function runIn(child: ChildProcess, seed: number, msMax: number): Promise<SeedReport | string> {
  return new Promise((resolve) => {
    const finish = (outcome: SeedReport | string): void => {
      clearTimeout(timer);
      child.removeAllListeners();
      resolve(outcome);
    };
    const timer = setTimeout(() => {
      child.kill('SIGKILL');
      finish(`timed out after ${msMax / 1_000} s`);
    }, timerDelay(msMax));
    child.on('message', (report) => finish(report as SeedReport));
    child.on('error', (error) => finish(error.message));
    child.on('exit', (code, signal) => finish(`the worker exited with ${signal ?? `code ${code}`}`));
    child.send(seed);
  });
}
