import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import type { ChangeEvent } from '../../kv/change-event.ts';
import { rpcLimits } from './wire/rpc-limits.ts';
import { encodeReply, type RpcEvent } from './wire/rpc-replies.ts';
import type { WatchRequest } from './wire/rpc-requests.ts';
import { bytesOf, everyChange } from '../../service/every-change.ts';
import { ReadScope } from '../../service/access/read-scope.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvReads } from '../../service/kv-reader.ts';
import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import { oldRecordOf, recordOf } from './rpc-records.ts';
import type { KeyTurns, Waiter } from '../../service/key-turns.ts';
import type { WatchHub } from '../../service/watch-hub.ts';
import { Watching, type WatchingParts } from '../../service/watching.ts';
import type { KvService } from '../../service/kv-service.ts';

/** Of one answer: more would hold up everybody else while they are encoded. */
const EVENTS_MAX = 1_024;

/** What the connections of a server have in common. */
interface WatchesSetup {
  readonly service: KvService;
  readonly watchHub: WatchHub;
  readonly turns: KeyTurns;
  readonly clock: Clock;
}

/**
 * What one connection waits for. Each watch is answered once there is something to tell, and none while the client does not take
 * the answers that it has; who waits for a lock is answered when it is his turn.
 */
export class RpcWatches {
  readonly #backend: KvService;
  readonly #clock: Clock;
  readonly #parts: WatchingParts;
  readonly #turns: KeyTurns;
  readonly #host: RpcExecutionHost;
  readonly #principal: Principal;
  readonly #waiting = new Map<number, { fail(error: KvraftError): void }>();
  /** For want of room, they were not told of changes. */
  readonly #behind = new Set<Watching>();

  constructor(
    { service: backend, clock, watchHub, turns }: WatchesSetup,
    host: RpcExecutionHost,
    principal: Principal,
  ) {
    this.#backend = backend;
    this.#clock = clock;
    this.#parts = {
      reads: backend.reads,
      hub: watchHub,
      check: (principal, request) => backend.check(principal, request),
      readBarrier: (deadlineMs, done) => backend.readBarrier(deadlineMs, done),
    };
    this.#turns = turns;
    this.#host = host;
    this.#principal = principal;
  }

  start(call: RpcCall, request: WatchRequest): void {
    if (request.from === 0) return this.#startNow(call, request);
    if (!this.#hasPlaceFor(call)) return;
    const end = (): void => {
      watching.end();
      this.#waiting.delete(call.id);
      this.#behind.delete(watching);
    };
    const fail = (error: KvraftError): void => {
      end();
      call.fail(error);
    };
    const { prefix, from, scope, previous: withPrevious = false } = request;
    const limits = { changesMax: EVENTS_MAX, bytesMax: rpcLimits.pageBytesMax };
    const watched = { principal: this.#principal, prefixes: [prefix], from, scope };
    const parts = { ...this.#parts, withPrevious };
    const watching = new Watching(parts, watched, everyChange(parts, watched, limits), {
      deadlineMs: () => call.deadlineMs,
      hasCapacity: () => this.#host.hasCapacity(),
      postponed: () => this.#behind.add(watching),
      tell: ({ changes }) => {
        const [first] = changes;
        if (first !== undefined && bytesOf(first) > rpcLimits.readBytesMax) return fail(tooLong(first));
        end();
        const { reads } = this.#backend;
        const logTimeMs = this.#backend.logTimeMs;
        const events = changes.map((change) => eventOf(change, logTimeMs, reads));
        const page = { next: watching.next, events, ...sightFor(request, watching.scope) };
        call.answer(encodeReply.watch(call.id, page));
      },
      fail,
    });
    this.#waiting.set(call.id, { fail });
    watching.start();
  }

  /** Answers once there is no such key, and those who came before have been told. */
  startTurn(call: RpcCall, key: string): void {
    if (!this.#hasPlaceFor(call)) return;
    const end = (): void => {
      this.#waiting.delete(call.id);
      this.#turns.remove(waiter);
    };
    const fail = (error: KvraftError): void => {
      end();
      call.fail(error);
    };
    const waiter: Waiter = {
      key,
      who: this.#principal,
      sinceMs: this.#clock.monotonicMs(),
      tell: () => {
        end();
        call.answer(encodeReply.done(call.id));
      },
    };
    const waiting = { fail };
    this.#waiting.set(call.id, waiting);
    this.#backend.readBarrier(call.deadlineMs, (outcome) => {
      if (this.#waiting.get(call.id) !== waiting) return;
      const refusal = outcome.ok
        ? this.#backend.check(this.#principal, { type: 'keys', keys: [key], isStep: true })
        : outcome.error;
      if (refusal === null) this.#turns.add(waiter);
      else fail(refusal);
    });
  }

  /** If not, the call was refused. */
  #hasPlaceFor(call: RpcCall): boolean {
    if (this.#waiting.size >= rpcLimits.watchesMax || this.#waiting.has(call.id)) {
      // Not retryable: those that wait may do so for ever.
      const message = `this client waits for ${this.#waiting.size} watches, locks and elections already: share them, or open another client`;
      call.fail(new KvraftError('OVERLOADED', message));
      return false;
    }
    const refusal = this.#parts.hub.refusal();
    if (refusal !== null) call.fail(refusal);
    return refusal === null;
  }

  onCapacity(): void {
    for (const watching of this.#behind) watching.tryAgain();
    this.#behind.clear();
  }

  cancel(id: number): void {
    this.#waiting.get(id)?.fail(new KvraftError('ABORTED', 'the client does not want to know any more'));
  }

  stop(): void {
    for (const waiting of this.#waiting.values()) {
      waiting.fail(new KvraftError('STOPPED', 'the connection is about to end', { retryable: true }));
    }
  }

  /** Answers at once, from which version on changes are to come. */
  #startNow(call: RpcCall, request: WatchRequest): void {
    this.#backend.readBarrier(call.deadlineMs, (outcome) => {
      const scope = new ReadScope(this.#principal, [request.prefix]);
      const refusal = outcome.ok ? scope.refusal() : outcome.error;
      if (refusal !== null) return call.fail(refusal);
      const next = this.#backend.reads.version + 1;
      call.answer(encodeReply.watch(call.id, { next, events: [], ...sightFor(request, scope.number) }));
    });
  }
}

/** Clients of the first release cannot read it. */
const sightFor = (request: WatchRequest, scope: number): { readonly scope?: number } =>
  request.scope === undefined ? {} : { scope };

const eventOf = (
  { version, type, key, record, previous }: ChangeEvent,
  logTimeMs: number,
  reads: KvReads,
): RpcEvent => ({
  version,
  type,
  key,
  record: record === null ? null : recordOf(record, logTimeMs, reads),
  ...(previous !== undefined && type !== 'flush' && { previous: previous && oldRecordOf(previous) }),
});

/** Two of the longest values have no place in one frame. */
const tooLong = ({ version, key }: ChangeEvent): KvraftError =>
  new KvraftError(
    'TOO_LARGE',
    `change ${version} of ${JSON.stringify(key)} and what was there before are too long to be told together: watch on from version ${version + 1}`,
  );
