/** A command that changes a machine first lists its steps, so that a dry run shows exactly what it would do. */
import { existsSync } from 'node:fs';
import { isSystemError, messageOf } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { lockDirectory } from '../../storage/wal/directory-lock.ts';
import { refused } from '../refused.ts';
import { failure, run } from './system.ts';

export interface Step {
  /** An imperative phrase. */
  readonly what: string;
  readonly run: () => void | Promise<void>;
}

export interface StepOptions {
  readonly dryRun?: true;
}

export const systemctl = (what: string, ...args: string[]): Step => ({
  what,
  run: () => run('systemctl', ...args),
});

export async function runSteps(
  steps: readonly Step[],
  { dryRun }: StepOptions,
  reporter: Reporter,
): Promise<void> {
  for (const step of steps) {
    reporter.info(dryRun ? `would ${step.what}` : step.what);
    try {
      if (!dryRun) await step.run();
    } catch (error) {
      if (!isSystemError(error)) throw error;
      throw failure(`cannot ${step.what} (${messageOf(error)}): correct the cause, and repeat this command`);
    }
  }
}

/** Checks for root and systemd, and until this process exits, excludes a second command on the unit, such as one that has outlived its ssh connection. */
export async function claimUnit(unit: string, { dryRun }: StepOptions): Promise<void> {
  if (process.getuid?.() !== 0 && !dryRun) throw refused('this command needs root: run it with sudo');
  if (!existsSync('/run/systemd/system'))
    throw refused('this machine does not run systemd; for containers, see docs/production.md#docker');
  if (!dryRun) await lockDirectory(`/run/kvraft-install/${unit}`);
}
