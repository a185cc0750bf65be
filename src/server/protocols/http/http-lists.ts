import { KvraftError } from '../../../common/errors.ts';
import type { RangeEntry } from '../../../state/keys/range.ts';
import { prefixEnd, type KeyRange } from '../../../api/transaction.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import { PacedWork } from '../../listeners/paced-work.ts';
import type { Scan, WriteOutcome } from '../../service/kv-service.ts';
import { batchFailureOf } from '../../../api/wire/op-failures.ts';
import { FolderScan, type FolderQuery } from './folder-scan.ts';
import type { HttpExchange } from './http-exchange.ts';
import { deadlineOf, errorOf, read, type HttpStore } from './http-store.ts';
import { writtenValue, type ValueStyle } from './http-values.ts';

/** The number of keys counted per step. */
const COUNTED_MAX = 1_000;

/** The maximum number of keys, and the approximate maximum size, of one page. */
export const pageKeysMax = 1_000;
const pageBytesMax = 1_024 * 1_024;

/** The number of keys deleted per write. */
const DELETED_MAX = 500;

export interface ListQuery extends Pick<FolderQuery, 'only' | 'countMax'> {
  readonly prefix: string;
  readonly start: string;
  /** Exclusive. */
  readonly end?: string | undefined;
  /** An earlier version to read. */
  readonly at?: number | undefined;
  readonly limit: number;
  readonly consistency: boolean;
  /** If empty, keys are not grouped into folders. */
  readonly delimiters: readonly string[];
  readonly details: boolean;
  readonly exact: boolean;
  /** If undefined, values are omitted. */
  readonly values: ValueStyle | undefined;
}

/** Lists, counts and deletes keys by prefix. These operations can be slow, so they run in chunks. */
export class HttpLists {
  readonly #options: HttpStore;
  readonly #work: PacedWork;

  constructor(options: HttpStore) {
    this.#options = options;
    this.#work = new PacedWork(options.clock);
  }

  /** Responds with a consistent page of percent-encoded keys. */
  list(query: ListQuery, exchange: HttpExchange): void {
    this.#read(query, exchange, (scan, stampMs) => {
      if (query.delimiters.length > 0) return this.#listFolders(query, scan, stampMs, exchange);
      const { limit, details: withFacts, values, at } = query;
      const page = { limit, bytesMax: pageBytesMax, keysOnly: values === undefined, withFacts };
      this.#inChunks(exchange, () => {
        if (!canSendValues(query, exchange)) return false;
        const { entries, next } = scan.page(
          { ...boundsOf(query), ...page },
          at === undefined ? undefined : { at },
        );
        exchange.answerJson({
          keys: entries.map((entry) => rowOf(entry, entry.record.value, query, scan, stampMs)),
          next: next === null ? null : escapeBytes(next),
          ...(query.exact && { version: at ?? scan.version, isPartial: !scan.isComplete }),
        });
        return false;
      });
    });
  }

  /** Responds with the number of keys. */
  count(
    query: Pick<ListQuery, 'prefix' | 'start' | 'end' | 'consistency' | 'countMax'>,
    exchange: HttpExchange,
  ): void {
    const { countMax = Infinity } = query;
    this.#read(query, exchange, (scan) => {
      const counting = new KeyCount(scan, boundsOf(query));
      this.#inChunks(
        exchange,
        () => {
          if (counting.step() && counting.count < countMax) return true;
          exchange.answerJson({ count: Math.min(counting.count, countMax) });
          return false;
        },
        () => scan.unpin(),
      );
    });
  }

  /**
   * Deletes all keys with the prefix, non-atomically. One atomic deletion of many large values would stall the cluster.
   */
  deleteAll(prefix: string, exchange: HttpExchange): void {
    const bounds = boundsOf({ prefix, start: '' });
    let deleted = 0;
    const deleteNext = (scan: Scan): void =>
      this.#inChunks(exchange, () => {
        const limits = { limit: DELETED_MAX, bytesMax: Infinity, keysOnly: true };
        const { entries, next } = scan.page({ ...bounds, ...limits });
        if (next !== null) bounds.start = next;
        if (entries.length === 0) {
          if (next === null) exchange.answerJson({ deleted });
          return next !== null;
        }
        const ops = entries.map(({ key }) => ({ op: 'delete', key, version: 0 }) as const);
        const done = (outcome: WriteOutcome): void => {
          const results = outcome.ok ? outcome.results : [];
          deleted += results.filter(({ status }) => status === 'deleted').length;
          const failure = errorOf(outcome) ?? batchFailureOf(ops, results);
          if (failure !== null) exchange.fail(stopped(deleted, failure));
          else if (next === null) exchange.answerJson({ deleted });
          else deleteNext(scan);
        };
        this.#options.service.write(ops, deadlineOf(this.#options), done, exchange.principal);
        return false;
      });
    // The scan is only a step of the request, because each delete is counted and audited separately.
    const options = { right: 'write', action: 'delete', isStep: true } as const;
    read(this.#options, exchange, false, (view) => deleteNext(view.scan({ ...bounds }, options)));
  }

  #listFolders(query: ListQuery, scan: Scan, stampMs: number, exchange: HttpExchange): void {
    scan.pin();
    const { values, countMax } = query;
    const bytesMax = values === undefined ? Infinity : pageBytesMax;
    const folderScan = new FolderScan({ ...query, bytesMax }, (part) => scan.page(part));
    const valueOf = (key: string): Uint8Array =>
      (values === undefined ? undefined : scan.get(key)?.value) ?? NOTHING;
    this.#inChunks(
      exchange,
      () => {
        if (folderScan.step()) return true;
        if (!canSendValues(query, exchange)) return false;
        exchange.answerJson({
          keys: folderScan.entries.map((entry) => rowOf(entry, valueOf(entry.key), query, scan, stampMs)),
          folders: folderScan.folders.map(({ prefix, count }) => ({
            prefix: escapeBytes(prefix),
            ...(countMax !== undefined && { count }),
          })),
          next: folderScan.next === null ? null : escapeBytes(folderScan.next),
        });
        return false;
      },
      () => scan.unpin(),
    );
  }

  /** Calls back once the local state may be read, if the client may read any key at all. */
  #read(
    query: Pick<ListQuery, 'prefix' | 'start' | 'end' | 'consistency'>,
    exchange: HttpExchange,
    done: (scan: Scan, stampMs: number) => void,
  ): void {
    const options = { right: 'read', action: 'range', isPartial: true } as const;
    read(this.#options, exchange, query.consistency, (view) =>
      done(view.scan(boundsOf(query), options), view.stampMs),
    );
  }

  /** Runs `chunk` until it returns false or the client disconnects, then calls `end`. */
  #inChunks(exchange: HttpExchange, chunk: () => boolean, end: () => void = () => undefined): void {
    this.#work.add(() => {
      let isMore = false;
      const { guard } = exchange.principal;
      if (!exchange.isOver) guard.run(() => exchange.orFail(() => (isMore = chunk())));
      if (!isMore) guard.run(end);
      return isMore;
    });
  }
}

/** The lists that ran since this one was admitted can have taken the server's memory. Refuses the request in that case. */
const canSendValues = ({ values }: ListQuery, exchange: HttpExchange): boolean =>
  values === undefined || exchange.hasCapacity();

function rowOf(
  { key, record, facts }: RangeEntry,
  value: Uint8Array,
  { details, exact, values }: ListQuery,
  scan: Scan,
  stampMs: number,
): object {
  const { version, lease, collection, flags } = record;
  const endsAtMs = details || exact ? scan.endsAtMs(record) : 0;
  return {
    key: escapeBytes(key),
    version,
    collection,
    ...(details && {
      ...facts,
      ttl: endsAtMs === 0 ? null : Math.max(1, Math.ceil((endsAtMs - stampMs) / 1_000)),
      lease: lease === 0 ? null : lease,
    }),
    ...(exact && { flags, ttlMs: endsAtMs === 0 ? null : Math.max(1, Math.ceil(endsAtMs - stampMs)) }),
    ...(values !== undefined && writtenValue(value, values)),
  };
}

const NOTHING = new Uint8Array(0);

function boundsOf({ prefix, start, end }: Pick<ListQuery, 'prefix' | 'start' | 'end'>): {
  start: string;
  readonly end: string | null;
} {
  const [first, last] = [start > prefix ? start : prefix, prefixEnd(prefix)];
  if (end === undefined || (last !== null && last < end)) return { start: first, end: last };
  return { start: first, end: end > first ? end : first };
}

/** Adds the number of keys that were already deleted to an error, whose outcome then becomes unknown. */
function stopped(deleted: number, error: KvraftError): KvraftError {
  if (deleted === 0) return error;
  const { code, retryable } = error;
  const message = `failed after deleting ${deleted} keys: ${error.message}`;
  return new KvraftError(code, message, { outcome: 'unknown', retryable, cause: error });
}

/** Errors which mean that the version cannot stay pinned: there are too many pins, or the scan takes too long. */
const passing: ReadonlySet<string> = new Set(['OVERLOADED', 'SNAPSHOT_EXPIRED']);

/**
 * Counts the keys in a range at one version. If the server cannot keep that version pinned, keys that are
 * created or deleted during the count may or may not be included.
 */
class KeyCount {
  readonly #scan: Scan;
  readonly #end: string | null;
  #state: 'new' | 'pinned' | 'unpinned' = 'new';
  #start: string;
  count = 0;

  constructor(scan: Scan, { start, end }: KeyRange) {
    this.#scan = scan;
    this.#start = start;
    this.#end = end;
  }

  /** Counts one batch. Returns true if there are more keys to count. */
  step(): boolean {
    try {
      return this.#state === 'new' ? this.#begin() : this.#countPage();
    } catch (error) {
      if (!(error instanceof KvraftError && passing.has(error.code))) throw error;
      this.#scan.unpin();
      this.#state = 'unpinned';
      return true;
    }
  }

  #begin(): boolean {
    const known = this.#scan.knownCount(this.#scan.version);
    this.count = known ?? 0;
    if (known !== null) return false;
    this.#scan.pin();
    this.#state = 'pinned';
    return true;
  }

  #countPage(): boolean {
    const query = {
      start: this.#start,
      end: this.#end,
      limit: COUNTED_MAX,
      bytesMax: Infinity,
      keysOnly: true,
    };
    const { entries, next } = this.#scan.page(query);
    this.count += entries.length;
    if (next !== null) this.#start = next;
    else if (this.#state === 'pinned') this.#scan.cacheCount(this.#scan.version, this.count);
    return next !== null;
  }
}
