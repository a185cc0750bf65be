import type { Result, ResultOrTask } from './redis-client.ts';

/**
 * A command that changes subscriptions. It starts without waiting for the replies to earlier commands of its kind, so that a message
 * which reaches the server later cannot overtake it.
 */
export class EagerStep {
  /** The approximate memory of the command. */
  readonly bytes: number;
  isStarted = false;
  /** Undefined until the command has completed. */
  result: Result | undefined;
  readonly #run: () => ResultOrTask;

  constructor(run: () => ResultOrTask, bytes: number) {
    this.#run = run;
    this.bytes = bytes;
  }

  /** Calls back when a task has set the result. */
  start(onResult: () => void): void {
    this.isStarted = true;
    const answer = this.#run();
    if (typeof answer !== 'function') this.result = answer;
    else
      answer((result) => {
        this.result = result;
        onResult();
      });
  }
}
