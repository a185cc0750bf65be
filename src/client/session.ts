import { Stopwatch, type Timer } from '../base/clock.ts';
import { KvraftError } from '../common/errors.ts';
import { limits } from '../common/limits.ts';
import { resultsBytes } from '../api/replies.ts';
import { parseReply, type BatchVerdict, type OpResult } from '../api/rpc/rpc-replies.ts';
import type { CallsOptions } from './calls.ts';
import { backoffMs, timings } from './timings.ts';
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

/** The number of keep-alives that an idle session sends per TTL. */
const KEEP_ALIVES = 3;

/** The maximum total size of the calls waiting to be sent. */
const WAITING_BYTES_MAX = 256 * 1024 * 1024;

interface BatchReply {
  readonly verdict: BatchVerdict;
  readonly results: readonly OpResult[];
}

/**
 * Applies writes exactly once, using a session in the replicated state (Raft thesis §6.3). The writes from
 * one event-loop iteration are sent as one batch with a sequence number, and resent until there is a
 * response. The servers apply each number at most once.
 *
 * Each batch also carries the lowest unanswered number, so that the servers can discard the replies below it.
 * This also fences off abandoned numbers: a copy that is still in flight is not applied afterwards.
 */
export class Session implements WriteSource {
  readonly #options: CallsOptions;
  readonly #queue = new WriteQueue();
  /** The batches in flight, in sequence order. May include batches from an expired session. */
  readonly #batches = new Set<WriteBatch>();
  #window: SessionWindow | null = null;
  /** True while a session is being registered or checked. Queued calls wait for the response. */
  #isAsking = false;
  /**
   * True while the servers are deferring writes of large values that did not fit in their log entry. Batches
   * are then sent one at a time, because later batches would overtake the deferred writes.
   */
  #isDeferred = false;
  /** The number of consecutive retryable errors, which determines the length of the pause. */
  #refusals = 0;
  #pauseTimer: Timer | null = null;
  #keepAliveTimer: Timer | null = null;
  #acknowledgeTimer: Timer | null = null;
  /** The delay of `#acknowledgeTimer`. */
  #acknowledgeMs = 0;
  /** Measures roughly how long ago the servers last applied a request from this session. */
  #idle: Stopwatch;
  #sendIsDue = false;
  /** The timers of calls that are waiting to be retried. */
  readonly #postponed = new Set<Timer>();
  #isClosed = false;
  /** The last retryable error, which explains why queued calls are waiting. */
  refusal: KvraftError | null = null;

  constructor(options: CallsOptions) {
    this.#options = options;
    this.#idle = new Stopwatch(options.clock);
  }

  /** Queues a write. `done` is called once, asynchronously. */
  write(request: WriteRequest, done: WriteDone): WriteCall {
    const call = new WriteCall(request, this, done);
    const { bytes } = this.#queue;
    if (!call.isUrgent && bytes > 0 && bytes + call.bytes > WAITING_BYTES_MAX) {
      const message = `too many pending writes (${bytes} bytes): await some of them before starting more`;
      const error = new KvraftError('OVERLOADED', message, { retryable: true });
      this.#options.clock.defer(() => call.settle({ ok: false, error }));
      return call;
    }
    this.#queue.push(call);
    this.#scheduleSend();
    return call;
  }

  /** Called when there is a new connection. Resends the batches whose connection was lost. */
  linked(): void {
    for (const batch of this.#batches)
      if (batch.link === null && batch.retryTimer === null) this.#send(batch);
    this.#scheduleSend();
  }

  /** Called when a call ends before it has a response. */
  dropped(call: WriteCall): void {
    const { batch } = call;
    if (batch === null) this.#queue.remove(call);
    else if (batch.openCalls === 0) this.#remove(batch);
  }

  /** Ends the session, if any. Calls `done` after the reply, or without waiting if there is no connection. */
  close(done: () => void): void {
    this.#isClosed = true;
    this.#pauseTimer?.cancel();
    this.#keepAliveTimer?.cancel();
    this.#acknowledgeTimer?.cancel();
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
    const mayGo = (): boolean => !this.#isDeferred || this.#batches.size === 0 || this.#queue.isUrgent;
    while (window.hasCapacity && !this.#queue.isEmpty && mayGo()) {
      const batch = new WriteBatch(window, this.#queue.take());
      this.#batches.add(batch);
      this.#send(batch);
    }
  };

  // Sending batches.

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
      lowest: window.acknowledge(),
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
        const message = 'this session has too many unacknowledged replies';
        return this.#onError(batch, new KvraftError('OVERLOADED', message, { retryable: true }));
      }
      case 'stale':
        return this.#fail(
          batch,
          new KvraftError('INTERNAL', 'the cluster reports that this call was already completed'),
        );
    }
  }

  #onError(batch: WriteBatch, error: KvraftError): void {
    if (error.outcome === 'not-applied') batch.unsureSends--;
    if (!error.retryable) return this.#refused(batch, error);
    if (!batch.mayBeApplied && error.code === 'QUOTA_EXCEEDED') return this.#postpone(batch, error);
    if (!batch.mayBeApplied) {
      // No server has applied the batch, so requeue its calls. A call that ends before it is resent was
      // definitely not applied.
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

  /** Handles a rate-limit error. Each affected call backs off separately, so that it does not delay other calls. */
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

  /** Handles a permanent error. One call may be the cause, so each is retried alone to avoid failing the others. */
  #refused(batch: WriteBatch, error: KvraftError): void {
    if (batch.mayBeApplied || batch.calls.length === 1) return this.#fail(batch, error);
    for (const call of batch.calls) call.isAlone = true;
    this.#putBack(batch);
  }

  #executed(batch: WriteBatch, results: readonly OpResult[]): void {
    this.#idle = new Stopwatch(this.#options.clock);
    this.#refusals = 0;
    this.refusal = null;
    if (results.length !== batch.ops.length) {
      return this.#fail(
        batch,
        new KvraftError('PROTOCOL', 'the server returned the wrong number of results'),
      );
    }
    this.#remove(batch);
    this.#acknowledgeSoon(batch, resultsBytes(results));
    this.#isDeferred = results.at(-1)?.status === 'deferred' || (this.#isDeferred && this.#queue.hasRetries);
    let at = 0;
    for (const call of batch.calls) {
      const own = results.slice(at, at + call.request.ops.length);
      at += own.length;
      if (own[0]?.status === 'deferred') {
        // This call and those after it were not applied, so resend them in order.
        this.#queue.putBack(call);
      } else if (batch.calls.length > 1 && own.some(({ status }) => status === 'reply-too-large')) {
        // The call was not applied because its result did not fit in the shared reply.
        call.isAlone = true;
        this.#queue.putBack(call);
      } else call.settle({ ok: true, value: own });
    }
  }

  /**
   * Handles an expired session: this attempt was not applied, and no later one will be. If it was the only
   * attempt, the calls continue in a new session. Otherwise, an earlier attempt may have been applied before
   * the session expired. The local clock cannot rule that out, because this machine may have been suspended.
   */
  #expired(batch: WriteBatch): void {
    if (this.#window === batch.window) this.#window = null;
    batch.unsureSends--;
    if (!batch.mayBeApplied) return this.#putBack(batch);
    const message =
      'the session expired while the client was disconnected, so the outcome of the write is unknown';
    this.#fail(batch, new KvraftError('SESSION_EXPIRED', message));
  }

  /** Abandons the batch's sequence number and requeues its calls. */
  #putBack(batch: WriteBatch): void {
    this.#remove(batch);
    for (const call of batch.calls) this.#queue.putBack(call);
  }

  /** Fails the batch's calls. Their outcome is unknown if any attempt may have been applied. */
  #fail(batch: WriteBatch, cause: KvraftError): void {
    const outcome = batch.mayBeApplied ? 'unknown' : cause.outcome;
    // Report the index only for an atomic batch, which holds a single call. In other batches, the index does not refer
    // to one caller's operations.
    const index = batch.atomic && cause.index !== undefined ? { index: cause.index } : {};
    const error = new KvraftError(cause.code, cause.message, { outcome, cause, ...index });
    this.#remove(batch);
    for (const call of batch.calls) call.settle({ ok: false, error });
  }

  #remove(batch: WriteBatch): void {
    batch.retryTimer?.cancel();
    batch.window.remove(batch);
    this.#batches.delete(batch);
    this.#scheduleSend();
  }

  // Managing the session.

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
   * Checks the session after a suspension or an outage, when both it and the connection may be gone. Finding this out
   * with a write would require resending that write, which would make its outcome unknown.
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

  /**
   * The replies that sessions record share a fixed space, and other clients may be waiting for it. The next batch acknowledges a
   * reply. If there is none soon, a keep-alive does, unless the reply is small.
   */
  #acknowledgeSoon({ window, number }: WriteBatch, replyBytes: number): void {
    const [smallBytesMax, mediumBytesMax] = limits.pooledReplyBytesMax;
    if (replyBytes > smallBytesMax) window.awaitAcknowledgment(number);
    if (!window.needsAcknowledgment) return;
    const delayMs = replyBytes > mediumBytesMax ? timings.acknowledgeLargeMs : timings.acknowledgeMs;
    if (this.#acknowledgeTimer !== null && this.#acknowledgeMs <= delayMs) return;
    this.#acknowledgeTimer?.cancel();
    this.#acknowledgeMs = delayMs;
    this.#acknowledgeTimer = this.#options.clock.setTimer(delayMs, () => {
      this.#acknowledgeTimer = null;
      if (window === this.#window && window.needsAcknowledgment) this.#keepAlive(window, () => undefined);
    });
  }

  #keepAlive(window: SessionWindow, done: (error: KvraftError | null) => void): void {
    const link = this.#options.link();
    if (link === null) return;
    const request = { type: 'keep-alive', session: window.id, lowest: window.acknowledge() } as const;
    link.send(request, parseReply.keepAlive, (reply) => {
      if (reply.kind === 'ok' && reply.value) this.#idle = new Stopwatch(this.#options.clock);
      else if (reply.kind === 'ok' && this.#window === window) this.#window = null;
      done(reply.kind === 'error' ? reply.error : null);
    });
  }

  /** Fails all queued calls after a permanent error. */
  #failWaiting(error: KvraftError): void {
    const calls: WriteCall[] = [];
    while (!this.#queue.isEmpty) calls.push(...this.#queue.take());
    for (const call of calls) call.settle({ ok: false, error });
  }

  /**
   * Handles an error that affects all calls: pauses sending if it is retryable, and otherwise fails the queued calls.
   */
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
