import type { Clock } from '../base/clock.ts';
import type { Admission } from './admission.ts';
import type { ConnectionStream } from './client-connection.ts';

export interface FlowLimits {
  /** Bytes of unanswered requests past which a connection is not read. */
  readonly inFlightBytesMax: number;
  /** Bytes of replies that the client has not taken, past which nothing more is read or answered. */
  readonly unsentBytesMax: number;
}

/** The part of what is held for a client that it has to send while it is waited for. */
const PROGRESS = 1 / 16;

/** What one connection makes the server hold, as its admission counts it, and how long that has been up to its client. */
export class HeldBytes {
  protected readonly admission: Admission;
  #bytes = 0;
  #unsentBytes = 0;
  /** Since the client was last said to go on. */
  #receivedBytes = 0;
  /** Since when nothing but the client keeps bytes here: it has to send the rest, or to read. Null when it is not waited for. */
  waitsForClientSinceMs: number | null = null;

  constructor(admission: Admission) {
    this.admission = admission;
  }

  /** Of replies, as last counted. */
  get unsentBytes(): number {
    return this.#unsentBytes;
  }

  /** So many bytes are held now; `unsentBytes` of them are replies that are not sent. */
  hold(bytes: number, unsentBytes: number): void {
    const change = bytes - this.#bytes;
    const unsentChange = unsentBytes - this.#unsentBytes;
    this.#bytes = bytes;
    this.#unsentBytes = unsentBytes;
    if (change !== 0 || unsentChange !== 0) this.admission.adjust(change, unsentChange);
  }

  /**
   * The client has sent so much. Returns whether that is enough to say that it goes on: with a byte now and then nobody keeps
   * the room that a long value takes.
   */
  goesOn(bytes: number): boolean {
    if (this.#unsentBytes > 0) return false;
    this.#receivedBytes += bytes;
    if (this.#receivedBytes < this.#bytes * PROGRESS) return false;
    this.#receivedBytes = 0;
    return true;
  }

  /** Whether the connection is one of those that `AdmittedConnection.shed` asks to go. */
  isToGo(sinceMs: number): boolean {
    return this.waitsForClientSinceMs !== null && this.waitsForClientSinceMs <= sinceMs;
  }
}

/**
 * What one connection holds in memory, and what follows from it: whether its client is read and answered, and whether
 * it is the client's fault that it is held. Its owner says what it holds after whatever may have changed that.
 */
export class FlowControl extends HeldBytes {
  readonly #stream: ConnectionStream;
  readonly #clock: Clock;
  readonly #limits: FlowLimits;
  #isReading = true;
  #hasEnded = false;
  #isGone = false;
  /** A handler has thrown. Nothing counts against the server's limit any more, because it might never be released. */
  #hasFailed = false;
  /** Of unanswered requests, as last counted. */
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

  /** The connection is no more: nothing is written, and nothing is kept for it. */
  get isGone(): boolean {
    return this.#isGone;
  }

  gone(): void {
    this.#isGone = true;
  }

  /** The client has sent or taken what was waited for. */
  clientActed(): void {
    this.waitsForClientSinceMs = null;
  }

  /** The client has sent so much, if not all of what is waited for. */
  received(bytes: number): void {
    if (this.waitsForClientSinceMs !== null && this.goesOn(bytes)) this.clientActed();
  }

  /**
   * Whether a reply of so many bytes may be made now; `heldBytes` are those that were not given to the stream yet. How long a reply will
   * be is asked only where that matters.
   */
  hasCapacity(heldBytes: number, replyBytes = Infinity): boolean {
    if (this.#isGone) return true;
    const hasCapacity = heldBytes + this.#stream.unsentBytes < this.#limits.unsentBytesMax;
    return hasCapacity && this.admission.hasCapacityFor(replyBytes);
  }

  /** Bytes of what the client has started and not finished, of unanswered requests, and of replies held back. */
  count(startedBytes: number, requestBytes: number, heldBytes: number): void {
    if (this.#hasFailed) return;
    const unsentBytes = this.#isGone ? 0 : this.#stream.unsentBytes + heldBytes;
    if (startedBytes + unsentBytes === 0) this.waitsForClientSinceMs = null;
    else this.waitsForClientSinceMs ??= this.#clock.monotonicMs();
    this.#requestBytes = requestBytes;
    this.hold(startedBytes + requestBytes + unsentBytes, unsentBytes);
  }

  /**
   * Reads the client, or not, as the last count says. `takesInput`: whether anything more is wanted at all;
   * `isInMiddle`: it has begun what is counted in whole, and may finish it while others wait.
   */
  regulate(takesInput: boolean, isInMiddle: boolean): void {
    this.#takesInput = takesInput;
    this.#isInMiddle = isInMiddle;
    this.pressureChanged();
  }

  pressureChanged(): void {
    const reads = this.#wantsInput();
    if (reads === this.#isReading || this.#isGone || this.#hasEnded) return;
    this.#isReading = reads;
    if (reads) this.#stream.resume();
    else this.#stream.pause();
  }

  /** See `AdmittedConnection`. */
  shed(sinceMs: number): void {
    if (this.isToGo(sinceMs)) this.#stream.destroy();
  }

  /** Ends the connection once everything that was written is sent. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (!this.#isGone) this.#stream.end();
  }

  #wantsInput(): boolean {
    const { inFlightBytesMax, unsentBytesMax } = this.#limits;
    if (!this.#takesInput) return false;
    if (this.#requestBytes > inFlightBytesMax || this.unsentBytes >= unsentBytesMax) return false;
    return !this.admission.underPressure || this.#isInMiddle;
  }
}
