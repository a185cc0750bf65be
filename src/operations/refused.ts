import { invalid, type KvraftError } from '../common/errors.ts';

/** The error of an operation that stops before its first change. */
export const refused = (reason: string): KvraftError => invalid(`nothing was changed: ${reason}`);
