import type { Client } from '../client/index.ts';
import type { Bytes } from '../client/options.ts';

type Put = { readonly op: 'put'; readonly key: string; readonly value: Bytes; readonly ttl?: number };
type Delete = { readonly op: 'delete'; readonly key: string };

/**
 * Builds a put with a TTL in milliseconds. An undefined or zero TTL means no expiry, and a negative TTL
 * deletes the key.
 */
export function putFor(key: string, value: Bytes, ttlMs: number | undefined): Put | Delete {
  const ttl = ttlMs ?? 0;
  if (ttl < 0) return { op: 'delete', key };
  return { op: 'put', key, value, ...(ttl === 0 ? {} : { ttl }) };
}

/**
 * Applies one operation as a plain call, because concurrent plain calls share a request, whereas each batch
 * needs its own.
 */
export async function writeOne(client: Client, operation: Put | Delete): Promise<void> {
  if (operation.op === 'delete') await client.delete(operation.key);
  else {
    const { key, value, ttl } = operation;
    await client.put(key, value, ttl === undefined ? {} : { ttl });
  }
}
