import type { Selection } from '../../../../api/transaction.ts';
import type { PacedWork } from '../../../listeners/paced-work.ts';
import type { ReadView, Scan } from '../../../service/kv-service.ts';
import type { Call, Receiver, Stream } from '../calls.ts';
import type { EtcdBackend, Header } from '../etcd-backend.ts';
import { EtcdError } from '../etcd-error.ts';
import { momentOf, visibleScan } from '../kv/hidden-keys.ts';
import { foundKeyOf, keyValueOf } from '../kv/key-values.ts';
import type { Found, RangeReader } from '../kv/range-reader.ts';
import { stateAt } from '../kv/transaction-results.ts';
import { selectionOf } from '../kv/transactions.ts';
import { notOneRequest } from '../served-call.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { RangeRequest, RangeResponse, RangeStreamResponse } from '../wire/messages/kv.ts';
import { attempt, failing, read, within } from './calling.ts';

type Request = ValueOf<typeof RangeRequest>;

const CHUNK_KEYS = 1_000;
const CHUNK_BYTES = 1024 * 1024;

interface Cursor {
  readonly selection: Selection;
  /** The version at which all chunks are read. */
  readonly at: number;
  /** The version at which the request began. */
  readonly since: number;
  readonly header: Header;
  /** The start of the next chunk. */
  start: string;
  sentKeys: number;
  lastKey: string | null;
}

/**
 * Sends the response of a `Range` in chunks, as fast as the client reads them. Only the last one has the header, `more` and
 * `count`. Each chunk is read from the history, so a slow client holds no keys in memory.
 */
export class RangeStream implements Receiver<Request> {
  readonly #backend: EtcdBackend;
  readonly #stream: Stream<ValueOf<typeof RangeStreamResponse>>;
  readonly #paced: PacedWork;
  readonly #counter: RangeReader;
  readonly #call: Call<unknown>;
  #hasBegun = false;
  #isAbandoned = false;
  /** Set while the next chunk waits for capacity. */
  #blocked: Cursor | null = null;

  constructor(
    backend: EtcdBackend,
    stream: Stream<ValueOf<typeof RangeStreamResponse>>,
    paced: PacedWork,
    counter: RangeReader,
  ) {
    this.#backend = backend;
    this.#stream = stream;
    this.#paced = paced;
    this.#counter = counter;
    this.#call = within(backend, stream, () => undefined);
  }

  received(request: Request): void {
    if (this.#hasBegun) return;
    this.#hasBegun = true;
    attempt(this.#call, () => {
      const selection = selectionOf(request);
      checkStreamable(request);
      read(
        this.#backend,
        this.#call,
        (view) => this.#begin(view, selection, request.revision),
        request.serializable,
      );
    });
  }

  ended(): void {
    if (!this.#hasBegun) this.#stream.fail(notOneRequest());
  }

  abandoned(): void {
    this.#isAbandoned = true;
    this.#call.onAbandoned();
  }

  onCapacity(): void {
    const cursor = this.#blocked;
    this.#blocked = null;
    if (cursor !== null) this.#schedule(cursor);
  }

  #begin(view: ReadView, selection: Selection, revision: number): void {
    const { range } = selection;
    const { store } = this.#backend.service;
    // The request is counted and audited only here.
    view.scan(range);
    const at = revision <= 0 ? store.version : stateAt(store, revision, [range]);
    this.#schedule({
      selection,
      at,
      since: store.version,
      header: this.#backend.header(),
      start: range.start,
      sentKeys: 0,
      lastKey: null,
    });
  }

  #schedule(cursor: Cursor): void {
    this.#paced.add(() => {
      this.#stream.principal.guard.run(() => this.#step(cursor));
      return false;
    });
  }

  /** Each step has a new view, which checks the permissions again. */
  #step(cursor: Cursor): void {
    if (this.#isAbandoned) return;
    const { range, what, limit } = cursor.selection;
    // The history does not hold version 0, the empty store.
    const hasSentAll = what === 'count' || cursor.at === 0 || (limit > 0 && cursor.sentKeys === limit);
    const proceed = (view: ReadView): void => {
      const scan = view.scan(range, { isStep: true }, cursor.since);
      if (hasSentAll) this.#sendCount(scan, cursor);
      else this.#sendChunk(scan, cursor);
    };
    if (this.#stream.hasCapacity) read(this.#backend, this.#call, proceed, true);
    else this.#blocked = cursor;
  }

  #sendChunk(scan: Scan, cursor: Cursor): void {
    const { selection, at, header, start } = cursor;
    const { range, what } = selection;
    const limit = Math.min(CHUNK_KEYS, (selection.limit || Infinity) - cursor.sentKeys);
    const { entries, next } = visibleScan(scan, range).page(
      { start, end: range.end, limit, bytesMax: CHUNK_BYTES, withHistory: true, keysOnly: what === 'keys' },
      momentOf(scan, at),
    );
    const { store } = this.#backend.service;
    const kvs = entries.map(({ key, record }) => keyValueOf(foundKeyOf(key, record), store));
    cursor.sentKeys += kvs.length;
    if (next === null) return this.#end({ header, kvs, count: cursor.sentKeys });
    cursor.start = next;
    cursor.lastKey = entries.at(-1)?.key ?? cursor.lastKey;
    if (kvs.length > 0) this.#stream.send({ range_response: { kvs } });
    this.#schedule(cursor);
  }

  #sendCount(scan: Scan, { selection, at, header, sentKeys, lastKey }: Cursor): void {
    const done = ({ count }: Found): void => {
      // Without this, a client that lists in pages would have the remaining keys counted for each one.
      if (lastKey !== null)
        visibleScan(scan, selection.range).cacheCount(at, count - sentKeys, `${lastKey}\0`);
      this.#end({ header, count, more: selection.what !== 'count' && count > sentKeys });
    };
    const counting = this.#counter.select(scan, { ...selection, what: 'count' }, at);
    this.#counter.run(counting, this.#call, done, failing(this.#call));
  }

  #end(response: Draft<ValueOf<typeof RangeResponse>>): void {
    this.#stream.send({ range_response: response });
    this.#stream.end();
  }
}

/** Throws etcd's errors for the options that only `Range` has. */
function checkStreamable(request: Request): void {
  if (request.sort_target !== 'KEY' || request.sort_order === 'DESCEND')
    throw new EtcdError('unimplemented', 'RangeStream does not support custom sort orders');
  if (
    request.min_mod_revision ||
    request.max_mod_revision ||
    request.min_create_revision ||
    request.max_create_revision
  )
    throw new EtcdError('unimplemented', 'RangeStream does not support revision filters');
}
