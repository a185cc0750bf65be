import { KvraftError } from '../../../common/errors.ts';
import type { Reporter } from '../../../common/reporter.ts';
import { asksToSwitch } from '../../stop-signal.ts';

/** Interprets the stop signal. Only Ctrl-C after the announcement completes the import. */
export class Switchover {
  /** True once the operator has asked to complete the import. */
  isRequested = false;
  readonly #interrupted = new AbortController();
  /** Aborted by any stop signal. */
  readonly stop: AbortSignal;
  readonly #reporter: Reporter;
  #isReady = false;

  constructor(stop: AbortSignal, reporter: Reporter) {
    this.stop = stop;
    this.#reporter = reporter;
    stop.addEventListener('abort', () => {
      if (this.#isReady && asksToSwitch(stop)) this.isRequested = true;
      else this.#interrupted.abort(stop.reason);
    });
  }

  /** Aborted if the command must end without completing the import. */
  get signal(): AbortSignal {
    return this.#interrupted.signal;
  }

  announce(): void {
    if (!this.#isReady)
      this.#reporter.notice('ready to switch: stop the writers of Redis, then press Ctrl-C');
    this.#isReady = true;
  }

  withdraw(): void {
    if (this.#isReady) this.#reporter.notice('NOT ready to switch');
    this.#isReady = false;
    if (this.stop.aborted) this.#interrupted.abort(this.stop.reason);
  }
}

/** How long Redis must have had no writes for the import to complete. */
export const QUIET_MS = 1_000;

export const stillWritten = (evidence: string): KvraftError =>
  new KvraftError(
    'ABORTED',
    `applications are still writing to Redis (${evidence}), so the import is incomplete. Stop them, or exempt heartbeat keys with --ignore-writes`,
  );
