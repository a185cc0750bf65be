import { redisKeyOf, type CollectionType } from '../../../api/collections/commands.ts';
import type { SizeLimits } from '../../../api/http/limits.ts';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { rawOf, toBase64 } from '../keys/key-text.ts';
import { databaseCount } from './cluster.ts';
import { callApi, callJson, ApiError, versionOf } from './request.ts';
import { freshOrStale, STALE } from './stale-reads.ts';

/** A key and its value, which may be truncated. Keys are percent-encoded throughout the console. */
export interface Entry {
  readonly key: string;
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** The size of the complete value in bytes. */
  readonly size: number;
  readonly version: number;
  /** If not null, the value only describes a Redis collection of this type. */
  readonly collection: CollectionType | null;
  /** The expiry time by the local clock, or null if the key does not expire. */
  readonly expiresAt: number | null;
  /** True if the value was read from the server's local state because there is no leader. */
  readonly isStale: boolean;
}

/** Performs a GET request that falls back to a stale read. */
export const read = (
  path: string,
  fields: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly response: Response; readonly isStale: boolean }> =>
  freshOrStale(signal, async (signal, isStale) => {
    const query = [...fields, ...(isStale ? [STALE] : [])].join('&');
    return { response: await callApi('GET', query === '' ? path : `${path}?${query}`, { signal }), isStale };
  });

/** The key is in the query, because browsers and proxies normalize paths: `a//b` and `a/./b` would become `a/b`. */
export const urlOfKey = (key: string): string => `v1/keys/?key=${key}`;

/** Reads a key, truncating its value to `mostBytes`. Returns null if the key does not exist. */
export async function readEntry(key: string, mostBytes: number, signal: AbortSignal): Promise<Entry | null> {
  try {
    const { response, isStale } = await read('v1/keys/', [`key=${key}`], signal);
    const ttl = response.headers.get('kvraft-ttl');
    const { bytes, size } = await beginningOf(response, mostBytes);
    return {
      key,
      bytes,
      size,
      version: versionOf(response) ?? 0,
      collection: response.headers.get('kvraft-collection') as CollectionType | null,
      expiresAt: ttl === null ? null : Date.now() + Number(ttl) * 1_000,
      isStale,
    };
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  }
}

async function beginningOf(response: Response, mostBytes: number): Promise<Pick<Entry, 'bytes' | 'size'>> {
  // If a proxy compresses the value or drops its length, only reading all of it gives its size.
  const length = response.headers.has('content-encoding') ? null : response.headers.get('content-length');
  const reader = response.body?.getReader();
  const parts: Uint8Array[] = [];
  let size = 0;
  while (reader !== undefined && (size < mostBytes || length === null)) {
    const { done, value } = await reader.read();
    if (done) break;
    if (size < mostBytes) parts.push(value);
    size += value.length;
  }
  await reader?.cancel();
  // The last chunk may extend far beyond the limit.
  const bytes = new Uint8Array(Math.min(size, mostBytes));
  let at = 0;
  for (const part of parts) {
    bytes.set(part.subarray(0, bytes.length - at), at);
    at += part.length;
  }
  return { bytes, size: length === null ? size : Number(length) };
}

/** A key's metadata. */
export interface Facts {
  readonly changes: number;
  /** The lease that the key is attached to, or null. */
  readonly lease: number | null;
  /** The flags that memcached clients store with the value. */
  readonly flags: number;
}

export async function readFacts(key: string, signal: AbortSignal): Promise<Facts | null> {
  const { response } = await read(
    'v1/keys',
    [`prefix=${key}`, 'limit=1', 'details=true', 'exact=true'],
    signal,
  );
  const { keys } = (await response.json()) as {
    readonly keys: readonly (Facts & { readonly key: string })[];
  };
  return keys.find((found) => found.key === key) ?? null;
}

interface Write {
  /** The version that the key must have, or null if the key must not exist. */
  readonly version: number | null;
  /** The TTL as the user typed it, or null for no expiry. */
  readonly ttl: string | null;
  /** The lease that the key stays attached to. */
  readonly lease?: number | null;
  readonly flags?: number;
  /** The size of the value that is replaced, if the key exists. */
  readonly existingBytes?: number | undefined;
}

/**
 * Whether a write needs `restore` to pass the limits of plain keys. A Redis string has the limits of Redis, and a key or value that
 * already exceeds its limit is exempt from that one. Rejects if the value is too large even so.
 */
async function needsRestore(key: string, bytes: number, existingBytes: number | undefined): Promise<boolean> {
  const isRedis = redisKeyOf(key, databaseCount.value) !== null;
  if (!isRedis && existingBytes === undefined) return false;
  const { keyBytesMax, valueBytesMax, redisValueBytesMax } = await callJson<SizeLimits>('GET', 'v1/limits');
  const ownMax = isRedis ? redisValueBytesMax : valueBytesMax;
  const bytesMax = (existingBytes ?? 0) > ownMax ? limits.valueBytesCeiling : ownMax;
  if (bytes > bytesMax)
    throw new KvraftError('TOO_LARGE', `the value exceeds the limit of ${bytesMax} bytes (valueBytesMax)`);
  return key.length > keyBytesMax || bytes > valueBytesMax;
}

/** Rejects with an `ApiError` with status 412 if the key was changed concurrently. */
export async function writeValue(
  key: string,
  value: string | Blob,
  { version, ttl, lease = null, flags = 0, existingBytes }: Write,
): Promise<void> {
  const body = new Blob([value]);
  if (body.size > limits.valueBytesCeiling)
    throw new KvraftError('TOO_LARGE', `no value can have more than ${limits.valueBytesCeiling} bytes`);
  const restore = await needsRestore(rawOf(key), body.size, existingBytes);
  if (restore || lease !== null || flags !== 0) {
    const expiry = lease !== null ? { lease } : ttl !== null && { ttl };
    const condition = version === null ? { ifAbsent: true } : { ifVersion: version };
    const operations = [
      { op: 'put', key, base64: toBase64(await bytesOf(body)), ...expiry, flags, ...condition },
    ];
    await callJson('POST', `v1/batch?restore=${restore}`, { json: { operations } });
    return;
  }
  const query = ttl === null ? '' : `&ttl=${encodeURIComponent(ttl)}`;
  await callApi('PUT', `${urlOfKey(key)}${query}`, {
    body,
    headers: version === null ? { 'If-None-Match': '*' } : { 'If-Match': `"${version}"` },
  });
}

const bytesOf = async (file: Blob): Promise<Uint8Array> => new Uint8Array(await file.arrayBuffer());

export async function deleteKey(key: string, version: number): Promise<void> {
  await callApi('DELETE', urlOfKey(key), { headers: { 'If-Match': `"${version}"` } });
}
