/**
 * Listeners and background tasks have no caller to return an error to, so they report their outcomes here. A failure is
 * logged, and one that lasts or repeats is also part of the status, where `server/problems/tasks.ts` makes it a problem.
 */
import type { Clock } from '../base/clock.ts';
import type { Logger } from '../base/logger.ts';
import { ReasonLog } from '../base/reason-log.ts';

/** When a series of failures counts. A success always ends the series. */
interface Policy {
  readonly level: keyof Logger;
  readonly countMin: number;
  /** The time between the first failure and the last. */
  readonly spanMsMin: number;
  /** The series also ends after this time without a failure. It must exceed the task's retry interval. */
  readonly quietMs: number;
  /** Whether to log every failure. Otherwise, repetitions are logged at the debug level. */
  readonly logsAll?: true;
}

const MINUTE_MS = 60_000;

/** For a task that retries until it succeeds. */
const LASTING: Policy = { level: 'warn', countMin: 1, spanMsMin: 0, quietMs: Infinity };
/** For a task that also fails briefly during ordinary events, such as a restart or a port scan. */
const REPEATING: Policy = { level: 'warn', countMin: 3, spanMsMin: 10_000, quietMs: 15_000 };
/** For a rare failure that nothing retries. */
const INCIDENT: Policy = {
  level: 'error',
  countMin: 1,
  spanMsMin: 0,
  quietMs: 10 * MINUTE_MS,
  logsAll: true,
};
const TRANSFER: Policy = { ...INCIDENT, level: 'warn', countMin: 3 };

const TASKS = {
  'open-files': { ...LASTING, level: 'error' },
  accept: REPEATING,
  'tls-files': LASTING,
  'secret-file': LASTING,
  'tls-handshake': REPEATING,
  'peer-handshake': REPEATING,
  // The link logs the reason.
  'peer-connection': { ...REPEATING, level: 'debug' },
  'peer-frames': { ...REPEATING, quietMs: MINUTE_MS },
  'view-service': { ...REPEATING, level: 'error' },
  'snapshot-receive': TRANSFER,
  'snapshot-send': TRANSFER,
  'log-read': REPEATING,
  scrub: LASTING,
  'verdict-file': { ...LASTING, level: 'error' },
  'address-file': LASTING,
  'record-file': LASTING,
  repair: LASTING,
  'repair-record': { ...INCIDENT, level: 'warn' },
  'audit-log': { ...LASTING, level: 'error' },
  'audit-close': INCIDENT,
  'log-output': { ...LASTING, level: 'debug' },
  'client-thread': { ...LASTING, level: 'error' },
  'thread-port': LASTING,
  'thread-exit': INCIDENT,
  'password-thread': { ...LASTING, level: 'error', quietMs: MINUTE_MS },
  'prefetch-thread': { ...REPEATING, quietMs: MINUTE_MS },
  users: { ...LASTING, level: 'error' },
  'admin-token': INCIDENT,
  pod: { ...REPEATING, spanMsMin: 30_000, quietMs: MINUTE_MS },
  exception: INCIDENT,
} satisfies Record<string, Policy>;

export type Task = keyof typeof TASKS;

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

const keyOf = (task: Task, { peer, step }: Instance): string => `${task} ${peer} ${step}`;

/** The logger of a server or a monitor, so every component that can log can also report a failure. */
export class FailureLog implements Logger {
  readonly #output: Logger;
  readonly #clock: Clock;
  readonly #reasons: ReasonLog;
  readonly #series = new Map<string, Series>();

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
    const policy: Policy = TASKS[task];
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
