import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { unguarded } from '../../common/guard.ts';
import { limits } from '../../common/limits.ts';
import type { Admission } from './admission.ts';
import type { ConnectionStream } from './client-connection.ts';

export interface FlowLimits {
  /** A connection stops reading when its pending requests exceed this many bytes. */
  readonly inFlightBytesMax: number;
  /** A connection stops reading and replying when its unsent replies reach this many bytes. */
  readonly unsentBytesMax: number;
  /** True if small replies are built even beyond `unsentBytesMax`, so that they count toward the limit of a pipeline. */
  readonly repliesEagerly?: boolean;
}

/** The fraction of its reserved memory that a client must send to count as making progress. */
const PROGRESS = 1 / 16;

/** A paused client that has read nothing for this long may be unable to read before it has sent its whole pipeline. */
const DEADLOCK_MS = 2_000;

/**
 * Reports one connection's memory use to `Admission`, and tracks how long the connection has been waiting for
 * its client.
 */
export class HeldBytes {
  protected readonly admission: Admission;
  #bytes = 0;
  #unsentBytes = 0;
  /** Bytes received since the client last counted as making progress. */
  #receivedBytes = 0;
  /**
   * When the connection started waiting for the client to finish a request or to read replies. Null if it is
   * not waiting.
   */
  waitsForClientSinceMs: number | null = null;

  constructor(admission: Admission) {
    this.admission = admission;
  }

  /** The bytes of unsent replies, as last reported. */
  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  /** Sets the connection's memory use to `bytes`, of which `unsentBytes` are unsent replies. */
  hold(bytes: number, unsentBytes: number): void {
    const change = bytes - this.#bytes;
    const unsentChange = unsentBytes - this.#unsentBytes;
    this.#bytes = bytes;
    this.#unsentBytes = unsentBytes;
    if (change !== 0 || unsentChange !== 0) this.admission.adjust(change, unsentChange);
  }

  /**
   * Records received bytes, and returns true if they amount to progress. A trickle of bytes must not let a
   * client keep the memory reserved for a large value.
   */
  madeProgress(bytes: number): boolean {
    if (this.#unsentBytes > 0) return false;
    this.#receivedBytes += bytes;
    if (this.#receivedBytes < this.#bytes * PROGRESS) return false;
    this.#receivedBytes = 0;
    return true;
  }

  /** True if `AdmittedConnection.shed` should close this connection. */
  isStalledSince(sinceMs: number): boolean {
    return this.waitsForClientSinceMs !== null && this.waitsForClientSinceMs <= sinceMs;
  }
}

/**
 * Per-connection flow control. From the connection's memory use, it decides whether to read and reply, and
 * whether the client is stalled. The owner must call `count` after anything that can change the memory use.
 */
export class FlowControl extends HeldBytes {
  /**
   * If set, a client that sends without reading can queue `limits.pipelineBytesMax`. Beyond that this is called, and must send the
   * error and end the connection.
   */
  onOverflow: ((error: KvraftError) => void) | null = null;
  #deadlockTimer: Timer | null = null;
  /** True while the connection reads requests although the client reads no replies. */
  #readsAhead = false;
  readonly #stream: ConnectionStream;
  readonly #clock: Clock;
  readonly #limits: FlowLimits;
  #isReading = true;
  #hasEnded = false;
  #isGone = false;
  /** True once a handler has thrown. The connection's memory is then no longer counted, because it might never be released. */
  #hasFailed = false;
  /** The bytes of pending requests, as last reported. */
  #requestBytes = 0;
  #takesInput = true;
  #isInMiddle = false;

  constructor(
    stream: ConnectionStream,
    { admission, clock }: { readonly admission: Admission; readonly clock: Clock },
    limits: FlowLimits,
  ) {
    super(admission);
    this.#stream = stream;
    this.#clock = clock;
    this.#limits = limits;
    if (stream.guard === undefined) return;
    stream.guard.onFailure = () => {
      this.#hasFailed = true;
      this.hold(0, 0);
    };
  }

  /** True once the connection has closed. Output is then discarded. */
  get isGone(): boolean {
    return this.#isGone;
  }

  gone(): void {
    this.#isGone = true;
    this.#deadlockTimer?.cancel();
  }

  /** Resets the stall timer, because the client has completed a request or read replies. */
  clientActed(): void {
    this.waitsForClientSinceMs = null;
  }

  /** Records the receipt of part of a request. */
  received(bytes: number): void {
    if (this.waitsForClientSinceMs !== null && this.madeProgress(bytes)) this.clientActed();
  }

  /**
   * True if a reply of `replyBytes` can be built now. `heldBytes` are replies not yet written to the stream.
   * Callers pass the reply's size only if an unlimited reply does not fit.
   */
  hasCapacity(heldBytes: number, replyBytes = Infinity): boolean {
    if (this.#isGone) return true;
    const hasCapacity = heldBytes + this.#stream.unsentBytes < this.#limits.unsentBytesMax;
    return hasCapacity && this.admission.hasCapacityFor(replyBytes);
  }

  /**
   * Reports the bytes of the incomplete request, of pending requests, and of replies not yet written to the stream.
   * `idleBytes` count only toward the server's limit, and never pause this connection by themselves.
   */
  count(startedBytes: number, requestBytes: number, heldBytes: number, idleBytes = 0): void {
    if (this.#hasFailed) return;
    const unsentBytes = this.#isGone ? 0 : this.#stream.unsentBytes + heldBytes;
    if (startedBytes + unsentBytes === 0) this.waitsForClientSinceMs = null;
    else this.waitsForClientSinceMs ??= this.#clock.monotonicMs();
    this.#requestBytes = requestBytes;
    this.hold(startedBytes + requestBytes + idleBytes + unsentBytes, unsentBytes);
  }

  /**
   * Pauses or resumes reading according to the last `count`. `takesInput` is false if no more input is
   * wanted. `isInMiddle` is true during a value whose full length is already counted, which can be finished
   * even under pressure. With `awaitsServer`, it waits for the connection's earlier requests, which must be sure
   * to end: a pipeline of large values is always in the middle of one, and would otherwise never pause.
   */
  regulate(takesInput: boolean, isInMiddle: boolean, awaitsServer = false): void {
    this.#takesInput = takesInput;
    this.#isInMiddle = isInMiddle && !awaitsServer;
    if (awaitsServer && this.unsentBytes === 0) this.clientActed();
    this.pressureChanged();
  }

  pressureChanged(): void {
    if (this.#readsAhead && this.unsentBytes === 0) this.#readsAhead = false;
    const reads = this.#wantsInput();
    if (!reads) this.#watchForDeadlock();
    if (reads === this.#isReading || this.#isGone || this.#hasEnded) return;
    this.#isReading = reads;
    if (reads) this.#stream.resume();
    else this.#stream.pause();
  }

  /** See `AdmittedConnection`. */
  shed(sinceMs: number): boolean {
    const isStalled = this.isStalledSince(sinceMs);
    if (isStalled) this.#stream.destroy();
    return isStalled;
  }

  /** Closes the connection after flushing all output. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (!this.#isGone) this.#stream.end();
  }

  /** The server waits for the client to read, and the client may be waiting for the server to read. */
  #watchForDeadlock(): void {
    const { onOverflow, unsentBytes } = this;
    if (onOverflow === null || this.#deadlockTimer !== null || unsentBytes < this.#limits.unsentBytesMax)
      return;
    if (!this.#takesInput || this.#isGone || this.#hasEnded) return;
    const sinceMs = this.waitsForClientSinceMs;
    const check = (): void => {
      this.#deadlockTimer = null;
      if (this.#hasEnded) return;
      if (this.waitsForClientSinceMs === sinceMs && this.unsentBytes === unsentBytes) {
        if (this.#isPipelineFull) return onOverflow(pipelineTooLong());
        this.#readsAhead = true;
      }
      this.pressureChanged();
    };
    this.#deadlockTimer = this.#clock.setTimer(DEADLOCK_MS, () =>
      (this.#stream.guard ?? unguarded).run(check),
    );
  }

  get #isPipelineFull(): boolean {
    const replyBytes = this.#limits.repliesEagerly === true ? this.unsentBytes : 0;
    return this.#requestBytes + replyBytes > limits.pipelineBytesMax;
  }

  #wantsInput(): boolean {
    const { inFlightBytesMax, unsentBytesMax } = this.#limits;
    if (!this.#takesInput) return false;
    const isFull = this.#readsAhead
      ? this.#isPipelineFull
      : this.#requestBytes > inFlightBytesMax || this.unsentBytes >= unsentBytesMax;
    if (isFull) return false;
    return !this.admission.underPressure || this.#isInMiddle;
  }
}

const pipelineTooLong = (): KvraftError =>
  new KvraftError(
    'TOO_LARGE',
    `the pipeline exceeds ${limits.pipelineBytesMax} bytes, and the rest of it was not executed: read replies while sending`,
  );
