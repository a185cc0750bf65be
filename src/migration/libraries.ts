/** Reads and writes the function libraries of a Redis or of kvraft. They belong to no database. */
import { ReplyError, type RedisReply, type Send } from '../api/collections/commands.ts';
import { pairsOf } from '../api/collections/read.ts';
import { lostLibrary, type LibraryItem, type Loss } from '../api/redis/rdb/items.ts';
import { KvraftError } from '../common/errors.ts';

/** Whether a request has failed because of what it asks, and not because of a fault. */
const isRefusal = (error: unknown): error is KvraftError =>
  error instanceof ReplyError ||
  (error instanceof KvraftError &&
    ['INVALID_ARGUMENT', 'UNSUPPORTED_VERSION', 'TOO_LARGE', 'PERMISSION_DENIED'].includes(error.code));

async function attempt(send: Send, ...args: readonly string[]): Promise<RedisReply | KvraftError> {
  try {
    return (await send(0, [['FUNCTION', ...args]]))[0] ?? null;
  } catch (error) {
    if (isRefusal(error)) return error;
    throw error;
  }
}

/** Returns null if the server has no functions, or does not allow listing them. */
export async function listLibraries(send: Send): Promise<LibraryItem[] | null> {
  const reply = await attempt(send, 'LIST', 'WITHCODE');
  if (!Array.isArray(reply)) return null;
  return (reply as RedisReply[][]).map((library) => {
    const fields = new Map(pairsOf(library));
    return {
      kind: 'library',
      name: fields.get('library_name') as string,
      code: fields.get('library_code') as string,
    };
  });
}

/** Loads the libraries that `existing` lacks, and returns the refused ones. */
export async function loadLibraries(
  write: Send,
  libraries: readonly LibraryItem[],
  { existing = [], replaces = true }: { existing?: readonly LibraryItem[] | null; replaces?: boolean } = {},
): Promise<Loss[]> {
  const losses: Loss[] = [];
  for (const { name, code } of libraries) {
    if (existing?.some((library) => library.code === code) === true) continue;
    const reply = await attempt(write, 'LOAD', ...(replaces ? ['REPLACE'] : []), code);
    if (reply instanceof Error) losses.push(lostLibrary(name, reply.message));
  }
  return losses;
}
