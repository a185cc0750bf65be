/** Runs `notification-script` and `client-reconfig-script` by the rules of Redis. */
import { spawn } from 'node:child_process';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { messageOf } from '../../common/errors.ts';

const RUNNING_MAX = 16;
const QUEUED_MAX = 256;
const RUN_MS_MAX = 60_000;
const ATTEMPTS_MAX = 10;
/** Doubles with each attempt. */
const RETRY_MS = 30_000;
/** The exit code with which a script asks for another attempt. */
const TRY_AGAIN = 1;

export interface Job {
  readonly command: readonly [path: string, ...args: string[]];
  attempts: number;
  /** The monotonic time of the next attempt, or the start of the running one. */
  atMs: number;
  /** 0 unless it is running. */
  pid: number;
}

export class Scripts {
  /** Oldest first. */
  readonly jobs: Job[] = [];
  readonly #directory: string;
  readonly #logger: Logger;

  constructor(directory: string, logger: Logger) {
    this.#directory = directory;
    this.#logger = logger;
  }

  get running(): number {
    return this.jobs.filter(({ pid }) => pid !== 0).length;
  }

  add(command: Job['command']): void {
    if (this.jobs.length >= QUEUED_MAX) this.#remove(this.jobs.find(({ pid }) => pid === 0) as Job);
    this.jobs.push({ command, attempts: 0, atMs: nodeClock.monotonicMs(), pid: 0 });
  }

  /** Must be called regularly. */
  tick(): void {
    for (const job of this.jobs)
      if (job.pid === 0 && job.atMs <= nodeClock.monotonicMs() && this.running < RUNNING_MAX) this.#run(job);
  }

  #remove(job: Job): void {
    this.jobs.splice(this.jobs.indexOf(job), 1);
  }

  #run(job: Job): void {
    const [path, ...args] = job.command;
    const child = spawn(path, args, {
      ...{ cwd: this.#directory, stdio: ['ignore', 'inherit', 'inherit'] },
      ...{ timeout: RUN_MS_MAX, killSignal: 'SIGKILL' },
    });
    Object.assign(job, { attempts: job.attempts + 1, atMs: nodeClock.monotonicMs(), pid: child.pid ?? -1 });
    let failure = '';
    child.on('error', (error) => (failure = messageOf(error)));
    child.once('close', (code, signal) => {
      const isRepeated = (signal !== null || code === TRY_AGAIN) && job.attempts < ATTEMPTS_MAX;
      if (code !== 0)
        this.#logger.warn(
          { isRepeated },
          `the script ${path} has failed: ${failure || (signal ?? `exit code ${code}`)}`,
        );
      if (!isRepeated) return this.#remove(job);
      Object.assign(job, { atMs: nodeClock.monotonicMs() + RETRY_MS * 2 ** (job.attempts - 1), pid: 0 });
    });
  }
}
