import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { prefixEnd, type RangeEntry } from '../../kv/range.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { KvService, Scan, WriteOutcome, WriteResult } from '../../service/kv-service.ts';
import { PacedWork } from '../../listeners/paced-work.ts';
import { FolderScan } from './folder-scan.ts';
import type { HttpExchange } from './http-exchange.ts';
import type { HttpKeys } from './http-keys.ts';
import { writtenValue, type ValueStyle } from './http-values.ts';
import { KeyCount } from './key-count.ts';
import { failureOf } from '../../wire/op-failures.ts';

/** One page of a list of keys has so many of them, and about so many bytes. */
export const pageKeysMax = 1_000;
const pageBytesMax = 1_024 * 1_024;

/** Keys that are deleted at a time. */
const DELETED_MAX = 500;

/** What a list is to have. */
export interface ListQuery {
  readonly prefix: string;
  readonly start: string;
  readonly limit: number;
  readonly consistency: boolean;
  /** Empty: there are no folders. */
  readonly delimiter: string;
  readonly details: boolean;
  /** Undefined: no values. */
  readonly values: ValueStyle | undefined;
}

export interface HttpListsOptions {
  readonly service: Pick<KvService, 'write'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

/** What is asked of all keys that begin so. Much of it takes long, and is done piece by piece. */
export class HttpLists {
  readonly #options: HttpListsOptions;
  readonly #keys: HttpKeys;
  readonly #work: PacedWork;

  constructor(options: HttpListsOptions, keys: HttpKeys) {
    this.#options = options;
    this.#keys = keys;
    this.#work = new PacedWork(options.clock);
  }

  /** One page of the keys, as they are at one moment, escaped as in a path. */
  list(query: ListQuery, exchange: HttpExchange): void {
    this.#read(query, exchange, (scan, stampMs) => {
      if (query.delimiter !== '') return this.#listFolders(query, scan, stampMs, exchange);
      const { limit, details: withFacts, values } = query;
      const page = { limit, bytesMax: pageBytesMax, keysOnly: values === undefined, withFacts };
      this.#inPieces(exchange, () => {
        const { entries, next } = scan.page({ ...boundsOf(query), ...page });
        exchange.answerJson({
          keys: entries.map((entry) => rowOf(entry, entry.record.value, query, scan, stampMs)),
          next: next === null ? null : escapeBytes(next),
        });
        return false;
      });
    });
  }

  /** How many there are. */
  count(query: Pick<ListQuery, 'prefix' | 'start' | 'consistency'>, exchange: HttpExchange): void {
    this.#read(query, exchange, (scan) => {
      const counting = new KeyCount(scan, boundsOf(query));
      this.#inPieces(
        exchange,
        () => {
          if (counting.step()) return true;
          exchange.answerJson({ count: counting.count });
          return false;
        },
        () => scan.unpin(),
      );
    });
  }

  /** Deletes all of them, each by itself: as one, the deletes of many long values would hold up the cluster. */
  deleteAll(prefix: string, exchange: HttpExchange): void {
    const bounds = boundsOf({ prefix, start: '' });
    let deleted = 0;
    const deleteNext = (scan: Scan): void =>
      this.#inPieces(exchange, () => {
        const limits = { limit: DELETED_MAX, bytesMax: Infinity, keysOnly: true };
        const { entries, next } = scan.page({ ...bounds, ...limits });
        if (next !== null) bounds.start = next;
        if (entries.length === 0) {
          if (next === null) exchange.answerJson({ deleted });
          return next !== null;
        }
        this.#delete(entries, exchange, (outcome) => {
          if (outcome.ok) deleted += outcome.results.filter(({ status }) => status === 'deleted').length;
          const [refusal] = outcome.ok ? (outcome.refusals?.values() ?? []) : [outcome.error];
          const failure = outcome.ok ? deleteFailure(entries, outcome.results) : null;
          if (refusal !== undefined) exchange.fail(stopped(deleted, refusal));
          else if (failure !== null) exchange.fail(stopped(deleted, failure));
          else if (next === null) exchange.answerJson({ deleted });
          else deleteNext(scan);
        });
        return false;
      });
    // Each delete is counted and audited.
    const options = { right: 'write', action: 'delete', isStep: true } as const;
    this.#keys.read(false, exchange, (view) => deleteNext(view.scan({ ...bounds }, options)));
  }

  #delete(
    entries: readonly RangeEntry[],
    exchange: HttpExchange,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const { service, clock, requestTimeoutMs } = this.#options;
    const ops = entries.map(({ key }) => ({ op: 'delete', key, version: 0 }) as const);
    service.write(ops, clock.monotonicMs() + requestTimeoutMs, done, exchange.principal);
  }

  #listFolders(query: ListQuery, scan: Scan, stampMs: number, exchange: HttpExchange): void {
    scan.pin();
    const { values } = query;
    const bytesMax = values === undefined ? Infinity : pageBytesMax;
    const walk = new FolderScan({ ...query, bytesMax }, (part) => scan.page(part));
    const valueOf = (key: string): Uint8Array =>
      (values === undefined ? undefined : scan.get(key)?.value) ?? NOTHING;
    this.#inPieces(
      exchange,
      () => {
        if (walk.step()) return true;
        exchange.answerJson({
          keys: walk.entries.map((entry) => rowOf(entry, valueOf(entry.key), query, scan, stampMs)),
          folders: walk.folders.map((folder) => ({ prefix: escapeBytes(folder) })),
          next: walk.next === null ? null : escapeBytes(walk.next),
        });
        return false;
      },
      () => scan.unpin(),
    );
  }

  /** Calls back once the local state may be read, if the client may read any key at all. */
  #read(
    query: Pick<ListQuery, 'prefix' | 'start' | 'consistency'>,
    exchange: HttpExchange,
    done: (scan: Scan, stampMs: number) => void,
  ): void {
    const options = { right: 'read', action: 'range', isPartial: true } as const;
    this.#keys.read(query.consistency, exchange, (view) =>
      done(view.scan(boundsOf(query), options), view.stampMs),
    );
  }

  /** As long as there is somebody who waits for it; then calls `end`. */
  #inPieces(exchange: HttpExchange, piece: () => boolean, end: () => void = () => undefined): void {
    this.#work.add(() => {
      let isMore = false;
      if (!exchange.isOver) exchange.orFail(() => (isMore = piece()));
      if (!isMore) end();
      return isMore;
    });
  }
}

function rowOf(
  { key, record, facts }: RangeEntry,
  value: Uint8Array,
  { details, values }: ListQuery,
  scan: Scan,
  stampMs: number,
): object {
  const { version, lease } = record;
  const endsAtMs = details ? scan.endsAtMs(record) : 0;
  return {
    key: escapeBytes(key),
    version,
    ...(details && {
      ...facts,
      ttl: endsAtMs === 0 ? null : Math.max(1, Math.ceil((endsAtMs - stampMs) / 1_000)),
      lease: lease === 0 ? null : lease,
    }),
    ...(values !== undefined && writtenValue(value, values)),
  };
}

function deleteFailure(entries: readonly RangeEntry[], results: readonly WriteResult[]): KvraftError | null {
  const failures = entries.map(({ key }, at) =>
    failureOf({ op: 'delete', key, version: 0 }, results[at] as WriteResult),
  );
  return failures.find((failure) => failure !== null) ?? null;
}

const NOTHING = new Uint8Array(0);

const boundsOf = ({
  prefix,
  start,
}: Pick<ListQuery, 'prefix' | 'start'>): { start: string; readonly end: string | null } => ({
  start: start > prefix ? start : prefix,
  end: prefixEnd(prefix),
});

/** What was deleted before is gone. */
function stopped(deleted: number, error: KvraftError): KvraftError {
  if (deleted === 0) return error;
  const { code, retryable } = error;
  const message = `${deleted} keys were deleted, then: ${error.message}`;
  return new KvraftError(code, message, { outcome: 'unknown', retryable, cause: error });
}
