import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { until } from '../../support/processes.ts';
import type { Hold } from './lockers.ts';

export interface ClientJob {
  readonly name: string;
  /** The directory of the build whose typed client is used. */
  readonly build: string;
  readonly clientPorts: readonly number[];
  readonly memcachedPorts: readonly number[];
  readonly seed: number;
  /** The number of clients for each protocol. */
  readonly typed: number;
  readonly text: number;
  readonly memcached: number;
  readonly pauseMsMax: number;
  readonly historyFile: string;
  readonly locks: number;
  readonly holdMsMax: number;
}

/** `stop` stops writing. `finish`, sent once all processes have stopped, verifies the watches and exits. */
export type ClientRequest = 'stop' | 'finish';

/**
 * A message from the client process: the fewest calls that any of its clients has completed, or the result of a
 * request.
 */
export interface ClientReport {
  readonly answered?: number;
  readonly holds?: readonly Hold[];
  readonly faults?: readonly string[];
}

/** Longer than the clients' call timeout. */
const TIMEOUT_MS = 90_000;
const MAIN = join(import.meta.dirname, 'client-main.js');

/** Runs clients in a child process. */
export class ClientProcess {
  readonly #child: ChildProcess;
  readonly #name: string;
  #report: ClientReport = {};

  constructor(job: ClientJob) {
    this.#name = job.name;
    this.#child = fork(MAIN, [JSON.stringify(job)], { execArgv: ['--enable-source-maps'] });
    this.#child.on('message', (report: ClientReport) => {
      this.#report = { ...this.#report, ...report };
    });
  }

  /** Waits until each client has completed `calls` more calls. */
  async progress(calls: number): Promise<void> {
    await this.#until('begin', () => this.#report.answered !== undefined);
    const goal = (this.#report.answered ?? 0) + calls;
    await this.#until(`complete ${calls} more calls each`, () => (this.#report.answered ?? 0) >= goal);
  }

  /** Stops all writers and returns the periods in which they held locks. */
  async stop(): Promise<readonly Hold[]> {
    this.#ask('stop');
    await this.#until('stop', () => this.#report.holds !== undefined);
    return this.#report.holds ?? [];
  }

  /** Fails if a watch missed, repeated or invented a change. Call it after all processes have stopped writing. */
  async finish(): Promise<void> {
    this.#ask('finish');
    await this.#until('finish', () => this.#report.faults !== undefined);
  }

  #ask(request: ClientRequest): void {
    this.#child.send(request);
  }

  async #until(what: string, isSo: () => boolean): Promise<void> {
    const probe = async (): Promise<boolean> => {
      const { faults = [] } = this.#report;
      if (faults.length > 0) throw new Error(faults.join('\n'));
      if (isSo()) return true;
      if (this.#child.exitCode !== null) throw new Error(`the clients of ${this.#name} have exited`);
      return false;
    };
    await until(`the clients of ${this.#name} ${what}`, probe, TIMEOUT_MS);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const exit = once(this.#child, 'exit');
    this.#child.kill('SIGKILL');
    await exit;
  }
}
