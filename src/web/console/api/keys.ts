import { effect } from '@preact/signals';
import { toBase64 } from '../keys/key-text.ts';
import { ask, askJson, Refusal, versionOf } from './ask.ts';
import { isLeaderless } from './cluster.ts';

/** A key and its value, or the beginning of that. Keys stand escaped, here and everywhere. */
export interface Entry {
  readonly key: string;
  readonly bytes: Uint8Array<ArrayBuffer>;
  /** Of the whole value. */
  readonly size: number;
  readonly version: number;
  /** By the clock of this machine; null: never. */
  readonly expiresAt: number | null;
  /** It is what this server knows, for no server leads: it may be old. */
  readonly isStale: boolean;
}

/**
 * Reads keys as they are now. While nobody can say that, as this server knows them: also where the leader is lost in the meantime.
 */
export async function read(
  path: string,
  fields: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly response: Response; readonly isStale: boolean }> {
  const leaderLost = new AbortController();
  const stop = effect(() => {
    if (isLeaderless.value) leaderLost.abort();
  });
  const get = (signal: AbortSignal, ...more: string[]): Promise<Response> => {
    const query = [...fields, ...more].join('&');
    return ask('GET', query === '' ? path : `${path}?${query}`, { signal });
  };
  try {
    if (!leaderLost.signal.aborted) {
      try {
        return { response: await get(AbortSignal.any([signal, leaderLost.signal])), isStale: false };
      } catch (error) {
        if (
          signal.aborted ||
          !(leaderLost.signal.aborted || (error instanceof Refusal && error.status === 503))
        )
          throw error;
      }
    }
    return { response: await get(signal, 'consistency=stale'), isStale: true };
  } finally {
    stop();
  }
}

/** The key is in the query, because browsers and proxies normalize paths: `a//b` and `a/./b` would become `a/b`. */
export const urlOfKey = (key: string): string => `v1/keys/?key=${key}`;

/** Null: there is no such key. Of a long value, about so many bytes. */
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
      expiresAt: ttl === null ? null : Date.now() + Number(ttl) * 1_000,
      isStale,
    };
  } catch (error) {
    if (error instanceof Refusal && error.status === 404) return null;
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
  // The last part may reach far beyond.
  const bytes = new Uint8Array(Math.min(size, mostBytes));
  let at = 0;
  for (const part of parts) {
    bytes.set(part.subarray(0, bytes.length - at), at);
    at += part.length;
  }
  return { bytes, size: length === null ? size : Number(length) };
}

/** What the store remembers of a key beside its value. */
export interface Facts {
  readonly changes: number;
  /** The key goes with it; null: with none. */
  readonly lease: number | null;
}

export async function readFacts(key: string, signal: AbortSignal): Promise<Facts | null> {
  const { response } = await read('v1/keys', [`prefix=${key}`, 'limit=1', 'details=true'], signal);
  const { keys } = (await response.json()) as {
    readonly keys: readonly (Facts & { readonly key: string })[];
  };
  return keys.find((found) => found.key === key) ?? null;
}

interface Write {
  /** That the key must still have; null: it must not be there. */
  readonly version: number | null;
  /** As somebody typed it; null: the key never expires. */
  readonly ttl: string | null;
  /** That the key goes on to go with. */
  readonly lease?: number | null;
}

/** Rejects with a `Refusal` of status 412 if somebody was faster. */
export async function writeValue(
  key: string,
  value: string | Blob,
  { version, ttl, lease = null }: Write,
): Promise<void> {
  if (lease !== null && version !== null) {
    const written = typeof value === 'string' ? { value } : { base64: toBase64(await bytesOf(value)) };
    const operations = [{ op: 'put', key, ...written, lease, ifVersion: version }];
    await askJson('POST', 'v1/batch', { json: { operations } });
    return;
  }
  const query = ttl === null ? '' : `&ttl=${encodeURIComponent(ttl)}`;
  await ask('PUT', `${urlOfKey(key)}${query}`, {
    body: value,
    headers: version === null ? { 'If-None-Match': '*' } : { 'If-Match': `"${version}"` },
  });
}

const bytesOf = async (file: Blob): Promise<Uint8Array> => new Uint8Array(await file.arrayBuffer());

export async function deleteKey(key: string, version: number): Promise<void> {
  await ask('DELETE', urlOfKey(key), { headers: { 'If-Match': `"${version}"` } });
}
