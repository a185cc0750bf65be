/** `--dry-run` and `--json`, for all commands that change a cluster, a machine or their files. */
import type { Command } from 'commander';
import type { Change } from '../../operations/change.ts';
import { stdoutReporter } from '../terminal/stdout-reporter.ts';
import { printNotice } from './errors.ts';
import { jsonOption } from './options.ts';

export interface ChangeOptions {
  readonly dryRun?: true;
  readonly json?: true;
}

export const addChangeOptions = (command: Command): Command =>
  command
    .option('--dry-run', 'run the checks and show what would change, but change nothing')
    .addOption(jsonOption());

/**
 * With `--json`, prints one object at the end, with the lines that the action has reported and the fields that it returns. After
 * a failure it prints the lines too, because they say how to continue.
 */
export async function runChange(
  { dryRun, json }: ChangeOptions,
  action: (change: Change) => Promise<object | void> | object | void,
): Promise<void> {
  const isDryRun = dryRun === true;
  if (!json) return void (await action({ isDryRun, reporter: stdoutReporter }));
  const messages: string[] = [];
  const reporter = {
    ...stdoutReporter,
    info: (message: string) => void messages.push(message.trim()),
    notice: (message: string) => printNotice(message, { json }),
    warn: (message: string) => printNotice(`warning: ${message}`, { json }),
  };
  const print = (fields: object | void): void =>
    console.log(JSON.stringify({ ...fields, isDryRun, messages }));
  try {
    print(await action({ isDryRun, reporter }));
  } catch (error) {
    if (messages.length > 0) print();
    throw error;
  }
}
