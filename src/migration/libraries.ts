/** Reads and writes the function libraries of a Redis or of kvraft. They belong to no database. */
import { ReplyError, type Commands, type RedisReply, type Send } from '../api/collections/commands.ts';
import { pairsOf } from '../api/collections/read.ts';
import { lostLibrary, type LibraryItem, type Loss } from '../api/redis/rdb/items.ts';
import { KvraftError } from '../common/errors.ts';

interface Server {
  readonly send: Send;
  readonly write: Send;
}

const TAKEN = /\bFunction (\w+) already exists/;

const fieldsOf = (reply: RedisReply): Map<RedisReply, RedisReply> => new Map(pairsOf(reply as RedisReply[]));

/** Whether a request has failed because of what it asks, and not because of a fault. */
const isRefusal = (error: unknown): error is KvraftError =>
  error instanceof ReplyError ||
  (error instanceof KvraftError &&
    ['INVALID_ARGUMENT', 'TOO_LARGE', 'PERMISSION_DENIED'].includes(error.code));

/** Returns the last reply, or the refusal. */
async function attempt(send: Send, commands: Commands): Promise<RedisReply | KvraftError> {
  try {
    return (await send(0, commands)).at(-1) ?? null;
  } catch (error) {
    if (isRefusal(error)) return error;
    throw error;
  }
}

/** Returns null if the server has no functions, or does not allow listing them. */
export async function listLibraries(send: Send): Promise<LibraryItem[] | null> {
  const reply = await attempt(send, [['FUNCTION', 'LIST', 'WITHCODE']]);
  if (!Array.isArray(reply)) return null;
  return (reply as RedisReply[]).map((library) => {
    const fields = fieldsOf(library);
    return {
      kind: 'library',
      name: fields.get('library_name') as string,
      code: fields.get('library_code') as string,
    };
  });
}

/** The names of the libraries that have one of these functions. The names of functions ignore case, and are given in lower case. */
async function librariesWith(send: Send, functions: ReadonlySet<string>): Promise<string[]> {
  const reply = await attempt(send, [['FUNCTION', 'LIST']]);
  return (Array.isArray(reply) ? reply.map(fieldsOf) : [])
    .filter((library) =>
      (library.get('functions') as RedisReply[]).some((each) =>
        functions.has((fieldsOf(each).get('name') as string).toLowerCase()),
      ),
    )
    .map((library) => library.get('library_name') as string);
}

/**
 * Loads a library in place of those that have its name or one of its functions. Only running the code shows which functions it has, so
 * this takes them from the server's refusals.
 */
async function replaceLibrary({ send, write }: Server, code: string): Promise<RedisReply | KvraftError> {
  const taken = new Set<string>();
  for (let rivals: string[] = []; ; rivals = await librariesWith(send, taken)) {
    const deletions = rivals.map((name) => ['FUNCTION', 'DELETE', name]);
    const reply = await attempt(write, [...deletions, ['FUNCTION', 'LOAD', 'REPLACE', code]]);
    const name = reply instanceof Error ? TAKEN.exec(reply.message)?.[1]?.toLowerCase() : undefined;
    if (name === undefined || taken.has(name)) return reply;
    taken.add(name);
  }
}

/** Loads the libraries that `existing` lacks, and returns the refused ones. */
export async function loadLibraries(
  server: Server,
  libraries: readonly LibraryItem[],
  { existing = [], replaces = true }: { existing?: readonly LibraryItem[] | null; replaces?: boolean } = {},
): Promise<Loss[]> {
  const losses: Loss[] = [];
  for (const { name, code } of libraries) {
    if (existing?.some((library) => library.code === code) === true) continue;
    const reply = await (replaces
      ? replaceLibrary(server, code)
      : attempt(server.write, [['FUNCTION', 'LOAD', code]]));
    if (reply instanceof Error) losses.push(lostLibrary(name, reply.message));
  }
  return losses;
}
