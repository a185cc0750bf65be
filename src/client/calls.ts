import type { Clock, Timer } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import type { Fields } from '../common/fields.ts';
import type { Prng } from '../base/prng.ts';
import type { RpcRequest } from '../api/rpc/rpc-requests.ts';
import { backoffMs } from './timings.ts';
import type { Link } from './link.ts';
import type { LinkReply } from './pending-requests.ts';
import { endError, type CallOutcome, type EndCode, type PendingCall } from './pending-call.ts';

export interface CallsOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /** Returns the current connection, or null if there is none. */
  readonly link: () => Link | null;
  /** Called when a server returns a retryable error, before the request is retried. */
  readonly onRefusal: (error: KvraftError) => void;
}

/** A read-only request and the parser for its reply. */
export interface CallRequest<T> {
  readonly request: RpcRequest;
  readonly parse: (fields: Fields) => T;
  /** The deadline on the monotonic clock, or Infinity for none. */
  readonly deadlineMs: number;
  /** True for a long poll, which moves to the new connection when the client switches servers. */
  readonly waits: boolean;
  /** The connection that the request is bound to, or null if any connection will do. */
  readonly only: Link | null;
}

/** `link` is the connection on which the reply arrived. */
export type CallDone<T> = (outcome: CallOutcome<T>, link: Link | null) => void;

/** Sends read-only requests and retries them, on another server if necessary, until they get a response. */
export class Calls {
  readonly #options: CallsOptions;
  readonly #calls = new Set<Call<unknown>>();

  constructor(options: CallsOptions) {
    this.#options = options;
  }

  /** Starts a call. `done` is called once, asynchronously. */
  start<T>(request: CallRequest<T>, done: CallDone<T>): PendingCall {
    const call = new Call(this.#options, request, (outcome, link) => {
      this.#calls.delete(call as Call<unknown>);
      done(outcome, link);
    });
    this.#calls.add(call as Call<unknown>);
    call.send();
    return call;
  }

  /** Called when a new connection becomes the current one. */
  linked(): void {
    for (const call of this.#calls) call.linked();
  }
}

class Call<T> implements PendingCall {
  readonly #options: CallsOptions;
  readonly #request: CallRequest<T>;
  readonly #done: CallDone<T>;
  #link: Link | null = null;
  #id = 0;
  #retryTimer: Timer | null = null;
  #refusals = 0;
  #lastRefusal: KvraftError | null = null;
  #isSettled = false;

  constructor(options: CallsOptions, request: CallRequest<T>, done: CallDone<T>) {
    this.#options = options;
    this.#request = request;
    this.#done = done;
  }

  get deadlineMs(): number {
    return this.#request.deadlineMs;
  }

  send(): void {
    const { request, parse, only } = this.#request;
    const link = only ?? this.#options.link();
    if (link === null) return;
    this.#link = link;
    const id = link.send(request, parse, (reply) => {
      if (id === this.#id && link === this.#link) this.#onReply(link, reply);
    });
    this.#id = id;
  }

  linked(): void {
    if (this.#retryTimer !== null) return;
    if (this.#link !== null) {
      if (!this.#request.waits || this.#link === this.#options.link()) return;
      this.#link.cancel(this.#id);
    }
    this.send();
  }

  end(code: EndCode, cause?: unknown): void {
    if (this.#isSettled) return;
    this.#link?.cancel(this.#id);
    const refusal = this.#lastRefusal;
    const says = code === 'TIMEOUT' && refusal !== null && refusal.code !== 'TIMEOUT';
    this.#settle(
      { ok: false, error: says ? refusal : endError(code, false, cause ?? refusal ?? undefined) },
      null,
    );
  }

  #onReply(link: Link, reply: LinkReply<T>): void {
    this.#link = null;
    if (reply.kind === 'ok') return this.#settle({ ok: true, value: reply.value }, link);
    if (reply.kind === 'lost') return this.#lost();
    const { error } = reply;
    if (!error.retryable) return this.#settle({ ok: false, error }, link);
    this.#options.onRefusal(error);
    this.#lastRefusal = error;
    const { clock, prng } = this.#options;
    this.#retryTimer = clock.setTimer(backoffMs(++this.#refusals, prng), () => {
      this.#retryTimer = null;
      this.send();
    });
  }

  #lost(): void {
    if (this.#request.only === null) return this.send();
    const message = 'lost the connection to the server that holds the snapshot: start again';
    const error = new KvraftError('SNAPSHOT_EXPIRED', message, { retryable: true });
    this.#settle({ ok: false, error }, null);
  }

  #settle(outcome: CallOutcome<T>, link: Link | null): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#retryTimer?.cancel();
    this.#done(outcome, link);
  }
}
