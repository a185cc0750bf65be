import { KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { BatchOperation, Bytes, Client, Entry } from '../index.ts';
import { rpcLimits } from '../../api/rpc/rpc-limits.ts';

/** The maximum size of the keys and values in one batch, slightly below the client's limit. */
const BATCH_BYTES_MAX = limits.valueBytesCeiling;

/** Reads any number of keys, in order. If they do not fit in one request, later keys come from a later snapshot. */
export async function readMany(client: Client, keys: readonly Bytes[]): Promise<(Entry | null)[]> {
  if (keys.length <= rpcLimits.keysMax) {
    try {
      return await client.getMany(keys);
    } catch (error) {
      const isTooMuch = error instanceof KvraftError && error.code === 'TOO_LARGE' && keys.length > 1;
      if (!isTooMuch) throw error;
    }
  }
  const middle = Math.ceil(keys.length / 2);
  const first = await readMany(client, keys.slice(0, middle));
  return [...first, ...(await readMany(client, keys.slice(middle)))];
}

/**
 * Applies any number of operations in order, and returns their versions like `Client.batch`. Up to 4,096
 * operations and 16 MiB are atomic. Beyond that, the batches before a failed one stay applied: the error says
 * how many operations they contained, and its outcome is `unknown`.
 */
export async function writeMany(
  client: Client,
  operations: readonly BatchOperation[],
): Promise<(number | null)[]> {
  const versions: (number | null)[] = [];
  for (const batch of batchesOf(operations)) {
    try {
      versions.push(...(await client.batch(batch)).versions);
    } catch (error) {
      if (versions.length === 0 || !(error instanceof KvraftError)) throw error;
      const { code, message, retryable } = error;
      const done = `failed after the first ${versions.length} of ${operations.length} operations: ${message}`;
      throw new KvraftError(code, done, { outcome: 'unknown', retryable, cause: error });
    }
  }
  return versions;
}

function* batchesOf(operations: readonly BatchOperation[]): Generator<BatchOperation[], void> {
  let batch: BatchOperation[] = [];
  let bytes = 0;
  for (const operation of operations) {
    const size =
      Buffer.byteLength(operation.key) + ('value' in operation ? Buffer.byteLength(operation.value) : 0);
    if (batch.length === rpcLimits.opsMax || (batch.length > 0 && bytes + size > BATCH_BYTES_MAX)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(operation);
    bytes += size;
  }
  if (batch.length > 0) yield batch;
}
