import { KvraftError } from './errors.ts';

/** Creates the error for invalid bytes from a socket. The caller must close that connection. */
export const protocolError = (message: string, cause?: unknown): KvraftError =>
  new KvraftError('PROTOCOL', message, { cause });

/** Runs a decoder, and returns a `PROTOCOL` error instead of throwing it. Other errors are rethrown. */
export function decoded<T>(decode: () => T): T | KvraftError {
  try {
    return decode();
  } catch (error) {
    if (error instanceof KvraftError && error.code === 'PROTOCOL') return error;
    throw error;
  }
}
