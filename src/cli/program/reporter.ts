import { noProgress, type Reporter } from '../../common/reporter.ts';
import { printNotice } from './errors.ts';
import { createProgress } from '../terminal/progress.ts';

interface OutputOptions {
  readonly quiet?: boolean | undefined;
  readonly json?: boolean | undefined;
}

/** Prints to standard error. Warnings and plain-text notices start with `prefix`. */
export const createReporter = ({ quiet, json }: OutputOptions, prefix = 'kvraft: '): Reporter => ({
  info(message) {
    if (!quiet) console.error(message);
  },
  notice: (message) => (json ? printNotice(message, { json }) : console.error(prefix + message)),
  warn: (message) => console.error(`${prefix}warning: ${message}`),
  progress: (what, unit) => (quiet || json ? noProgress : createProgress(what, unit)),
});
