import { KvraftError } from '../../common/errors.ts';

/** The refusal while `isFrozen`. It is apart from the machine, which the lab's browser bundle cannot include. */
export const migrating = (): KvraftError =>
  new KvraftError('RESTORING', 'this server is migrating the data of an earlier version', {
    retryable: true,
  });
