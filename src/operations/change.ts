import type { Reporter } from '../common/reporter.ts';

/** How an operation that changes something is run. */
export interface Change {
  /** If true, it makes its checks, and reports what it would do instead of doing it. */
  readonly isDryRun: boolean;
  readonly reporter: Reporter;
}

/** Call this before the first change, with imperative phrases. In a dry run, it reports them, and returns true. */
export function stopsBefore({ isDryRun, reporter }: Change, ...steps: readonly string[]): boolean {
  if (isDryRun) for (const step of steps) reporter.info(`would ${step}`);
  return isDryRun;
}
