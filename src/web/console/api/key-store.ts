/** The HTTP API as the `KeyStore` of imports, exports and undos. */
import { fromJson, type CollectionType, type JsonBytes } from '../../../api/collections/commands.ts';
import type { KeyRange } from '../../../api/transaction.ts';
import type { KeyStore, KeyWrite, StoredKey, StoredRange } from '../../../api/transfer/key-store.ts';
import { Sha256 } from '../../../base/sha256.ts';
import { utf8OrNull } from '../../../base/utf8.ts';
import { hasCode, KvraftError } from '../../../common/errors.ts';
import { escapedOf, rawOf, toBase64 } from '../keys/key-text.ts';
import { readPages } from './access.ts';
import { read } from './keys.ts';
import { bodyBytes, readRedis, sendRedis } from './redis.ts';
import { callJson, versionOf } from './request.ts';

interface Page {
  readonly keys: readonly {
    readonly key: string;
    readonly value?: string;
    readonly base64?: string;
    readonly version: number;
    readonly collection?: CollectionType;
    readonly ttlMs: number | null;
    readonly flags: number;
  }[];
  readonly next: string | null;
  readonly version: number;
  readonly isPartial: boolean;
}

const RESTORE = 'restore=true';

const atField = (at: number | undefined): string[] => (at === undefined ? [] : [`at=${at}`]);

export function keyStoreOf(signal: AbortSignal): KeyStore {
  /** A request that the user has cancelled can still be applied. */
  const writing = <T>(request: Promise<T>): Promise<T> =>
    request.catch((cause: unknown) => {
      if (cause instanceof KvraftError || !signal.aborted) throw cause;
      throw new KvraftError('ABORTED', 'cancelled', { outcome: 'unknown', cause });
    });
  const batch: KeyStore['batch'] = async (writes) => {
    const json = { operations: writes.map(operationOf) };
    const sent = callJson<{ readonly versions: number[] }>('POST', `v1/batch?${RESTORE}`, { json, signal });
    return (await writing(sent)).versions;
  };
  const get: KeyStore['get'] = (key, at) => readKey(key, at, signal);
  return {
    clock: {
      monotonicMs: () => performance.now(),
      wallMs: () => Date.now(),
      setTimer(delayMs, callback) {
        const timer = setTimeout(callback, delayMs);
        return { cancel: () => clearTimeout(timer) };
      },
    },
    createHash: () => new Sha256(),
    get,
    async getBatch(keys) {
      const [start, last] = [keys[0], keys.at(-1)];
      if (start === undefined) return [];
      // One scan takes far fewer requests than a read of each key.
      const found = new Map<string, StoredKey | null>(keys.map((key) => [key, null]));
      for await (const stored of new PagedRange({ start, end: `${last}\0` }, undefined, signal))
        if (found.has(stored.key)) found.set(stored.key, stored);
      return [...found.values()];
    },
    versionsOf: (keys) => Promise.all(keys.map(async (key) => (await get(key))?.version ?? null)),
    range: (bounds, at) => new PagedRange(bounds, at, signal),
    async count(prefix, max) {
      const fields = [`prefix=${escapedOf(prefix)}`, 'count=true', `countMax=${max}`];
      return (await list<{ readonly count: number }>(fields, signal)).count;
    },
    version: async (prefix) =>
      (await list<Page>([`prefix=${escapedOf(prefix)}`, 'limit=1', 'exact=true'], signal)).version,
    write: gathering(batch),
    batch,
    redisReader: (at) => readRedis(signal, atField(at)),
    redisWriter(unchanged) {
      const fence = unchanged && { lock: escapedOf(unchanged.key), token: unchanged.version };
      const send = sendRedis({ signal, fence, query: [RESTORE] });
      return (...request) => writing(send(...request));
    },
    quotas: async () =>
      (await readPages()).quotas.map((quota) => ({ ...quota, prefix: rawOf(quota.prefix) })),
  };
}

/** The limits of the writes that share a request. */
const GATHERED = { writes: 100, chars: 64 * 1_024 } as const;

/** Sends the small writes of one turn together, because a browser has only a few requests in flight. */
function gathering(batch: KeyStore['batch']): KeyStore['write'] {
  const alone: KeyStore['write'] = async (write) => (await batch([write]))[0] ?? 0;
  let open: { readonly writes: KeyWrite[]; chars: number; readonly sent: Promise<readonly number[]> } | null =
    null;
  return async (write) => {
    const chars = JSON.stringify(write).length;
    if (open === null || open.writes.length === GATHERED.writes || open.chars + chars > GATHERED.chars) {
      const writes: KeyWrite[] = [];
      const sent = Promise.resolve().then(() => {
        if (open?.writes === writes) open = null;
        return batch(writes);
      });
      open = { writes, chars: 0, sent };
    }
    const { writes, sent } = open;
    const at = writes.push(write) - 1;
    open.chars += chars;
    try {
      return (await sent)[at] ?? 0;
    } catch (error) {
      // A batch is atomic, but each write must have its own outcome.
      if (writes.length > 1 && error instanceof KvraftError && error.outcome === 'not-applied')
        return alone(write);
      throw error;
    }
  };
}

async function list<T>(fields: readonly string[], signal: AbortSignal): Promise<T> {
  const { response } = await read('v1/keys', fields, signal);
  return (await response.json()) as T;
}

async function readKey(key: string, at: number | undefined, signal: AbortSignal): Promise<StoredKey | null> {
  try {
    const { response } = await read('v1/keys/', [`key=${escapedOf(key)}`, ...atField(at)], signal);
    const readAtMs = performance.now();
    const { headers } = response;
    const bytes = new Uint8Array(await response.arrayBuffer());
    const ttl = headers.get('kvraft-ttl-ms');
    return {
      key,
      value: utf8OrNull(bytes) ?? { base64: toBase64(bytes) },
      collection: (headers.get('kvraft-collection') ?? undefined) as CollectionType | undefined,
      flags: Number(headers.get('kvraft-flags')),
      version: versionOf(response) ?? 0,
      ttlMs: ttl === null ? null : Number(ttl),
      readAtMs,
    };
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}

/** No state stays open between requests, so the later pages come from the history, as of the first one. */
class PagedRange implements StoredRange {
  isPartial = false;
  isSnapshot = true;
  readonly #bounds: KeyRange;
  readonly #at: number | undefined;
  readonly #signal: AbortSignal;

  constructor(bounds: KeyRange, at: number | undefined, signal: AbortSignal) {
    this.#bounds = bounds;
    this.#at = at;
    this.#signal = signal;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<StoredKey, void> {
    let version = this.#at;
    for (let start: string | null = escapedOf(this.#bounds.start); start !== null;) {
      const page: Page = await this.#page(start, version).catch((error: unknown) => {
        if (this.#at !== undefined || !hasCode(error, 'COMPACTED')) throw error;
        return this.#page(start as string, undefined);
      });
      const readAtMs = performance.now();
      this.isSnapshot &&= page.version === (version ?? page.version);
      this.isPartial ||= page.isPartial;
      for (const { key, value = '', base64, collection, flags, version, ttlMs } of page.keys) {
        const bytes: JsonBytes = base64 === undefined ? value : { base64 };
        yield { key: rawOf(key), value: bytes, collection, flags, version, ttlMs, readAtMs };
      }
      [start, version] = [page.next, page.version];
    }
  }

  #page(start: string, at: number | undefined): Promise<Page> {
    const { end } = this.#bounds;
    const bounds = [`start=${start}`, ...(end === null ? [] : [`end=${escapedOf(end)}`])];
    return list([...bounds, 'exact=true', 'values=text', ...atField(at)], this.#signal);
  }
}

function operationOf(write: KeyWrite): object {
  const key = escapedOf(write.key);
  if (write.op === 'delete') return { ...write, key };
  const bytes = typeof write.value === 'string' ? bodyBytes(fromJson(write.value)) : write.value;
  const value = typeof bytes === 'string' ? { value: bytes } : bytes;
  if (write.op === 'append') return { op: 'append', key, ...value };
  const { ttl, flags, ifVersion } = write;
  const condition = ifVersion === null ? { ifAbsent: true } : { ifVersion };
  return { op: 'put', key, ...value, flags, ttl: ttl === undefined ? ttl : `${ttl}ms`, ...condition };
}
