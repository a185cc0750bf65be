import type { Clock, Timer } from '../../base/clock.ts';
import { KvraftError } from '../../common/errors.ts';
import { unguarded } from '../../common/guard.ts';
import { limits } from '../../common/limits.ts';
import type { Admission } from './admission.ts';
import type { ConnectionStream } from './client-connection.ts';
import type { Intake, IntakeReader } from './intake.ts';

export interface FlowLimits {
  /** A connection stops reading when its pending requests exceed this many bytes. */
  readonly inFlightBytesMax: number;
  /** A connection stops reading and replying when its unsent replies reach this many bytes. */
  readonly unsentBytesMax: number;
  /** True if small replies are built even beyond `unsentBytesMax`, so that they count toward the limit of a pipeline. */
  readonly repliesEagerly?: boolean;
}

/** What a connection holds, in bytes. Each protocol sets the parts that it has. */
class ConnectionMemory {
  /** What has arrived of the requests that need more input. */
  started = 0;
  /** What those requests have announced, and has not arrived. It is counted once there is memory for it. */
  missing = 0;
  /** Complete requests that have not been answered. */
  requests = 0;
  /** True if those requests wait for another client, so that the server cannot finish them by itself. */
  isBlocked = false;
  /** Counts only toward the server's limit, and never pauses this connection by itself. */
  idle = 0;
  /** Replies that are not yet written to the stream. */
  output = 0;
  /** Replies that wait for a message from the client, such as an HTTP/2 window update. The connection must keep reading. */
  withheld = 0;
}

/** The most that one read delivers. */
export const READ_BYTES_MAX = 64 * 1_024;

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

  /** Sets the connection's memory use to `bytes`, of which `unsentBytes` are unsent replies. Returns true if that is a change. */
  hold(bytes: number, unsentBytes: number): boolean {
    const change = bytes - this.#bytes;
    const unsentChange = unsentBytes - this.#unsentBytes;
    this.#bytes = bytes;
    this.#unsentBytes = unsentBytes;
    if (change === 0 && unsentChange === 0) return false;
    this.admission.adjust(change, unsentChange);
    return true;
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
 * whether the client is stalled. After anything that can change that use, the owner must update `memory` and call `count`.
 */
export class FlowControl extends HeldBytes implements IntakeReader {
  readonly memory: ConnectionMemory = new ConnectionMemory();
  /**
   * If set, a client that sends without reading can queue `limits.pipelineBytesMax`. Beyond that this is called, and must send the
   * error and end the connection.
   */
  onOverflow: ((error: KvraftError) => void) | null = null;
  #deadlockTimer: Timer | null = null;
  /** True while the connection reads requests although the client reads no replies. */
  #readsAhead = false;
  readonly #stream: Omit<ConnectionStream, 'write'>;
  readonly #clock: Clock;
  readonly #limits: FlowLimits;
  readonly #intake: Intake;
  #isReading = true;
  #hasEnded = false;
  #isGone = false;
  /** True once a handler has thrown. The connection's memory is then no longer counted, because it might never be released. */
  #hasFailed = false;
  #wasShed = false;
  #takesInput = true;
  /** The parts of the memory as last reported. `#outputBytes` includes the stream's. */
  #startedBytes = 0;
  /** The input that the connection can still read against its reservation. */
  #reservedBytes = 0;
  #requestBytes = 0;
  #workingBytes = 0;
  #outputBytes = 0;
  /** The size of the request that the last input belonged to. It stands in for the size of the next, which is unknown until it is read. */
  #recentBytes = 0;
  /** True while the connection waits for a turn, or has it. */
  #isQueued = false;
  /** The incomplete requests that the connection can be left with after its turn. */
  #leftBytesMax = 0;

  constructor(
    stream: Omit<ConnectionStream, 'write'>,
    { admission, clock }: { readonly admission: Admission; readonly clock: Clock },
    limits: FlowLimits,
  ) {
    super(admission);
    this.#stream = stream;
    this.#clock = clock;
    this.#limits = limits;
    this.#intake = admission.intake;
    if (stream.guard === undefined) return;
    stream.guard.onFailure = () => {
      this.#hasFailed = true;
      this.#report(0, 0, 0);
      this.hold(0, 0);
      this.#leaveQueue();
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
    this.#recentBytes = this.#startedBytes + bytes;
    const used = Math.min(this.#reservedBytes, bytes);
    if (used > 0) this.#report(this.#startedBytes, this.#reservedBytes - used, this.#workingBytes);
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

  /** True if the connection has no memory for more requests. One that cannot stop reading must refuse them. */
  get isOverdrawn(): boolean {
    return this.#intake.overflows && this.#intake.turn !== this;
  }

  /** Reports `memory`, and pauses or resumes reading. `takesInput` is false if no more input is wanted. */
  count(takesInput: boolean): void {
    if (this.#hasFailed) return;
    const { started, missing, requests, output, withheld } = this.memory;
    const hasCompleted = requests > this.#requestBytes || started < this.#startedBytes;
    this.#takesInput = takesInput;
    this.#requestBytes = requests;
    this.#outputBytes = this.#isGone ? 0 : this.#stream.unsentBytes + output;
    if (started + missing + this.#outputBytes + withheld === 0) this.waitsForClientSinceMs = null;
    else this.waitsForClientSinceMs ??= this.#clock.monotonicMs();
    // The last read of a turn can begin another request. If that is large, it is finished too, or turns would add up.
    const endsTurn = this.#intake.turn === this && hasCompleted && started <= this.#leftBytesMax;
    this.#charge(!this.#intake.underPressure || (this.#intake.turn === this && !endsTurn));
    if (endsTurn) this.#leaveQueue();
    this.pressureChanged();
  }

  pressureChanged(): void {
    if (this.#readsAhead && this.#outputBytes === 0) this.#readsAhead = false;
    const wantsInput = this.#wantsInput();
    if (this.#isQueued || this.#intake.underPressure) this.#updateQueue(wantsInput);
    const reads =
      wantsInput && (this.#readsWithoutTurn() || (this.#intake.turn === this && this.#workingBytes === 0));
    if (!reads) this.#watchForDeadlock();
    if (reads === this.#isReading || this.#isGone || this.#hasEnded) return;
    this.#isReading = reads;
    if (!reads) return this.#stream.pause();
    // The client could not send in the meantime.
    if (this.waitsForClientSinceMs !== null && this.unsentBytes === 0)
      this.waitsForClientSinceMs = this.#clock.monotonicMs();
    this.#stream.resume();
  }

  /** See `AdmittedConnection`. A client that the server does not read is not to blame for its incomplete request. */
  shed(sinceMs: number): boolean {
    if (this.#wasShed || !this.isStalledSince(sinceMs) || (!this.#isReading && this.unsentBytes === 0))
      return false;
    this.#wasShed = true;
    this.#stream.destroy();
    this.pressureChanged();
    return true;
  }

  // The `IntakeReader` interface.

  get startedBytes(): number {
    return this.#startedBytes;
  }

  get hasLargeRequest(): boolean {
    return this.#startedBytes + this.memory.missing > this.#intake.smallBytesMax;
  }

  takeTurn(): void {
    this.#leftBytesMax = Math.max(this.#startedBytes, READ_BYTES_MAX);
    this.#charge(true);
    this.pressureChanged();
  }

  /** Closes the connection after flushing all output. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    if (!this.#isGone) this.#stream.end();
  }

  /** The server waits for the client to read, and the client may be waiting for the server to read. */
  #watchForDeadlock(): void {
    const { onOverflow } = this;
    const unsentBytes = this.#outputBytes;
    if (onOverflow === null || this.#deadlockTimer !== null || unsentBytes < this.#limits.unsentBytesMax)
      return;
    if (!this.#takesInput || this.#isGone || this.#hasEnded) return;
    const sinceMs = this.waitsForClientSinceMs;
    const check = (): void => {
      this.#deadlockTimer = null;
      if (this.#hasEnded) return;
      if (this.waitsForClientSinceMs === sinceMs && this.#outputBytes === unsentBytes) {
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
    const replyBytes = this.#limits.repliesEagerly === true ? this.#outputBytes : 0;
    return this.#requestBytes + replyBytes > limits.pipelineBytesMax;
  }

  #wantsInput(): boolean {
    const { inFlightBytesMax, unsentBytesMax } = this.#limits;
    if (!this.#takesInput) return false;
    const isFull = this.#readsAhead
      ? this.#isPipelineFull
      : this.#requestBytes > inFlightBytesMax || this.#outputBytes >= unsentBytesMax;
    return !isFull;
  }

  /** A value that was counted waits for the connection's earlier requests, or a pipeline of values would never pause. */
  #readsWithoutTurn(): boolean {
    const intake = this.#intake;
    const { missing, withheld } = this.memory;
    if (!intake.underPressure || withheld > 0) return true;
    const bytes = Math.max(this.#recentBytes, this.#startedBytes + missing) + this.#requestBytes;
    if (this.#workingBytes > 0) return bytes <= intake.smallBytesMax && intake.admits(bytes);
    return this.#reservedBytes > 0 ? !intake.overflows : !this.hasLargeRequest && intake.admits(bytes);
  }

  #updateQueue(wantsInput: boolean): void {
    const intake = this.#intake;
    const isOpen = wantsInput && !this.#isGone && !this.#hasEnded && !this.#hasFailed && !this.#wasShed;
    const needsInput = isOpen && intake.underPressure && this.#startedBytes + this.memory.missing > 0;
    const isQueued =
      needsInput && (intake.turn === this || (this.#workingBytes === 0 && !this.#readsWithoutTurn()));
    if (!isQueued) return this.#leaveQueue();
    if (this.#isQueued) return;
    this.#isQueued = true;
    intake.join(this);
  }

  #leaveQueue(): void {
    if (!this.#isQueued) return;
    this.#isQueued = false;
    this.#intake.leave(this);
  }

  /** With `reserves`, what is missing of the requests is counted in full. Otherwise only what was counted before. */
  #charge(reserves: boolean): void {
    const { started, missing, requests, isBlocked, idle, withheld } = this.memory;
    const reserved = reserves ? missing : Math.min(this.#reservedBytes, missing);
    const unsentBytes = this.#outputBytes + withheld;
    this.#report(started, reserved, isBlocked ? 0 : requests);
    // The parts can change although their sum does not.
    if (!this.hold(started + reserved + requests + idle + unsentBytes, unsentBytes)) this.#intake.settle();
  }

  #report(started: number, reserved: number, working: number): void {
    this.#intake.count(
      started - this.#startedBytes,
      reserved - this.#reservedBytes,
      working - this.#workingBytes,
    );
    this.#startedBytes = started;
    this.#reservedBytes = reserved;
    this.#workingBytes = working;
  }
}

const pipelineTooLong = (): KvraftError =>
  new KvraftError(
    'TOO_LARGE',
    `the pipeline exceeds ${limits.pipelineBytesMax} bytes, and the rest of it was not executed: read replies while sending`,
  );
