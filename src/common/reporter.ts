/** A progress indicator. */
export interface Progress {
  update(done: number, total: number): void;
  /** Removes the indicator. */
  end(): void;
}

/** A progress indicator that prints nothing, for `--quiet`. */
export const noProgress: Progress = { update: () => undefined, end: () => undefined };

/** Receives the messages and the progress of a long task, such as a backup or an import. */
export interface Reporter {
  /** Reports a routine step, which the user can hide. */
  info(message: string): void;
  /** Reports something that the user has to see, such as a retry. */
  notice(message: string): void;
  /** Reports a problem that does not stop the task. */
  warn(message: string): void;
  progress(what: string, unit: string): Progress;
}

export const silentReporter: Reporter = {
  info: () => undefined,
  notice: () => undefined,
  warn: () => undefined,
  progress: () => noProgress,
};
