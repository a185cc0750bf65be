import type { Steps } from '../../../base/steps.ts';
import type { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { LeaderView } from '../../service/kv-service.ts';
import type { Call, Receiver, Stream } from './calls.ts';
import { EtcdError, etcdErrorOf, grpcCode, refusal } from './etcd-error.ts';
import type { GrpcMethod } from './grpc/grpc-method.ts';
import type { StreamReceiver } from './http2/http2-stream.ts';
import { MESSAGE_MARGIN_BYTES } from './wire/grpc-messages.ts';
import type { Draft } from './wire/message.ts';

/** The approximate heap overhead of a request, in addition to its message. */
const OVERHEAD_BYTES = 512;
/**
 * The memory limit of one stream. Flow control normally pauses a client far below it, but cannot while the
 * server waits for that client's window update.
 */
const STREAM_BYTES_MAX = 8 * limits.connectionInFlightBytesMax;

export const notOneRequest = (): EtcdError =>
  new EtcdError('internal', 'grpc: a unary call requires exactly one request');

/** The connection interface that a call uses. */
export interface CallHost {
  /** Calls back with the token's principal, or with the error that the call must fail with. */
  identify(
    token: string | undefined,
    deadlineMs: number,
    done: (principal: Principal | EtcdError | KvraftError) => void,
  ): void;
  started(call: ServedCall): void;
  /** Called when a call has completed or was cancelled. */
  finished(call: ServedCall): void;
  /** True if a large unary response, or more output of a streaming call, can be built now. */
  hasCapacity(isStreaming: boolean): boolean;
  /** Calls back when there is capacity for a unary response. */
  whenCapacity(callback: () => void): void;
  /**
   * Reports a change in the memory held by requests. `idleBytes` is the part that the server cannot release by
   * working: open streams, and calls that wait for another client. It is no reason to stop reading.
   */
  holds(bytes: number, idleBytes: number): void;
  /**
   * Reports a change in the size of incomplete requests, and in the part of it that has yet to arrive. Returns false if the connection
   * has no memory for them.
   */
  awaits(bytes: number, missingBytes: number): boolean;
}

/** One call, from its first byte to its response. Subclasses implement the encoding. */
export abstract class ServedCall implements StreamReceiver, Call<unknown>, Stream<unknown> {
  readonly deadlineMs: number;
  onAbandoned: () => void = () => undefined;
  protected readonly method: GrpcMethod;
  protected isOver = false;
  readonly #host: CallHost;
  /** Null until the caller is authenticated. */
  #principal: Principal | null = null;
  /** Requests received before authentication or, for a unary call, before the end of input. */
  #waiting: unknown[] = [];
  #hasEnded = false;
  #receiver: Receiver<unknown> | null = null;
  /** Requests of a stream that its receiver still owes a response for. */
  #unanswered = 0;
  #heldBytes = 0;
  #idleBytes = 0;
  #awaitedBytes = 0;
  #missingBytes = 0;
  /** Set if the client requires a leader. */
  #leader: LeaderView | null = null;
  #ignoreLeader: (() => void) | null = null;

  constructor(method: GrpcMethod, host: CallHost, deadlineMs: number) {
    this.method = method;
    this.#host = host;
    this.deadlineMs = deadlineMs;
    method.counts.started++;
    this.#hold(OVERHEAD_BYTES);
    host.started(this);
  }

  get principal(): Principal {
    return this.#principal as Principal;
  }

  get hasCapacity(): boolean {
    return !this.isBlocked && this.#host.hasCapacity(this.isStream);
  }

  /** True if earlier output of this call waits for the client to open the stream's window. */
  protected abstract get isBlocked(): boolean;

  /** True for a streaming call, which can last indefinitely. */
  get isStream(): boolean {
    return this.method.streams;
  }

  /** True if the response can take arbitrarily long. */
  get takesLong(): boolean {
    return this.method.streams || this.method.waits;
  }

  /**
   * Applies the metadata `hasleader`, before `begin`. The call fails at once if no leader is known, and a stream also
   * fails when the leader is lost later. Clients then try another server.
   */
  requireLeader(leader: LeaderView): void {
    if (leader.isKnown) this.#leader = leader;
    else this.fail(refusal('noLeader'));
  }

  /** Starts the call once its principal is known, or fails it with the authentication error. */
  begin(principal: Principal | EtcdError | KvraftError): void {
    if (this.isOver) return;
    if (principal instanceof Error) return this.fail(principal);
    // A client cannot replace the token of a call in progress.
    this.#principal = this.takesLong ? principal.beyondLoginToken() : principal;
    const { streams, answer } = this.method;
    if (answer === null)
      return this.fail(new EtcdError('unimplemented', 'kvraft does not implement this method'));
    if (streams) {
      this.#ignoreLeader = this.#leader?.onLost(principal.guard, (error) => this.breakOff(error)) ?? null;
      this.#receiver = answer(this);
    }
    this.#proceed();
  }

  // Events from the client.

  abstract received(bytes: Buffer): void;

  ended(): void {
    this.#hasEnded = true;
    if (!this.isStream) this.#hold(0);
    this.#proceed();
  }

  abandoned(): void {
    if (this.isOver) return;
    const receiver = this.#receiver;
    this.finish(grpcCode.cancelled);
    receiver?.abandoned();
    this.onAbandoned();
  }

  drained(): void {
    this.onCapacity();
  }

  /** Called when the connection has capacity again. */
  onCapacity(): void {
    if (this.#receiver !== null && this.hasCapacity) this.#receiver.onCapacity();
  }

  /** Fails the call for a reason outside its handler, and notifies the handler. */
  breakOff(error: EtcdError | KvraftError): void {
    if (this.isOver) return;
    const receiver = this.#receiver;
    this.fail(error);
    receiver?.abandoned();
    this.onAbandoned();
  }

  /** Messages up to this size are read in full, so that a write above the request limit gets etcd's error. */
  protected get messageBytesMax(): number {
    return this.method.requestBytesMax() + MESSAGE_MARGIN_BYTES;
  }

  /** `bytes` is the size of the request in Protocol Buffers. */
  protected isTooLarge(request: unknown, bytes: number): boolean {
    if (bytes <= this.method.requestBytesMax()) return false;
    return bytes > this.messageBytesMax || this.method.onlyReads?.(request) !== true;
  }

  /** Counts a request that exceeds the size limit, and returns its error. */
  protected oversized(error: EtcdError): EtcdError {
    this.#principal?.refused('etcdRequestBytesMax', { command: 'etcd' });
    return error;
  }

  /** Accepts a complete request that uses `bytes` of memory. */
  protected take(request: unknown, bytes: number): void {
    if (this.isOver) return;
    if (this.#heldBytes > STREAM_BYTES_MAX) return this.breakOff(refusal('tooManyRequests'));
    this.#hold(this.isStream ? bytes + OVERHEAD_BYTES : bytes);
    this.#waiting.push(request);
    this.#proceed();
  }

  /** Records that a response of a stream was sent. */
  protected responded(): void {
    if (this.#unanswered === 0 || this.isOver) return;
    this.#unanswered--;
    this.#hold(-OVERHEAD_BYTES);
  }

  /** Sets the size of the incomplete request, and of the part of it that has yet to arrive. */
  protected await(bytes: number, missingBytes = 0): void {
    const change = bytes - this.#awaitedBytes;
    const missingChange = missingBytes - this.#missingBytes;
    if (change === 0 && missingChange === 0) return;
    this.#awaitedBytes = bytes;
    this.#missingBytes = missingBytes;
    if (!this.#host.awaits(change, missingChange) && bytes > 0) this.breakOff(refusal('tooManyRequests'));
  }

  #proceed(): void {
    if (this.#principal === null || this.isOver) return;
    const { streams, answer } = this.method;
    if (!streams) {
      if (!this.#hasEnded) return;
      const [request] = this.#waiting;
      if (this.#waiting.length === 1) answer?.(request, this);
      else this.fail(notOneRequest());
      return;
    }
    if (this.method.answersEach) this.#unanswered += this.#waiting.length;
    for (const request of this.#waiting.splice(0)) this.#receiver?.received(request);
    if (this.#hasEnded) this.#receiver?.ended();
    if (!this.isOver) this.#hold((1 + this.#unanswered) * OVERHEAD_BYTES - this.#heldBytes);
  }

  // Methods for the handler.

  abstract answer(response: Draft<unknown>): void;
  abstract answerInSteps(response: Draft<unknown>): Steps<void>;
  abstract send(response: Draft<unknown>): void;
  abstract end(): void;
  abstract fail(error: EtcdError | KvraftError): void;

  whenCapacity(callback: () => void): void {
    if (this.isOver) return;
    if (this.#host.hasCapacity(false)) callback();
    else this.#host.whenCapacity(() => this.whenCapacity(callback));
  }

  /** Converts an error to the form that the client receives. */
  protected errorOf(error: EtcdError | KvraftError): EtcdError {
    return etcdErrorOf(error, this.#principal?.isSilent);
  }

  /** Ends the call and releases its memory. `code` is its gRPC status. */
  protected finish(code: number): void {
    if (this.isOver) return;
    this.isOver = true;
    const { ended } = this.method.counts;
    ended[code] = (ended[code] ?? 0) + 1;
    this.#ignoreLeader?.();
    this.#receiver = null;
    this.#waiting = [];
    this.#hold(-this.#heldBytes);
    this.await(0);
    this.#host.finished(this);
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    const { streams, waits } = this.method;
    const idleBytesMax = waits ? Infinity : streams || !this.#hasEnded ? OVERHEAD_BYTES : 0;
    const idleBytes = Math.min(this.#heldBytes, idleBytesMax);
    this.#host.holds(bytes, idleBytes - this.#idleBytes);
    this.#idleBytes = idleBytes;
  }
}
