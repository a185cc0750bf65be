/**
 * Keeps a bug in a protocol handler from ending the process. Each client connection has a `Guard`. Code that calls a handler from the
 * event loop, or from a loop that serves many connections, calls it through that guard: the listeners for socket events, the service for
 * completed requests. Nothing else is guarded, so an exception in the log, the store or the state machine still ends the process.
 */
import type { Clock } from '../base/clock.ts';
import { isDamage } from './damage.ts';
import { messageOf } from './errors.ts';
import { FailureLog } from './failure-log.ts';
import type { Logger } from '../base/logger.ts';

/** Receives an exception that a guard has caught. */
export type OnException = (error: unknown) => void;

/** The exception boundary of one connection. */
export class Guard {
  /** Releases the resources of the connection's requests, some of which never complete after an exception. */
  onFailure = (): void => undefined;
  readonly #report: OnException;
  readonly #close: () => void;

  /** `close` drops the connection, and must not call back before it returns. */
  constructor(report: OnException, close: () => void) {
    this.#report = report;
    this.#close = close;
  }

  /** Calls the handler, even after a failure, because it may have resources to release. Allocates nothing. */
  run(handler: () => void): void;
  run<Argument>(handler: (argument: Argument) => void, argument: Argument): void;
  run(handler: (argument?: unknown) => void, argument?: unknown): void {
    try {
      handler(argument);
    } catch (error) {
      this.fail(error);
    }
  }

  /** Reports the exception and closes the connection. */
  fail(error: unknown): void {
    this.#report(error);
    this.onFailure();
    this.#close();
  }
}

export const rethrow: OnException = (error) => {
  throw error;
};

/**
 * A guard that catches nothing. It is for the server's own requests, and for the simulator, where every exception must
 * fail the run.
 */
export const unguarded: Guard = new Guard(rethrow, () => undefined);

/** A client that can trigger an exception at will must not flood the log. */
const LOG_INTERVAL_MS = 1_000;

/** Counts all exceptions that the guards of a server catch, and logs at most one per second. */
export class ExceptionLog {
  /** Receives the errors about damaged data instead, because they concern the whole server. */
  onDamage: (error: Error) => void = rethrow;
  readonly #clock: Clock;
  readonly #logger: FailureLog;
  #count = 0;
  #loggedMs = -Infinity;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = FailureLog.of(logger, clock);
  }

  get count(): number {
    return this.#count;
  }

  readonly report: OnException = (error) =>
    this.#log(
      error,
      'closed a connection after an unexpected exception in its handler; please report this bug',
    );

  readonly reportRedis: OnException = (error) =>
    this.#log(error, 'aborted a Redis request after an unexpected exception; please report this bug');

  #log(error: unknown, message: string): void {
    if (isDamage(error)) return this.onDamage(error);
    this.#count++;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#loggedMs < LOG_INTERVAL_MS) return;
    this.#loggedMs = nowMs;
    const stack = error instanceof Error ? error.stack : undefined;
    this.#logger.failed('exception', message, { error: messageOf(error), stack, exceptions: this.#count });
  }
}
