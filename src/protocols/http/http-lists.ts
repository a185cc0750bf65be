import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { prefixEnd, type RangeEntry, type RangeQuery } from '../../kv/range.ts';
import { denied } from '../../service/access/caller.ts';
import { readableRange } from '../../service/access/readable-range.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import type { KvService, WriteOutcome } from '../../service/kv-service.ts';
import { PacedWork } from '../../listeners/paced-work.ts';
import { RangeCounts } from '../../service/range-counts.ts';
import { FolderScan } from './folder-scan.ts';
import type { HttpExchange } from './http-exchange.ts';
import type { HttpKeys } from './http-keys.ts';
import { writtenValue, type ValueStyle } from './http-values.ts';
import { KeyCount } from './key-count.ts';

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
  readonly reads: KvReads;
  readonly service: Pick<KvService, 'write'>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

/** What is asked of all keys that begin so. Much of it takes long, and is done piece by piece. */
export class HttpLists {
  readonly #options: HttpListsOptions;
  readonly #keys: HttpKeys;
  readonly #work: PacedWork;
  readonly #counts: RangeCounts;

  constructor(options: HttpListsOptions, keys: HttpKeys) {
    this.#options = options;
    this.#keys = keys;
    this.#work = new PacedWork(options.clock);
    this.#counts = new RangeCounts(options.reads);
  }

  /** One page of the keys, as they are at one moment, escaped as in a path. */
  list(query: ListQuery, exchange: HttpExchange): void {
    this.#read(query, exchange, (stampMs) => {
      if (query.delimiter !== '') return this.#listFolders(query, stampMs, exchange);
      const { limit, details: withFacts, values } = query;
      const page = { limit, bytesMax: pageBytesMax, keysOnly: values === undefined, withFacts };
      this.#inPieces(exchange, () => {
        const { entries, next } = this.#range({ ...boundsOf(query), ...page }, exchange);
        exchange.answerJson({
          keys: entries.map((entry) => this.#rowOf(entry, entry.record.value, query, stampMs)),
          next: next === null ? null : escapeBytes(next),
        });
        return false;
      });
    });
  }

  /** How many there are. */
  count(query: Pick<ListQuery, 'prefix' | 'start' | 'consistency'>, exchange: HttpExchange): void {
    this.#read(query, exchange, () => {
      const { reads } = this.#options;
      const { rights } = exchange.principal;
      const counting = new KeyCount({ reads, counts: this.#counts, rights }, boundsOf(query));
      this.#inPieces(
        exchange,
        () => {
          if (counting.step()) return true;
          exchange.answerJson({ count: counting.count });
          return false;
        },
        () => counting.end(),
      );
    });
  }

  /** Deletes all of them, each by itself: as one, the deletes of many long values would hold up the cluster. */
  deleteAll(prefix: string, exchange: HttpExchange): void {
    const bounds = boundsOf({ prefix, start: '' });
    let deleted = 0;
    const deleteNext = (): void =>
      this.#inPieces(exchange, () => {
        const { rights, user } = exchange.principal;
        if (rights !== null && !rights.mayRange('write', prefix, bounds.end))
          throw stopped(deleted, denied(user, `delete all keys that begin with ${JSON.stringify(prefix)}`));
        const limits = { limit: DELETED_MAX, bytesMax: Infinity, keysOnly: true };
        const { entries, next } = this.#options.reads.range({ ...bounds, ...limits });
        if (next !== null) bounds.start = next;
        if (entries.length === 0) {
          if (next === null) exchange.answerJson({ deleted });
          return next !== null;
        }
        this.#delete(entries, exchange, (outcome) => {
          if (outcome.ok) deleted += outcome.results.filter(({ status }) => status === 'deleted').length;
          const [refusal] = outcome.ok ? (outcome.refusals?.values() ?? []) : [outcome.error];
          if (refusal !== undefined) exchange.fail(stopped(deleted, refusal));
          else if (next === null) exchange.answerJson({ deleted });
          else deleteNext();
        });
        return false;
      });
    this.#keys.read(false, exchange, deleteNext);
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

  #listFolders(query: ListQuery, stampMs: number, exchange: HttpExchange): void {
    const pin = this.#options.reads.openSnapshot();
    const { rights } = exchange.principal;
    const { values } = query;
    const bytesMax = values === undefined ? Infinity : pageBytesMax;
    const walk = new FolderScan({ ...query, bytesMax }, (part) =>
      readableRange(rights, part, (part) => pin.range(part)),
    );
    const valueOf = (key: string): Uint8Array =>
      (values === undefined ? undefined : pin.get(key)?.value) ?? NOTHING;
    this.#inPieces(
      exchange,
      () => {
        if (walk.step()) return true;
        exchange.answerJson({
          keys: walk.entries.map((entry) => this.#rowOf(entry, valueOf(entry.key), query, stampMs)),
          folders: walk.folders.map((folder) => ({ prefix: escapeBytes(folder) })),
          next: walk.next === null ? null : escapeBytes(walk.next),
        });
        return false;
      },
      () => pin.close(),
    );
  }

  #rowOf(
    { key, record, facts }: RangeEntry,
    value: Uint8Array,
    { details, values }: ListQuery,
    stampMs: number,
  ): object {
    const { version, lease } = record;
    const endsAtMs = details ? this.#options.reads.endsAtMs(record) : 0;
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

  /** Calls back once the local state may be read, if the client may read any key at all. */
  #read(
    query: Pick<ListQuery, 'prefix' | 'start' | 'consistency'>,
    exchange: HttpExchange,
    done: (stampMs: number) => void,
  ): void {
    this.#keys.read(query.consistency, exchange, (stampMs) =>
      exchange.orFail(() => {
        const { principal } = exchange;
        const refusal = principal.refusalOfAny('read');
        if (refusal !== null) throw refusal;
        principal.auditor?.sawReads('range', boundsOf(query).start);
        done(stampMs);
      }),
    );
  }

  #range(query: RangeQuery, { principal }: HttpExchange): ReturnType<KvReads['range']> {
    return readableRange(principal.rights, query, (part) => this.#options.reads.range(part));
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
