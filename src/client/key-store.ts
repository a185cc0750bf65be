/** The typed client as the `KeyStore` of loads, exports and undos. */
import type { JsonBytes } from '../api/collections/commands.ts';
import type { KeyStore, KeyWrite, StoredKey } from '../api/transfer/key-store.ts';
import { bufferOf } from '../base/buffer-of.ts';
import { bytesOf, textOf } from '../base/byte-strings.ts';
import { nodeClock } from '../base/node-clock.ts';
import { utf8OrNull } from '../base/utf8.ts';
import { createSha256, redisOf } from './collections.ts';
import type { BatchOperation, Client, Entry, ReadOptions, StoredValue } from './index.ts';
import { KvClient } from './kv-client.ts';
import { versionAt } from './past.ts';

/** `rangeOptions` apply to the ranges of the current state. */
export function keyStoreOf(
  client: Client,
  signal: AbortSignal,
  rangeOptions: Pick<ReadOptions, 'consistency'> = {},
): KeyStore {
  const writer = KvClient.bringingBack(client);
  return {
    clock: nodeClock,
    createHash: createSha256,
    async get(key, at) {
      const entry = await client.get(bytesOf(key), { signal, ...(at !== undefined && { at }) });
      return entry && entryAsStored(entry, nodeClock.monotonicMs());
    },
    async versionsOf(keys) {
      return (await client.getMany(keys.map(bytesOf), { signal })).map((entry) => entry?.version ?? null);
    },
    async getBatch(keys) {
      const entries = await client.getMany(keys.map(bytesOf), { signal });
      return entries.map((entry) => entry && entryAsStored(entry, nodeClock.monotonicMs()));
    },
    range({ start, end }, at, limit) {
      const bounds = {
        ...(limit !== undefined && { limit }),
        ...(start !== '' && { start: bytesOf(start) }),
        ...(end !== null && { end: bytesOf(end) }),
      };
      const range = client.range({ ...bounds, ...(at === undefined ? rangeOptions : { at }), signal });
      return {
        isSnapshot: true,
        get isPartial() {
          return range.isPartial;
        },
        async *[Symbol.asyncIterator]() {
          // All TTLs of a range are as of its first page.
          let openedMs: number | undefined;
          for await (const entry of range) yield entryAsStored(entry, (openedMs ??= nodeClock.monotonicMs()));
        },
      };
    },
    async count(prefix, limit) {
      let count = 0;
      for await (const _ of client.keys({ prefix: bytesOf(prefix), limit, signal })) count++;
      return count;
    },
    version: (prefix) => versionAt(client, bytesOf(prefix), undefined, signal),
    async write(write) {
      // The client sends plain calls of one turn together, but each atomic batch by itself.
      const operation = operationOf(write);
      if (operation.op === 'put') {
        const { op: _, key, value, ...options } = operation;
        return (await writer.put(key, value, { ...options, signal })).version;
      }
      if (operation.op === 'append')
        return (await writer.append(operation.key, operation.value, { signal })).version;
      const { op: _, key, ...options } = operation;
      await writer.delete(key, { ...options, signal });
      return 0;
    },
    batch: async (writes) =>
      (await writer.batch(writes.map(operationOf), { signal })).versions.map((version) => version ?? 0),
    redisReader: (at) => redisOf(client, signal, at === undefined ? {} : { at }).send,
    // A fence holds while its key has this version, whether or not the key is a lock.
    redisWriter: (unchanged) =>
      redisOf(
        client,
        signal,
        unchanged && { fence: { lock: bytesOf(unchanged.key), token: unchanged.version } },
      ).write,
    async quotas() {
      const quotas = await client.quotas.list({ signal });
      return quotas.map((quota) => ({ ...quota, prefix: textOf(Buffer.from(quota.prefix)) }));
    },
  };
}

export const jsonOf = (bytes: Uint8Array): JsonBytes =>
  utf8OrNull(bytes) ?? { base64: bufferOf(bytes).toString('base64') };

/** The value is converted on demand, because an undo only compares the versions of most keys. */
export const asStored = <Facts extends object>(
  stored: StoredValue,
  facts: Facts,
): Facts & Pick<StoredKey, 'value' | 'flags' | 'collection'> => ({
  ...facts,
  flags: stored.flags,
  collection: stored.collection,
  get value() {
    return jsonOf(stored.value);
  },
});

const entryAsStored = (entry: Entry, readAtMs: number): StoredKey =>
  asStored(entry, {
    key: textOf(entry.keyBytes),
    version: entry.version,
    ttlMs: entry.pastTtl ?? entry.ttl,
    readAtMs,
  });

function operationOf(write: KeyWrite): Extract<BatchOperation, { readonly op: KeyWrite['op'] }> {
  const key = bytesOf(write.key);
  if (write.op === 'delete') return { ...write, key };
  const value = typeof write.value === 'string' ? write.value : Buffer.from(write.value.base64, 'base64');
  if (write.op === 'append') return { op: 'append', key, value };
  const { ifVersion, ...put } = write;
  if (ifVersion === undefined) return { ...put, key, value };
  return ifVersion === null ? { ...put, key, value, ifAbsent: true } : { ...put, key, value, ifVersion };
}
