import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Call, Receiver, Stream } from './calls.ts';
import { EtcdError, etcdErrorOf, grpcCode, refusal } from './etcd-error.ts';
import type { GrpcMethod } from './grpc/grpc-method.ts';
import type { StreamReceiver } from './http2/http2-stream.ts';
import type { Draft } from './wire/message.ts';

/** What a request takes of the heap, about, besides its message. */
const OVERHEAD_BYTES = 512;
/** Flow control normally pauses a client far below this. It cannot while the server waits for a window update from that client. */
const STREAM_BYTES_MAX = 8 * limits.connectionInFlightBytesMax;

const notOneRequest = (): EtcdError => new EtcdError('internal', 'grpc: the client has to send one request');

/** What a call asks of its connection. */
export interface CallHost {
  /** Finds out who sends this token; an error says why the call is not to be answered. */
  identify(
    token: string | undefined,
    deadlineMs: number,
    done: (principal: Principal | EtcdError | KvraftError) => void,
  ): void;
  started(call: ServedCall): void;
  /** It is answered, or not wanted any more. */
  finished(call: ServedCall): void;
  /** Whether an answer may be made that is large. */
  readonly hasCapacity: boolean;
  /** Calls back when there is room. */
  whenCapacity(callback: () => void): void;
  /** So many bytes more are held for a request, or less. */
  holds(bytes: number): void;
  /** So many bytes more belong to a request that has begun to come, or less. */
  awaits(bytes: number): void;
}

/** One request from its first byte to its answer. How both are written is up to those who extend this. */
export abstract class ServedCall implements StreamReceiver, Call<unknown>, Stream<unknown> {
  readonly deadlineMs: number;
  onAbandoned: () => void = () => undefined;
  protected readonly method: GrpcMethod;
  protected isOver = false;
  readonly #host: CallHost;
  /** Null: it is being found out who that is. */
  #principal: Principal | null = null;
  /** What has come before its sender was known, or, where one request has one answer, before its end. */
  #waiting: unknown[] = [];
  #hasEnded = false;
  #receiver: Receiver<unknown> | null = null;
  /** Requests of a stream that its receiver still owes a response for. */
  #unanswered = 0;
  #heldBytes = 0;
  #awaitedBytes = 0;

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
    return this.#host.hasCapacity;
  }

  /** Whether it may go on for ever. */
  get isStream(): boolean {
    return this.method.streams;
  }

  /** Whether its answer may take any time. */
  get takesLong(): boolean {
    return this.method.streams || this.method.waits;
  }

  /** It is known who sends it, or why it is not to be answered. */
  begin(principal: Principal | EtcdError | KvraftError): void {
    if (this.isOver) return;
    if (principal instanceof Error) return this.fail(principal);
    this.#principal = principal;
    const { streams, answer } = this.method;
    if (answer === null) return this.fail(new EtcdError('unimplemented', 'kvraft does not have this method'));
    if (streams) this.#receiver = answer(this);
    this.#goOn();
  }

  // Of the client.

  abstract received(bytes: Buffer): void;

  ended(): void {
    this.#hasEnded = true;
    this.#goOn();
  }

  abandoned(): void {
    const receiver = this.#receiver;
    const isWaited = !this.isOver;
    this.finish(grpcCode.cancelled);
    receiver?.abandoned();
    if (isWaited) this.onAbandoned();
  }

  drained(): void {
    this.#receiver?.onCapacity();
  }

  /** Others of its connection have left it room. */
  onCapacity(): void {
    this.#receiver?.onCapacity();
  }

  /** It cannot go on, through no doing of who answers it: he is told, too. */
  breakOff(error: EtcdError | KvraftError): void {
    const receiver = this.#receiver;
    this.fail(error);
    receiver?.abandoned();
  }

  /** The next request is whole, and takes so many bytes. */
  protected take(request: unknown, bytes: number): void {
    if (this.isOver) return;
    if (!this.isStream && this.#waiting.length > 0) return this.fail(notOneRequest());
    if (this.#heldBytes > STREAM_BYTES_MAX) return this.breakOff(refusal('tooManyRequests'));
    this.#hold(this.isStream ? bytes + OVERHEAD_BYTES : bytes);
    this.#waiting.push(request);
    this.#goOn();
  }

  /** A response of a stream was sent. */
  protected responded(): void {
    if (this.#unanswered === 0 || this.isOver) return;
    this.#unanswered--;
    this.#hold(-OVERHEAD_BYTES);
  }

  /** So much is kept of a request that is not whole. */
  protected await(bytes: number): void {
    if (bytes === this.#awaitedBytes) return;
    this.#host.awaits(bytes - this.#awaitedBytes);
    this.#awaitedBytes = bytes;
  }

  #goOn(): void {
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

  // Of who answers.

  abstract answer(response: Draft<unknown>): void;
  abstract send(response: Draft<unknown>): void;
  abstract end(): void;
  abstract fail(error: EtcdError | KvraftError): void;

  whenCapacity(callback: () => void): void {
    if (this.isOver) return;
    if (this.#host.hasCapacity) callback();
    else this.#host.whenCapacity(() => this.whenCapacity(callback));
  }

  produce(make: () => Draft<unknown>): void {
    this.whenCapacity(() => {
      let response: Draft<unknown>;
      try {
        response = make();
      } catch (error) {
        if (!(error instanceof EtcdError || error instanceof KvraftError)) throw error;
        return this.fail(error);
      }
      this.answer(response);
    });
  }

  /** As its client is told. */
  protected errorOf(error: EtcdError | KvraftError): EtcdError {
    return etcdErrorOf(error, this.#principal?.isSilent);
  }

  /** Nothing more is received or said; `code` is how it ended. */
  protected finish(code: number): void {
    if (this.isOver) return;
    this.isOver = true;
    const { ended } = this.method.counts;
    ended[code] = (ended[code] ?? 0) + 1;
    this.#receiver = null;
    this.#waiting = [];
    this.#hold(-this.#heldBytes);
    this.await(0);
    this.#host.finished(this);
  }

  #hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.#host.holds(bytes);
  }
}
