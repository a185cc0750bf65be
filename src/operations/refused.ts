import { KvraftError } from '../common/errors.ts';

/** The error of an operation that stops before its first change. */
export const refused = (reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `nothing was changed: ${reason}`);
