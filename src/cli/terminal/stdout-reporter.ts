import { silentReporter, type Reporter } from '../../common/reporter.ts';

/** For an operation whose steps are the output of its command. */
export const stdoutReporter: Reporter = {
  ...silentReporter,
  info: (message) => console.log(message),
  notice: (message) => console.error(message),
  warn: (message) => console.error(`kvraft: warning: ${message}`),
};
