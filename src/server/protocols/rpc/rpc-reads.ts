import { asBytes } from '../../../base/byte-strings.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import type { RedisRequest } from '../../../api/redis/request.ts';
import { longAnswerBytes } from '../../listeners/admission.ts';
import type { PacedWork } from '../../listeners/paced-work.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService, PlannedRead, ReadOutcome, ReadView, Scan } from '../../service/kv-service.ts';
import { blockFault, isReadOnly } from '../redis-block.ts';
import { RedisReads } from '../redis-reads.ts';
import type { RpcCall, RpcExecutionHost, RpcServiceOptions } from './rpc-call.ts';
import { fittingReply } from '../../../api/replies.ts';
import { pastRecordOf, recordOf } from './rpc-records.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { rpcLimits } from '../../../api/rpc/rpc-limits.ts';
import { encodeReply, type RpcRangePage } from '../../../api/rpc/rpc-replies.ts';
import type { GetRequest, HistoryRequest, RpcRequest, RangeRequest } from '../../../api/rpc/rpc-requests.ts';

type ReadRequest = Extract<
  RpcRequest,
  { readonly type: 'get' | 'range' | 'range-next' | 'history' | 'access' | 'redis' }
>;

interface Read {
  readonly call: RpcCall;
  readonly request: ReadRequest;
}

/**
 * The reads of one connection. Those of one event-loop iteration share a read barrier, and none is answered
 * while the client is not reading its replies.
 */
export class RpcReads {
  readonly #service: KvService;
  readonly #longAnswers: PacedWork;
  readonly #redis: RedisReads;
  readonly #host: RpcExecutionHost;
  readonly #principal: Principal;
  readonly #ranges: RpcRanges;
  /** The reads that arrived in this iteration or wait for capacity. If it is empty, `turn` need not be called. */
  waiting: Read[] = [];
  /** The ids of range requests that have not been answered yet. */
  readonly #opening = new Set<number>();
  #isAbandoned = false;

  constructor({ service, admission }: RpcServiceOptions, host: RpcExecutionHost, principal: Principal) {
    this.#service = service;
    this.#longAnswers = admission.longAnswers;
    this.#redis = new RedisReads(admission.longAnswers);
    this.#host = host;
    this.#principal = principal;
    this.#ranges = new RpcRanges(host);
  }

  /** Queues a read, which starts at the next `turn` or when there is capacity. */
  start(call: RpcCall, request: ReadRequest): void {
    if (request.type === 'range') this.#opening.add(call.id);
    this.waiting.push({ call, request });
  }

  turn(): void {
    if (this.waiting.length === 0 || !this.#host.hasCapacity(0)) return;
    const reads = this.#takeWaiting();
    const linearizable: Read[] = [];
    for (const read of reads) {
      if (needsBarrier(read.request)) linearizable.push(read);
      else {
        const answer = (outcome: ReadOutcome): void =>
          outcome.ok ? this.#answer(read, outcome) : this.#fail(read, outcome.error);
        this.#service.read(this.#principal, read.call.deadlineMs, answer, true, () =>
          plannedOf(read, this.#service),
        );
      }
    }
    const [first] = linearizable;
    if (first === undefined) return;
    const answerAll = (outcome: ReadOutcome): void => this.#answerAll(linearizable, outcome);
    const planned = (): PlannedRead[] => linearizable.flatMap((read) => plannedOf(read, this.#service));
    this.#service.read(this.#principal, first.call.deadlineMs, answerAll, false, planned);
  }

  /** Removes and returns the waiting reads whose replies fit. */
  #takeWaiting(): readonly Read[] {
    const waiting = this.waiting;
    this.waiting = [];
    if (this.#host.hasCapacity()) return waiting;
    const reads: Read[] = [];
    for (const read of waiting) (this.#hasCapacityFor(read) ? reads : this.waiting).push(read);
    return reads;
  }

  onCapacity(): void {
    this.turn();
  }

  closeRange(range: number): void {
    this.#ranges.close(range);
  }

  /** Cancels the range that this request has opened or is about to open. */
  cancel(id: number): void {
    this.#ranges.close(id);
    this.#opening.delete(id);
  }

  closeRanges(): void {
    this.#ranges.closeAll();
  }

  abandon(): void {
    this.#isAbandoned = true;
    const reads = this.waiting;
    this.waiting = [];
    for (const { call } of reads) call.answer(null);
  }

  #answerAll(reads: readonly Read[], outcome: ReadOutcome): void {
    for (const read of reads) {
      if (outcome.ok) this.#answerInTurn(read, outcome);
      else this.#fail(read, outcome.error);
    }
  }

  #fail({ call }: Read, error: KvraftError): void {
    this.#opening.delete(call.id);
    call.fail(error);
  }

  /** Answers a small read immediately, and queues a large one if this iteration has already built one. */
  #answerInTurn(read: Read, view: ReadView): void {
    const { request } = read;
    // The length of a Redis request shows only when it runs.
    const waits =
      this.#longAnswers.isBusy && request.type !== 'redis' && this.#bytesOf(request) >= longAnswerBytes;
    if (waits) this.#queue(read, view);
    else this.#answer(read, view);
  }

  #queue(read: Read, view: ReadView): void {
    this.#longAnswers.add(() => {
      this.#principal.guard.run(() => this.#answer(read, view));
      return false;
    });
  }

  /** A small reply can fit while large ones have to wait. */
  #hasCapacityFor({ request }: Read): boolean {
    return this.#host.hasCapacity() || this.#host.hasCapacity(this.#bytesOf(request));
  }

  /** The size of the requested values, or Infinity if it is unknown. */
  #bytesOf(request: ReadRequest): number {
    if (request.type !== 'get' || request.past !== undefined) return Infinity;
    return request.keys.reduce((bytes, key) => bytes + this.#service.valueBytes(key), 0);
  }

  #answer(read: Read, view: ReadView): void {
    const { call, request } = read;
    if (this.#isAbandoned) return call.answer(null);
    if (!this.#hasCapacityFor(read)) {
      this.waiting.push(read);
      return;
    }
    try {
      if (request.type !== 'redis') call.answer(this.#read(call.id, request, view));
      else if (!this.#answerRedis(call, request.request, view)) this.#queue(read, view);
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      call.fail(error);
    }
  }

  #read(id: number, request: Exclude<ReadRequest, { type: 'redis' }>, view: ReadView): Buffer {
    switch (request.type) {
      case 'get':
        return this.#get(id, request, view);
      case 'range':
        if (!this.#opening.delete(id)) throw new KvraftError('ABORTED', 'the client cancelled the range');
        return this.#rangeReply(id, this.#ranges.open(id, request, view, this.#versionOf(request, view)));
      case 'range-next':
        return this.#rangeReply(id, this.#ranges.next(request.range, request.entriesMax));
      case 'access':
        return encodeReply.access(id, view.accessPage(request.after));
      case 'history':
        return this.#history(id, request, view);
    }
  }

  /** Returns false if the read has to wait for its turn. */
  #answerRedis(call: RpcCall, request: RedisRequest | null, view: ReadView): boolean {
    const fault = blockFault(request);
    if (fault !== null) throw fault;
    if (request === null || !isReadOnly(request, this.#service)) {
      call.answer(encodeReply.redis(call.id, null));
      return true;
    }
    const answer = this.#redis.run(view, request);
    if (answer === null) return false;
    const reply = (): void => call.answer(encodeReply.redis(call.id, fittingReply(asBytes(answer.encoded))));
    if (answer.scripts === null) reply();
    else this.#service.redis.scripts.keep(answer.scripts, this.#principal, reply);
    return true;
  }

  #versionOf({ past }: Pick<GetRequest, 'past'>, view: ReadView): number | null {
    return past === undefined ? null : view.versionAt(past);
  }

  #rangeReply(id: number, { isPartial = false, ...page }: RpcRangePage): Buffer {
    const canRead = this.#host.canRead(clientFeature.refusalDetails);
    return encodeReply.range(id, canRead ? { ...page, isPartial } : page);
  }

  #history(id: number, { key, before, changesMax }: HistoryRequest, view: ReadView): Buffer {
    const limit = Math.min(changesMax, rpcLimits.historyChangesMax);
    let bytes = 0;
    const changes = view
      .history(key, before === 0 ? Infinity : before, limit)
      .filter(({ version, record, previous }, i) => {
        bytes += (record?.value.length ?? 0) + (previous?.value.length ?? 0);
        if (i === 0 && bytes > rpcLimits.readBytesMax)
          throw new KvraftError(
            'TOO_LARGE',
            `the values before and after version ${version} do not fit in one reply: get the key at versions ${version - 1} and ${version}`,
          );
        return i === 0 || bytes <= rpcLimits.pageBytesMax;
      })
      .map(({ version, type, record, previous, stampMs: madeAtMs }) => ({
        ...{ version, type, agoMs: Math.max(0, view.stampMs - madeAtMs) },
        ...{
          record: record && pastRecordOf(record, this.#host, view.stampMs, view),
          previous: previous && pastRecordOf(previous, this.#host, view.stampMs, view),
        },
      }));
    return encodeReply.history(id, changes);
  }

  #get(id: number, request: GetRequest, view: ReadView): Buffer {
    const { keys } = request;
    if (keys.length > rpcLimits.keysMax) {
      throw invalid(`a read can have at most ${rpcLimits.keysMax} keys, not ${keys.length}`);
    }
    let bytes = 0;
    const at = this.#versionOf(request, view);
    const records = view.getAll(keys, at, (record) => {
      if (record === undefined) return null;
      bytes += record.value.length;
      if (bytes > rpcLimits.readBytesMax) {
        const message = `the values exceed ${rpcLimits.readBytesMax} bytes in total: request fewer keys`;
        throw new KvraftError('TOO_LARGE', message);
      }
      return at === null
        ? recordOf(record, this.#host, view.stampMs)
        : pastRecordOf(record, this.#host, view.stampMs, view);
    });
    return encodeReply.get(id, records);
  }
}

function plannedOf({ request }: Read, service: KvService): readonly PlannedRead[] {
  if (request.type === 'get') return request.past === undefined ? request.keys : [];
  const redis = request.type === 'redis' ? request.request : null;
  return redis !== null && blockFault(redis) === null && isReadOnly(redis, service) ? [redis] : [];
}

const needsBarrier = (request: ReadRequest): boolean =>
  request.type === 'history' ||
  request.type === 'access' ||
  request.type === 'redis' ||
  (request.type !== 'range-next' && !request.stale);

/** A range that is read page by page. */
interface OpenRange {
  readonly scan: Scan;
  /** An earlier version, which needs no pin; null for the current one. */
  readonly at: number | null;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  readonly stampMs: number;
  start: string;
  end: string | null;
}

/** The open ranges of one connection. Each reads from a fixed version of the store. */
class RpcRanges {
  readonly #ranges = new Map<number, OpenRange>();
  readonly #host: RpcExecutionHost;

  constructor(host: RpcExecutionHost) {
    this.#host = host;
  }

  /**
   * Opens a range, identified by its request id, and returns its first page. Throws `OVERLOADED` if too many are open.
   */
  open(id: number, request: RangeRequest, view: ReadView, at: number | null): RpcRangePage {
    const { start, end, reverse, keysOnly, entriesMax } = request;
    if (this.#ranges.size >= rpcLimits.rangesMax || this.#ranges.has(id)) {
      const message = `this connection already has ${this.#ranges.size} open ranges: finish or close some first`;
      throw new KvraftError('OVERLOADED', message, { retryable: true });
    }
    const scan = view.scan({ start, end }, { action: 'range', isPartial: true });
    if (at === null) scan.pin();
    else scan.hold(at);
    const range = { scan, at, reverse, keysOnly, stampMs: view.stampMs, start, end };
    this.#ranges.set(id, range);
    return this.#page(id, range, entriesMax);
  }

  /** Returns the next page. Throws `SNAPSHOT_EXPIRED` if the range's version is no longer pinned. */
  next(id: number, entriesMax: number): RpcRangePage {
    const range = this.#ranges.get(id);
    if (range === undefined) {
      throw new KvraftError(
        'SNAPSHOT_EXPIRED',
        'the snapshot for this range has expired: start the range again',
      );
    }
    return this.#page(id, range, entriesMax);
  }

  close(id: number): void {
    this.#ranges.get(id)?.scan.unpin();
    this.#ranges.delete(id);
  }

  closeAll(): void {
    for (const id of this.#ranges.keys()) this.close(id);
  }

  #page(id: number, range: OpenRange, entriesMax: number): RpcRangePage {
    const { scan, at, reverse, keysOnly, start, end, stampMs } = range;
    const limit = Math.min(Math.max(1, entriesMax), rpcLimits.pageEntriesMax);
    const version = at ?? scan.version;
    try {
      const query = { start, end, reverse, keysOnly, limit, bytesMax: rpcLimits.pageBytesMax };
      const { entries, next } = scan.page(query, at === null ? {} : { at });
      const isPartial = !scan.isComplete;
      const records = entries.map(({ key, record }) => ({
        key,
        ...(at === null ? recordOf : pastRecordOf)(record, this.#host, stampMs, scan),
      }));
      if (next === null) this.close(id);
      else if (reverse) range.end = next;
      else range.start = next;
      return { range: next === null ? 0 : id, version, entries: records, isPartial };
    } catch (error) {
      this.close(id);
      throw error;
    }
  }
}
