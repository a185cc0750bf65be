/**
 * Listeners and background tasks have no caller to return an error to, so they report their outcomes here. A failure is
 * logged, and one that lasts or repeats is also part of the status, where it becomes the problem `task-failing`. So is a setting that has
 * no effect, as the problem `setting-ignored`.
 */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import { ReasonLog } from '../base/reason-log.ts';
import { TASKS, type Policy, type Task } from './background-tasks.ts';

/** Distinguishes the instances of a task. Its values must come from a bounded set, and never from a client. */
interface Instance {
  /** The id of a server, or the node id of a monitor. */
  readonly peer?: number;
  readonly step?: string;
}

/** The fields of the log line. */
interface Details extends Instance {
  /** Becomes part of the cause, unless there is a `stack`: an unexpected exception can quote a request. */
  readonly error?: string;
  readonly [field: string]: unknown;
}

export interface Failure {
  /** A `Task`, possibly of a later version. */
  readonly task: string;
  readonly peer?: number;
  /** Describes the last failure. Empty for a user who is not an administrator. */
  readonly cause: string;
  readonly count: number;
}

interface Series {
  readonly failure: Failure;
  readonly policy: Policy;
  readonly firstMs: number;
  readonly lastMs: number;
}

const CAUSE_CHARS_MAX = 500;
/** Clients can choose the names of some settings. */
const IGNORED_MAX = 64;

const keyOf = (task: Task, { peer, step }: Instance): string => `${task} ${peer} ${step}`;

/** The logger of a server or a monitor, so every component that can log can also report a failure. */
export class FailureLog implements Logger {
  readonly #output: Logger;
  readonly #clock: Clock;
  readonly #reasons: ReasonLog;
  readonly #series = new Map<string, Series>();
  readonly #ignored = new Map<string, string>();

  /** Returns the logger itself if it is a `FailureLog`, so that all components of a server share one. */
  static of(logger: Logger, clock: Clock): FailureLog {
    return logger instanceof FailureLog ? logger : new FailureLog(logger, clock);
  }

  private constructor(output: Logger, clock: Clock) {
    this.#output = output;
    this.#clock = clock;
    this.#reasons = new ReasonLog(clock);
  }

  /** The failures that last or repeat, oldest first. */
  get current(): Failure[] {
    this.#endQuiet();
    return [...this.#series.values()].flatMap(({ failure, policy, firstMs, lastMs }) =>
      failure.count >= policy.countMin && lastMs - firstMs >= policy.spanMsMin ? failure : [],
    );
  }

  /** Administrators see the message in the status, so it must contain no secret. */
  failed(task: Task, message: string, details: Details = {}): void {
    this.#endQuiet();
    const { peer, error } = details;
    const [policy] = TASKS[task];
    const key = keyOf(task, details);
    const text = error === undefined || 'stack' in details ? message : `${message}: ${error}`;
    const cause = text.slice(0, CAUSE_CHARS_MAX);
    const before = this.#series.get(key);
    const count = (before?.failure.count ?? 0) + 1;
    const failure = { task, ...(peer !== undefined && { peer }), cause, count };
    const lastMs = this.#clock.monotonicMs();
    this.#series.set(key, { failure, policy, firstMs: before?.firstMs ?? lastMs, lastMs });
    const isNew = policy.logsAll ?? this.#reasons.shouldLog(key, cause);
    this.#output[isNew ? policy.level : 'debug']({ task, ...details }, message);
  }

  succeeded(task: Task, instance: Instance = {}): void {
    if (this.#series.size > 0) this.#end(keyOf(task, instance));
  }

  /** Forgets the failures of all instances of a task that has been abandoned, or else of all tasks. */
  forget(task?: Task): void {
    for (const [key, { failure }] of this.#series)
      if (task === undefined || failure.task === task) this.#end(key);
  }

  /** One message for each setting that the server has accepted, but does not apply as it was given. */
  get ignored(): string[] {
    return [...this.#ignored.values()];
  }

  /** Logs the message unless it is a repetition. Administrators see it in the status until the setting is `applied`. */
  ignoring(setting: string, message: string): void {
    const before = this.#ignored.get(setting);
    if (before === message || (before === undefined && this.#ignored.size >= IGNORED_MAX)) return;
    this.#ignored.set(setting, message);
    this.#output.warn({}, message);
  }

  applied(setting: string): void {
    this.#ignored.delete(setting);
  }

  debug(fields: object, message: string): void {
    this.#output.debug(fields, message);
  }

  info(fields: object, message: string): void {
    this.#output.info(fields, message);
  }

  warn(fields: object, message: string): void {
    this.#output.warn(fields, message);
  }

  error(fields: object, message: string): void {
    this.#output.error(fields, message);
  }

  #endQuiet(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [key, { policy, lastMs }] of this.#series)
      if (nowMs - lastMs >= policy.quietMs) this.#end(key);
  }

  #end(key: string): void {
    if (this.#series.delete(key)) this.#reasons.settle(key);
  }
}
