import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { rangeOf } from '../../../api/transaction.ts';
import type { ChangeEvent } from '../../../state/format/change-event.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService } from '../../service/kv-service.ts';
import { bytesOf, readChanges, type ChangePage } from '../../service/watch/pages.ts';
import type { Watch } from '../../service/watch/watch.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import { oldRecordOf, recordOf } from './rpc-records.ts';
import { rpcLimits } from '../../../api/rpc/rpc-limits.ts';
import { encodeReply, type RpcEvent, type RpcWatchPage } from '../../../api/rpc/rpc-replies.ts';
import type { WatchRequest } from '../../../api/rpc/rpc-requests.ts';

/** Encoding more events at once would delay other requests. */
const PAGE_LIMITS = { changesMax: 1_024, bytesMax: rpcLimits.pageBytesMax };

/** The `watch` and `turn` requests of one connection. Each is a long poll with one reply. */
export class RpcWatches {
  readonly #service: KvService;
  readonly #clock: Clock;
  readonly #host: RpcExecutionHost;
  readonly #principal: Principal;
  /** The pending requests, by id. */
  readonly #waiting = new Map<number, { readonly call: RpcCall; close(): void }>();
  readonly #blocked = new Set<Watch<ChangePage>>();
  /**
   * For each position returned to the client, the replies that it has not resumed from yet, and the earliest `since` of their watches.
   * A request that resumes from such a position is not a new watch.
   */
  readonly #positions = new Map<string, { count: number; since: number }>();

  constructor(
    { service, clock }: { service: KvService; clock: Clock },
    host: RpcExecutionHost,
    principal: Principal,
  ) {
    this.#service = service;
    this.#clock = clock;
    this.#host = host;
    this.#principal = principal;
  }

  start(call: RpcCall, request: WatchRequest): void {
    const { prefix, from, scope, previous: withPrevious = false } = request;
    const principal = this.#principal;
    if (from === 0) {
      return this.#service.watch.position(principal, rangeOf(prefix), call.deadlineMs, (position) =>
        position instanceof KvraftError
          ? call.fail(position)
          : this.#answer(call, request, position.next - 1, { ...position, events: [] }),
      );
    }
    if (!this.#accepts(call)) return;
    const since = this.#takePosition(prefix, from);
    const isResumed = since !== undefined;
    const opened = this.#service.watch.open<ChangePage>(
      {
        principal,
        ranges: [rangeOf(prefix)],
        from,
        scope,
        isResumed,
        since,
        withPrevious,
        wantsProgress: true,
      },
      {
        read: (cursor) => readChanges(cursor, PAGE_LIMITS),
        hasCapacity: () => this.#host.hasCapacity(),
        blocked: () => this.#blocked.add(watch),
        deliver: ({ changes, next }) => {
          const [first] = changes;
          if (first !== undefined && bytesOf(first) > rpcLimits.readBytesMax)
            return this.#fail(call.id, tooLarge(first));
          this.#end(call.id);
          const events = changes.map((change) => eventOf(change, this.#service, this.#host));
          this.#answer(call, request, watch.since, { next, events, scope: watch.scope.number });
        },
        fail: (error) => this.#fail(call.id, error),
      },
    );
    if (opened instanceof KvraftError) return call.fail(opened);
    const watch: Watch<ChangePage> = opened;
    const close = (): void => {
      watch.close();
      this.#blocked.delete(watch);
    };
    this.#waiting.set(call.id, { call, close });
  }

  startTurn(call: RpcCall, key: string): void {
    if (!this.#accepts(call)) return;
    const { id, deadlineMs } = call;
    const request = { principal: this.#principal, key, sinceMs: this.#clock.monotonicMs(), deadlineMs };
    const close = this.#service.watch.waitForLock(request, (refusal) => {
      if (refusal !== null) return this.#fail(id, refusal);
      this.#end(id);
      call.answer(encodeReply.done(id));
    });
    this.#waiting.set(id, { call, close });
  }

  onCapacity(): void {
    for (const watch of this.#blocked) watch.resume();
    this.#blocked.clear();
  }

  cancel(id: number): void {
    this.#fail(id, new KvraftError('ABORTED', 'the client cancelled the request'));
  }

  stop(): void {
    for (const id of this.#waiting.keys())
      this.#fail(id, new KvraftError('STOPPED', 'the connection is closing', { retryable: true }));
  }

  /** Fails the call if the connection is at its limit. */
  #accepts(call: RpcCall): boolean {
    if (this.#waiting.size < rpcLimits.watchesMax && !this.#waiting.has(call.id)) return true;
    // Not retryable: the other requests can wait indefinitely.
    const message = `this client already has ${this.#waiting.size} pending watches, locks and elections: share them, or open another client`;
    call.fail(new KvraftError('OVERLOADED', message));
    return false;
  }

  #answer(
    call: RpcCall,
    request: WatchRequest,
    since: number,
    { scope, ...page }: Required<RpcWatchPage>,
  ): void {
    const name = this.#nameOf(request.prefix, page.next);
    const known = this.#positions.get(name) ?? { count: 0, since };
    this.#positions.set(name, { count: known.count + 1, since: Math.min(known.since, since) });
    // Evict the oldest position, because a client that closes a watch between two requests does not report that.
    const [oldest = ''] = this.#positions.size > rpcLimits.watchesMax ? this.#positions.keys() : [];
    this.#positions.delete(oldest);
    // The reply has a scope only if the request has one.
    call.answer(encodeReply.watch(call.id, request.scope === undefined ? page : { ...page, scope }));
  }

  /** Returns the `since` of the watch that has reached this position, or undefined if none has. */
  #takePosition(prefix: string, from: number): number | undefined {
    const name = this.#nameOf(prefix, from);
    const known = this.#positions.get(name);
    if (known !== undefined && --known.count === 0) this.#positions.delete(name);
    return known?.since;
  }

  #nameOf(prefix: string, version: number): string {
    return `${this.#principal.userId}/${version}/${prefix}`;
  }

  #end(id: number): void {
    this.#waiting.get(id)?.close();
    this.#waiting.delete(id);
  }

  #fail(id: number, error: KvraftError): void {
    const call = this.#waiting.get(id)?.call;
    this.#end(id);
    call?.fail(error);
  }
}

const eventOf = (
  { version, type, key, record, previous }: ChangeEvent,
  service: KvService,
  host: RpcExecutionHost,
): RpcEvent => ({
  version,
  type,
  key,
  record: record === null ? null : recordOf(record, host, service.logTimeMs, service.store),
  ...(previous !== undefined && type !== 'flush' && { previous: previous && oldRecordOf(previous, host) }),
});

const tooLarge = ({ version, key }: ChangeEvent): KvraftError =>
  new KvraftError(
    'TOO_LARGE',
    `change ${version} of ${JSON.stringify(key)} and the previous value do not fit in one reply: continue the watch from version ${version + 1}`,
  );
