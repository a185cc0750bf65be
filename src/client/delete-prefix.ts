import { KvraftError } from '../common/errors.ts';
import { prefixEnd } from '../api/rpc/rpc-requests.ts';
import type { Client, DeletePrefixResult, DeleteResult } from './client.ts';
import { bytesOf, bytesText } from './input.ts';
import type { Bytes, WriteOptions } from './options.ts';

/** The number of keys listed and deleted in each step. */
const KEYS_MAX = 500;

/**
 * Deletes the keys with a prefix one by one, because deleting many large values in one command would stall
 * the servers. Each step lists keys with a new range, because a server drops a range's snapshot when too much
 * is deleted while it is open.
 */
export async function deletePrefix(
  client: Pick<Client, 'keys' | 'delete'>,
  prefix: Bytes,
  options: WriteOptions = {},
): Promise<DeletePrefixResult> {
  const { signal, timeout } = options;
  const call = { ...(signal === undefined ? {} : { signal }), ...(timeout === undefined ? {} : { timeout }) };
  const first = bytesText(prefix, 'a prefix');
  const last = prefixEnd(first);
  const end = last === null ? {} : { end: bytesOf(last) };
  let start = bytesOf(first);
  let deleted = 0;
  let keys: Uint8Array[];
  try {
    do {
      keys = [];
      const listed = client.keys({ ...call, start, ...end, limit: KEYS_MAX });
      for await (const { keyBytes } of listed) keys.push(keyBytes);
      if (listed.isPartial) throw partial();
      // Wait for all deletes before reporting a failure, so that none can remove a key that the caller writes
      // afterwards.
      const outcomes = await Promise.allSettled(keys.map((key) => client.delete(key, options)));
      deleted += outcomes.filter(isDeleted).length;
      for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
      start = Buffer.concat([keys.at(-1) ?? start, Buffer.of(0)]);
    } while (keys.length === KEYS_MAX);
  } catch (error) {
    if (deleted === 0 || !(error instanceof KvraftError)) throw error;
    const { code, retryable } = error;
    const message = `failed after deleting ${deleted} keys: ${error.message}`;
    throw new KvraftError(code, message, { outcome: 'unknown', retryable, cause: error });
  }
  return { deleted };
}

const partial = (): KvraftError =>
  new KvraftError(
    'PERMISSION_DENIED',
    'this prefix may include keys that the user has no permission to read',
  );

const isDeleted = (outcome: PromiseSettledResult<DeleteResult>): boolean =>
  outcome.status === 'fulfilled' && outcome.value.deleted;
