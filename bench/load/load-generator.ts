import { fork, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import type { LoadJob, LoadResult, SystemName } from './job.ts';
import type { LoadAnswer, LoadRequest } from './load-process.ts';

/** A child process that generates load on one system and records its writes. */
export class LoadGenerator {
  readonly #child: ChildProcess;

  /** `keys` is the size of the largest key space of any job. */
  constructor(keys: number) {
    this.#child = fork(join(import.meta.dirname, 'load-process.js'), [String(keys)], {
      execArgv: ['--enable-source-maps', '--max-semi-space-size=32'],
    });
  }

  async run(system: SystemName, job: LoadJob): Promise<LoadResult> {
    const aborter = new AbortController();
    const { signal } = aborter;
    const answered = once(this.#child, 'message', { signal }) as Promise<[LoadAnswer]>;
    const ended = once(this.#child, 'exit', { signal }).then((): [LoadAnswer] => [
      { error: 'the process exited' },
    ]);
    this.#child.send({ system, job } satisfies LoadRequest);
    const [answer] = await Promise.race([answered, ended]);
    aborter.abort();
    await Promise.allSettled([answered, ended]);
    if ('error' in answer) throw new Error(`the load generator: ${answer.error}`);
    return answer.result;
  }

  async stop(): Promise<void> {
    if (this.#child.exitCode !== null) return;
    const exit = once(this.#child, 'exit');
    this.#child.disconnect();
    await exit;
  }
}
