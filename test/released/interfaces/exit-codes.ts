import type * as Errors from '#dist/common/errors.js';
import type * as ExitCodes from '#dist/common/exit-codes.js';
import { moduleOf } from '../../support/built-module.ts';
import type { Interface } from './interface.ts';

/** The generic failure code. It is not recorded, because a later version may use a more specific one. */
const FAILED = 1;

/** The exit code for each error code. */
export const exitCodes: Interface<Errors.ErrorCode> = {
  name: 'exit-codes',
  users: 'scripts and services that check exit codes',
  requests: async ({ build }) => (await moduleOf<typeof Errors>(build, 'common/errors.js')).errorCodes,
  async open({ build }) {
    const { KvraftError } = await moduleOf<typeof Errors>(build, 'common/errors.js');
    const { exitCodeOf } = await moduleOf<typeof ExitCodes>(build, 'common/exit-codes.js');
    return {
      answer(code) {
        const byOutcome = (['not-applied', 'unknown'] as const).map(
          (outcome) => [outcome, exitCodeOf(new KvraftError(code, '', { outcome }))] as const,
        );
        return Object.fromEntries(byOutcome.filter(([, exitCode]) => exitCode !== FAILED));
      },
    };
  },
};
