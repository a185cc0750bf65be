import fs from 'node:fs';
import { constants } from 'node:os';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { freeBytes } from '../../common/free-space.ts';
import { diskError } from './backend.ts';
import type { WriterFailure } from './lmdb-messages.ts';

/** A disk with less free space than this counts as full. */
const FULL_BYTES_MAX = 64 * 1024;

/**
 * Recognizes a full disk. LMDB reports it in terms of the failed page, and as an I/O error if the page was
 * partly written.
 */
export function failureOf(error: unknown, directory: string): WriterFailure {
  const code = codeOf(error);
  const { EIO, ENOSPC } = constants.errno;
  const noSpace = code === 'ENOSPC' || code === ENOSPC || (code === EIO && isFull(directory));
  return noSpace ? { message: 'the disk is full', code: 'ENOSPC' } : { message: messageOf(error), code };
}

/** Converts a writer failure to an error. `what` describes the operation that failed. */
export const errorOf = ({ message, code }: WriterFailure, what: string): KvraftError =>
  diskError(Object.assign(new Error(message), { code }), what);

const isFull = (directory: string): boolean => fs.existsSync(directory) && freeIn(directory) < FULL_BYTES_MAX;

export const freeIn = (directory: string): number => freeBytes(fs.statfsSync(directory));

/** LMDB prints write failures without a newline. Add one, so that the next log message starts on its own line. */
export function endPrintedLine(error: unknown, directory: string): void {
  const code = codeOf(error);
  // LMDB prints nothing for its own (negative) error codes or for a short write.
  if (typeof code !== 'number' || code <= 0 || (code === constants.errno.EIO && isFull(directory))) return;
  try {
    fs.writeSync(2, '\n');
  } catch {
    // Ignore the error: stderr has no reader.
  }
}

/** Throws the real cause of a failed commit, which the library provides in the `commitError` promise. */
export async function throwCause(error: unknown): Promise<never> {
  if (error instanceof Error && 'commitError' in error) await error.commitError;
  throw error;
}

function codeOf(error: unknown): string | number | null {
  const source = error instanceof KvraftError ? error.cause : error;
  const code: unknown = source instanceof Error && 'code' in source ? source.code : null;
  return typeof code === 'string' || typeof code === 'number' ? code : null;
}
