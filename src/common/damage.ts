import { KvraftError, messageOf } from './errors.ts';

/** Whether the error says that stored data is corrupt or missing. */
export const isDamage = (error: unknown): error is KvraftError =>
  error instanceof KvraftError && (error.code === 'STORE_DAMAGED' || error.code === 'LOG_DAMAGED');

/** A bad sector, a file that has disappeared, and the errors of file systems that have their own checksums. */
const UNREADABLE: ReadonlySet<unknown> = new Set(['EIO', 'ENOENT', 'EBADMSG', 'EUCLEAN']);

/** Returns the damage that a failed read of stored data shows, or null if the failure says nothing about the data. */
export function damageOfRead(error: unknown): KvraftError | null {
  if (isDamage(error)) return error;
  if (!(error instanceof Error && 'code' in error && UNREADABLE.has(error.code))) return null;
  return new KvraftError('STORE_DAMAGED', `stored data cannot be read: ${messageOf(error)}`, {
    cause: error,
  });
}

/**
 * Verifies stored data in short steps, between which the data can change. Each step yields the number of bytes that
 * it has read, and throws if it finds damage. A caller that stops early must call `return`.
 */
export type Scrub = Generator<number, void>;
