/** Reads keys through the etcd protocol, and splits work into parts of bounded size. */
import { bytesOf, textOf } from '../../base/byte-strings.ts';
import { limits } from '../../common/limits.ts';
import { prefixEnd } from '../../api/transaction.ts';
import type { ValueOf } from '../../server/protocols/etcd/wire/message.ts';
import type { KeyValue } from '../../server/protocols/etcd/wire/messages/header.ts';
import type { RangeResponse } from '../../server/protocols/etcd/wire/messages/kv.ts';
import type { EtcdClient } from './etcd-client.ts';

export type Kv = ValueOf<typeof KeyValue>;
type Sized = Pick<Kv, 'key' | 'value'>;

export interface EtcdRange {
  readonly key: Uint8Array;
  readonly range_end: Uint8Array;
}

/** etcd limits a page only by its number of keys, so that number adapts to the size of the previous page. */
const PAGE = { keysFirst: 32, keysMax: 500, bytes: 8 * 1024 * 1024 };
/** The most that a conditional write adds to a transaction, besides its value and two copies of its key. */
const WRITE_BYTES = 64;

/** `prefix` is a latin1 string. Empty for all keys. */
export const rangeOfPrefix = (prefix: string): EtcdRange => ({
  key: bytesOf(prefix === '' ? '\0' : prefix),
  range_end: bytesOf(prefixEnd(prefix) ?? '\0'),
});

/** The lowest key above this one. */
export const after = (key: Uint8Array): Uint8Array => Buffer.concat([key, Buffer.of(0)]);

/** Compares two keys or values. Undefined stands for an absent key. */
export const isSame = (a: Uint8Array | undefined, b: Uint8Array | undefined): boolean =>
  a === undefined || b === undefined ? a === b : Buffer.compare(a, b) === 0;

export async function readKey(client: EtcdClient, key: Uint8Array): Promise<Kv | undefined> {
  return (await client.ask('etcdserverpb.KV', 'Range', { key })).kvs[0];
}

/** Yields at least one page. With `isOneRevision`, all pages are read at the revision of the first. */
export async function* pagesOf(
  client: EtcdClient,
  range: EtcdRange & { readonly keys_only?: boolean },
  { isOneRevision = false } = {},
): AsyncGenerator<ValueOf<typeof RangeResponse>, undefined> {
  let { key } = range;
  let limit = PAGE.keysFirst;
  let revision = 0;
  for (;;) {
    const page = await client.ask('etcdserverpb.KV', 'Range', { ...range, key, limit, revision });
    yield page;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return undefined;
    if (isOneRevision) revision ||= page.header?.revision ?? 0;
    const bytes = page.kvs.reduce((sum, kv) => sum + writeBytes(kv), 0);
    limit = Math.min(Math.ceil((page.kvs.length * PAGE.bytes) / bytes), PAGE.keysMax);
    key = after(last.key);
  }
}

const writeBytes = ({ key, value }: Sized): number => 2 * key.length + value.length + WRITE_BYTES;

export const fitsTransaction = (write: Sized): boolean => writeBytes(write) <= limits.etcdRequestBytesMax;

/** Splits writes into batches that each fit in one transaction. A write that fits in none is a batch of its own. */
export function* batchesOf<T extends Sized>(writes: Iterable<T>): Generator<T[], undefined> {
  const batch = new Map<string, T>();
  let bytes = 0;
  for (const write of writes) {
    const key = textOf(write.key);
    bytes += writeBytes(write);
    const isFull = batch.size === limits.transactionOpsMax || bytes > limits.etcdRequestBytesMax;
    if (batch.size > 0 && (isFull || batch.has(key))) {
      yield [...batch.values()];
      batch.clear();
      bytes = writeBytes(write);
    }
    batch.set(key, write);
  }
  if (batch.size > 0) yield [...batch.values()];
  return undefined;
}

/** Runs an action for each item, with a bounded number of requests in flight. */
export async function forEach<T>(items: readonly T[], action: (item: T) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < items.length; at += limits.transactionOpsMax)
    await Promise.all(items.slice(at, at + limits.transactionOpsMax).map(action));
}
