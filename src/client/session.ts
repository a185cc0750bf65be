import type { Clock, Timer } from '../base/clock.ts';
import { KvraftError } from '../base/errors.ts';
import type { Prng } from '../base/prng.ts';
import { Stopwatch } from '../base/stopwatch.ts';
import { parseReply, type BatchVerdict, type OpResult } from '../protocols/rpc/wire/rpc-replies.ts';
import { backoffMs } from './backoff.ts';
import type { Link } from './link.ts';
import type { LinkReply } from './pending-requests.ts';
import {
  SessionWindow,
  WriteBatch,
  WriteCall,
  type WriteDone,
  type WriteRequest,
  type WriteSource,
} from './write-call.ts';
import { WriteQueue } from './write-queue.ts';
import { refusalOf } from '../wire/op-failures.ts';

/** A session that is not used is told that it is needed so often within the time that it lives. */
const KEEP_ALIVES = 3;

/** What calls may hold that wait to be sent. */
const WAITING_BYTES_MAX = 256 * 1024 * 1024;

export interface SessionOptions {
  readonly clock: Clock;
  readonly prng: Prng;
  /** The connection that requests are to go to; null while there is none. */
  readonly link: () => Link | null;
  /** A server would not do something now: it is asked for it again. */
  readonly onRefusal: (error: KvraftError) => void;
}

interface BatchReply {
  readonly verdict: BatchVerdict;
  readonly results: readonly OpResult[];
}

/**
 * Executes writes exactly once, by a session in the replicated state (Raft thesis §6.3): what arrives in one turn goes
 * out as one batch under one number, as often as it takes to get an answer, and the servers execute each number once.
 * With each batch goes the lowest number that is not answered, so that the servers may forget the replies below it. A
 * number that is given up is left behind in the same way: no copy of it that is still under way is executed after
 * that.
 */
export class Session implements WriteSource {
  readonly #options: SessionOptions;
  readonly #queue = new WriteQueue();
  /** Sent and not answered, in the order of their numbers; of an earlier session, too, if it expired. */
  readonly #batches = new Set<WriteBatch>();
  #window: SessionWindow | null = null;
  /** Of a new session, or whether there still is one: what waits is not sent before the answer. */
  #isAsking = false;
  /**
   * There are changes of long values that their log entry had no room for: they go on one batch after the other, as what is sent
   * behind them would overtake them.
   */
  #isDeferred = false;
  /** Refusals in a row, after which nothing new is sent for a while. */
  #refusals = 0;
  #pauseTimer: Timer | null = null;
  #keepAliveTimer: Timer | null = null;
  /** Since the servers last executed something of this session, about. */
  #idle: Stopwatch;
  #sendIsDue = false;
  /** Of calls that are sent again later. */
  readonly #postponed = new Set<Timer>();
  #isClosed = false;
  /** Why calls wait: the servers would not take them. */
  refusal: KvraftError | null = null;

  constructor(options: SessionOptions) {
    this.#options = options;
    this.#idle = new Stopwatch(options.clock);
  }

  /** `done` is called once, not inside this call. */
  write(request: WriteRequest, done: WriteDone): WriteCall {
    const call = new WriteCall(request, this, done);
    const { bytes } = this.#queue;
    if (!call.isPressing && bytes > 0 && bytes + call.bytes > WAITING_BYTES_MAX) {
      const message = `calls with ${bytes} bytes wait already: await some before making more`;
      const error = new KvraftError('OVERLOADED', message, { retryable: true });
      this.#options.clock.defer(() => call.settle({ ok: false, error }));
      return call;
    }
    this.#queue.push(call);
    this.#scheduleSend();
    return call;
  }

  /** There is another connection: what nobody can answer any more is sent again. */
  linked(): void {
    for (const batch of this.#batches)
      if (batch.link === null && batch.retryTimer === null) this.#send(batch);
    this.#scheduleSend();
  }

  /** The call ended before it was answered. */
  dropped(call: WriteCall): void {
    const { batch } = call;
    if (batch === null) this.#queue.remove(call);
    else if (batch.openCalls === 0) this.#remove(batch);
  }

  /** Ends the session, if there is one, and calls back when that is known or nobody is there to be told. */
  close(done: () => void): void {
    this.#isClosed = true;
    this.#pauseTimer?.cancel();
    this.#keepAliveTimer?.cancel();
    for (const batch of this.#batches) batch.retryTimer?.cancel();
    for (const timer of this.#postponed) timer.cancel();
    const link = this.#options.link();
    if (this.#window === null || link === null) return this.#options.clock.defer(done);
    link.send({ type: 'end-session', session: this.#window.id }, parseReply.done, done);
  }

  #scheduleSend(): void {
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#options.clock.defer(this.#sendWaiting);
  }

  readonly #sendWaiting = (): void => {
    this.#sendIsDue = false;
    if (this.#isClosed || this.#pauseTimer !== null) return;
    if (this.#queue.isEmpty || this.#options.link() === null || this.#isAsking) return;
    const window = this.#window;
    if (window === null) return this.#register();
    if (window.isEmpty && this.#idle.elapsedMs >= window.ttlMs) return this.#askWhetherAlive(window);
    const mayGo = (): boolean => !this.#isDeferred || this.#batches.size === 0 || this.#queue.isPressing;
    while (window.hasCapacity && !this.#queue.isEmpty && mayGo()) {
      const batch = new WriteBatch(window, this.#queue.take());
      this.#batches.add(batch);
      this.#send(batch);
    }
  };

  // Batches.

  #send(batch: WriteBatch): void {
    const link = this.#options.link();
    if (link === null) return;
    batch.link = link;
    batch.unsureSends++;
    const { window, number, atomic, ops, fence, bringsBack } = batch;
    const request = {
      type: 'batch',
      session: window.id,
      number,
      lowest: window.lowest,
      atomic,
      ops,
      fence,
      ...(bringsBack === true && { bringsBack }),
    } as const;
    link.send(request, parseReply.batch, (reply) => this.#onReply(batch, reply));
  }

  #onReply(batch: WriteBatch, reply: LinkReply<BatchReply>): void {
    if (!this.#batches.has(batch) || this.#isClosed) return;
    batch.link = null;
    if (reply.kind === 'lost') return this.#send(batch);
    if (reply.kind === 'error') return this.#onError(batch, reply.error);
    const { verdict, results } = reply.value;
    switch (verdict) {
      case 'executed':
        return this.#executed(batch, results);
      case 'session-expired':
        return this.#expired(batch);
      case 'window-full': {
        const message = 'the cluster keeps too many replies of this session that it has not confirmed';
        return this.#onError(batch, new KvraftError('OVERLOADED', message, { retryable: true }));
      }
      case 'stale':
        return this.#fail(batch, new KvraftError('INTERNAL', 'the cluster says that this call was answered'));
    }
  }

  #onError(batch: WriteBatch, error: KvraftError): void {
    if (error.outcome === 'not-applied') batch.unsureSends--;
    if (!error.retryable) return this.#refused(batch, error);
    if (!batch.mayBeApplied && error.code === 'QUOTA_EXCEEDED') return this.#postpone(batch, error);
    if (!batch.mayBeApplied) {
      // Nobody has it: its calls are free again, and one that ends before they are sent anew surely did not happen.
      this.#putBack(batch);
      return this.#pause(error);
    }
    this.#options.onRefusal(error);
    batch.refusals++;
    batch.lastRefusal = error;
    batch.retryTimer = this.#later(batch.refusals, () => {
      batch.retryTimer = null;
      this.#send(batch);
    });
  }

  /** There were too many requests for some of its keys. Calls for those wait, each by itself, and hold up no others. */
  #postpone(batch: WriteBatch, error: KvraftError): void {
    const [call] = batch.calls;
    if (call === undefined || batch.calls.length > 1) {
      for (const each of batch.calls) each.isAlone = true;
      return this.#putBack(batch);
    }
    this.#options.onRefusal(error);
    this.#remove(batch);
    call.batch = null;
    call.refusal = error;
    const timer = this.#later(++call.refusals, () => {
      this.#postponed.delete(timer);
      this.#queue.putBack(call);
      this.#scheduleSend();
    });
    this.#postponed.add(timer);
  }

  /** One of the calls may be at fault: each is tried by itself, so that it does not fail the others. */
  #refused(batch: WriteBatch, error: KvraftError): void {
    if (batch.mayBeApplied || batch.calls.length === 1) return this.#fail(batch, refusalOf(batch.ops, error));
    for (const call of batch.calls) call.isAlone = true;
    this.#putBack(batch);
  }

  #executed(batch: WriteBatch, results: readonly OpResult[]): void {
    this.#idle = new Stopwatch(this.#options.clock);
    this.#refusals = 0;
    this.refusal = null;
    if (results.length !== batch.ops.length) {
      return this.#fail(batch, new KvraftError('PROTOCOL', 'a server answered with too few or many results'));
    }
    this.#remove(batch);
    this.#isDeferred = results.at(-1)?.status === 'deferred' || (this.#isDeferred && this.#queue.goesAgain);
    let at = 0;
    for (const call of batch.calls) {
      const own = results.slice(at, at + call.request.ops.length);
      at += own.length;
      if (own[0]?.status === 'deferred') {
        // Not done, and so are those behind it: they go on in their order.
        this.#queue.putBack(call);
      } else if (batch.calls.length > 1 && own.some(({ status }) => status === 'reply-too-large')) {
        // Not done, for want of room in the reply that it shares with others.
        call.isAlone = true;
        this.#queue.putBack(call);
      } else call.settle({ ok: true, value: own });
    }
  }

  /**
   * This send was not executed, and none will be any more. If there was no other one, the calls go on in another session; else that
   * one may have been executed while there was a session. No clock can tell: this machine may have slept.
   */
  #expired(batch: WriteBatch): void {
    if (this.#window === batch.window) this.#window = null;
    batch.unsureSends--;
    if (!batch.mayBeApplied) return this.#putBack(batch);
    const message = 'the client was cut off for so long that the cluster forgot what it had asked for';
    this.#fail(batch, new KvraftError('SESSION_EXPIRED', message));
  }

  /** The number is left behind, and the calls go under another one. */
  #putBack(batch: WriteBatch): void {
    this.#remove(batch);
    for (const call of batch.calls) this.#queue.putBack(call);
  }

  /** Nothing more is known of the batch than before. */
  #fail(batch: WriteBatch, cause: KvraftError): void {
    const outcome = batch.mayBeApplied ? 'unknown' : cause.outcome;
    // Of what goes alone, the place is one among the operations that the program gave.
    const place = batch.atomic && cause.index !== undefined ? { index: cause.index } : {};
    const error = new KvraftError(cause.code, cause.message, { outcome, cause, ...place });
    this.#remove(batch);
    for (const call of batch.calls) call.settle({ ok: false, error });
  }

  #remove(batch: WriteBatch): void {
    batch.retryTimer?.cancel();
    batch.window.remove(batch);
    this.#batches.delete(batch);
    this.#scheduleSend();
  }

  // The session itself.

  #register(): void {
    const link = this.#options.link();
    if (link === null) return;
    this.#isAsking = true;
    link.send({ type: 'register' }, parseReply.register, (reply) => {
      this.#isAsking = false;
      if (this.#isClosed) return;
      if (reply.kind === 'error') return this.#pause(reply.error);
      if (reply.kind === 'ok') {
        const { session, ttlMs } = reply.value;
        this.#window = new SessionWindow(session, ttlMs);
        this.#idle = new Stopwatch(this.#options.clock);
        this.#keepAliveLater(ttlMs);
      }
      this.#scheduleSend();
    });
  }

  /**
   * This machine slept, or was cut off: the session is gone, perhaps, and so is the connection. No write is to find that out: sent
   * a second time, it would have an unknown outcome.
   */
  #askWhetherAlive(window: SessionWindow): void {
    this.#isAsking = true;
    this.#keepAlive(window, (error) => {
      this.#isAsking = false;
      if (this.#isClosed) return;
      if (error !== null) return this.#pause(error);
      this.#scheduleSend();
    });
  }

  #keepAlive(window: SessionWindow, done: (error: KvraftError | null) => void): void {
    const link = this.#options.link();
    link?.send({ type: 'keep-alive', session: window.id }, parseReply.keepAlive, (reply) => {
      if (reply.kind === 'ok' && reply.value) this.#idle = new Stopwatch(this.#options.clock);
      else if (reply.kind === 'ok' && this.#window === window) this.#window = null;
      done(reply.kind === 'error' ? reply.error : null);
    });
  }

  /** Nobody serves this client, however often it asks. */
  #failWaiting(error: KvraftError): void {
    const calls: WriteCall[] = [];
    while (!this.#queue.isEmpty) calls.push(...this.#queue.take());
    for (const call of calls) call.settle({ ok: false, error });
  }

  /** The servers take nothing now: nothing new is sent for a while. */
  #pause(error: KvraftError): void {
    if (!error.retryable) return this.#failWaiting(error);
    this.#options.onRefusal(error);
    this.refusal = error;
    if (this.#pauseTimer !== null) return;
    this.#pauseTimer = this.#later(++this.#refusals, () => {
      this.#pauseTimer = null;
      this.#scheduleSend();
    });
  }

  #keepAliveLater(ttlMs: number): void {
    this.#keepAliveTimer?.cancel();
    this.#keepAliveTimer = this.#options.clock.setTimer(ttlMs / KEEP_ALIVES, () => {
      const window = this.#window;
      if (window === null) return;
      this.#keepAliveLater(ttlMs);
      if (this.#idle.elapsedMs >= ttlMs / KEEP_ALIVES) this.#keepAlive(window, () => undefined);
    });
  }

  #later(failures: number, callback: () => void): Timer {
    const { clock, prng } = this.#options;
    return clock.setTimer(backoffMs(failures, prng), callback);
  }
}
