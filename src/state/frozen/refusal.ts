/** The refusal while `isFrozen`. It is apart from the machine, which the lab's browser bundle cannot include. */
import { KvraftError } from '../../common/errors.ts';

export const MIGRATING = 'this server is migrating the data of an earlier version';

export const migrating = (): KvraftError => new KvraftError('RESTORING', MIGRATING, { retryable: true });
