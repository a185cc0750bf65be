import type { Clock } from '../../../../base/clock.ts';
import type { KvraftError } from '../../../../common/errors.ts';
import { unguarded } from '../../../../common/guard.ts';
import { limits } from '../../../../common/limits.ts';
import { longAnswerBytes, type Admission } from '../../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../../listeners/client-connection.ts';
import { FlowControl, type FlowLimits } from '../../../listeners/flow-control.ts';
import type { Gate } from '../../../service/access/gate.ts';
import type { Principal } from '../../../service/access/principal.ts';
import type { LeaderView, RequestSettings } from '../../../service/kv-service.ts';
import { refusal, EtcdError } from '../etcd-error.ts';
import { EtcdPrincipals } from '../etcd-principals.ts';
import type { Gateway } from '../gateway/gateway.ts';
import { Http2Reply } from '../gateway/http2-reply.ts';
import { Http2Session, type Http2Host } from '../http2/http2-session.ts';
import { discardBody, type Http2Stream, type StreamReceiver } from '../http2/http2-stream.ts';
import type { RequestFields } from '../http2/request-fields.ts';
import { TokenBucket } from '../http2/token-bucket.ts';
import type { ServedCall } from '../served-call.ts';
import { parseTimeout } from '../wire/grpc-messages.ts';
import { PREFACE } from '../wire/http2-frames.ts';
import { GrpcCall, trailersOnly, type GrpcCallHost } from './grpc-call.ts';
import type { GrpcCounts } from './grpc-counts.ts';
import type { GrpcMethod } from './grpc-method.ts';

/** The settings that all gRPC connections of a server share. */
export interface GrpcConnectionSetup {
  readonly methods: ReadonlyMap<string, GrpcMethod>;
  /** Serves the requests that are not gRPC. */
  readonly gateway: Pick<Gateway, 'open'>;
  readonly counts: GrpcCounts;
  readonly gate: Gate;
  readonly leader: LeaderView;
  readonly clock: Clock;
  readonly admission: Admission;
  readonly settings: RequestSettings;
}

const flowLimits: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: 1024 * 1024,
  repliesEagerly: true,
};
/**
 * The limit on the total size of a connection's incomplete requests and idle calls, and the same as a multiple of the server's memory for
 * requests. Streams are interleaved, so none of these requests can wait in the socket.
 */
const AWAITED_BYTES_MAX = 64 * 1024 * 1024;
const AWAITED_FACTOR_MAX = 2;
/**
 * The burst, and the rate per second, of the bytes that a connection can have decompressed. A kilobyte of gzip can
 * expand to a megabyte. Each message counts as at least `MESSAGE_COST_BYTES`, for the cost of starting zlib.
 */
const DECOMPRESSED_BYTES = [64 * 1024 * 1024, 64 * 1024 * 1024] as const;
const MESSAGE_COST_BYTES = 1024;

const GRPC_CONTENT_TYPE = /^application\/grpc(?:$|[+;])/;

// The responses to calls that are not started. The HTTP statuses are those of grpc-go.
const UNKNOWN_METHOD = trailersOnly(new EtcdError('unimplemented', 'unknown service or method'));
const NOT_POST = trailersOnly(new EtcdError('internal', 'grpc: the HTTP method must be POST'), 405);
const INVALID_TIMEOUT = trailersOnly(new EtcdError('internal', 'grpc: malformed grpc-timeout'), 400);
const UNKNOWN_ENCODING = trailersOnly(
  new EtcdError('unimplemented', 'grpc: unsupported grpc-encoding; the server supports gzip'),
);

function refuse(stream: Http2Stream, response: Buffer): StreamReceiver {
  stream.endWith(response);
  return discardBody;
}

/**
 * An HTTP/2 connection that carries gRPC or JSON calls. It does not use sockets directly. Its owner registers
 * it with `Admission`.
 */
export class GrpcConnection implements ClientConnection, Http2Host, GrpcCallHost {
  readonly #setup: GrpcConnectionSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  readonly #session: Http2Session;
  readonly #principals: EtcdPrincipals;
  readonly #calls = new Set<ServedCall>();
  #preambleBytes = 0;
  /** False once no further requests are accepted. The connection then closes after the last response. */
  #isOpen = true;
  /** The memory of all calls, and the idle part of it. See `CallHost.holds`. */
  #requestBytes = 0;
  #idleBytes = 0;
  #decompression: TokenBucket | null = null;
  #awaitedBytes = 0;
  #missingBytes = 0;
  #sendIsDue = false;
  #waitForCapacity: (() => void)[] = [];
  /** True if a streaming call found no capacity, so it must be notified when capacity returns. */
  #streamLackedCapacity = false;

  constructor(setup: GrpcConnectionSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = new FlowControl(stream, setup, flowLimits);
    this.#principals = new EtcdPrincipals(setup.gate, stream.peer);
    this.#session = new Http2Session(this, setup.clock);
    this.#flow.onOverflow = ({ message }) => {
      this.client.refused('requestSize', { command: 'pipeline' });
      this.#isOpen = false;
      this.#session.overflowed(message);
    };
  }

  // The `ClientConnection` interface.

  get client(): Principal {
    return this.#principals.current;
  }

  received(chunk: Buffer): void {
    this.#flow.received(chunk.length);
    this.#setup.counts.receivedBytes += chunk.length;
    const rest = this.#takePreface(chunk);
    if (rest === null) return this.#stream.destroy();
    if (this.#preambleBytes < PREFACE.length) return;
    const { blockedBytes } = this.#session;
    this.#session.received(rest);
    // Other input does not show that the client reads its responses.
    if (blockedBytes === 0 || this.#session.blockedBytes < blockedBytes) this.#flow.clientActed();
    if (this.#session.hasFailed) this.#isOpen = false;
    this.#settle();
  }

  ended(): void {
    // gRPC clients never half-close a connection, so treat this as a disconnect.
    this.#session.abandon();
    this.#isOpen = false;
    this.#settle();
  }

  drained(): void {
    this.#flow.clientActed();
    this.#settle();
  }

  closed(): void {
    this.#flow.gone();
    this.#isOpen = false;
    this.#session.abandon();
    this.#session.output.take();
    this.#waitForCapacity = [];
    this.#settle();
  }

  stop(): void {
    this.#isOpen = false;
    this.#session.close();
    for (const call of this.#calls) if (call.takesLong) call.breakOff(refusal('stopped'));
    this.#settle();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.#settle();
  }

  shed(sinceMs: number): boolean {
    return this.#flow.shed(sinceMs);
  }

  // The `Http2Host` interface.

  open(stream: Http2Stream, fields: RequestFields): StreamReceiver {
    const { settings, methods, gateway } = this.#setup;
    const url = fields.get(':path') ?? '';
    const type = fields.get('content-type') ?? '';
    if (type !== 'application/grpc' && !GRPC_CONTENT_TYPE.test(type)) {
      const method = fields.get(':method') ?? '';
      const host = fields.get(':authority') ?? fields.get('host');
      const headers = { ...Object.fromEntries(fields), ...(host !== undefined && { host }) };
      return gateway.open({ method, url, headers }, new Http2Reply(stream, method), this);
    }
    if (fields.get(':method') !== 'POST') return refuse(stream, NOT_POST);
    const timeoutMs = parseTimeout(fields.get('grpc-timeout'));
    if (timeoutMs === null) return refuse(stream, INVALID_TIMEOUT);
    const method = methods.get(url);
    if (method === undefined) return refuse(stream, UNKNOWN_METHOD);
    const encoding = fields.get('grpc-encoding') ?? 'identity';
    if (encoding !== 'identity' && encoding !== 'gzip') return refuse(stream, UNKNOWN_ENCODING);
    const deadlineMs = stream.openedMs + Math.min(timeoutMs, settings.requestTimeoutMs);
    const call = new GrpcCall(method, stream, this, deadlineMs, encoding === 'gzip');
    this.#setup.counts.called(method.streams, fields.get('client-api-version'));
    if (fields.get('hasleader') === 'true') call.requireLeader(this.#setup.leader);
    this.#principals.setUserAgent(fields.get('user-agent'));
    const token = method.ignoresToken ? undefined : (fields.get('token') ?? fields.get('authorization'));
    this.identify(token, call.deadlineMs, (principal) => call.begin(principal));
    return call;
  }

  hasOutput(): void {
    // Count a large response immediately, because other connections may build theirs in the same iteration.
    if (this.#session.output.length + this.#session.blockedBytes >= longAnswerBytes) this.#count();
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#setup.clock.defer(this.#sendWaiting);
  }

  // The `GrpcCallHost` interface.

  hasCapacity(isStreaming: boolean): boolean {
    const session = this.#session;
    const hasCapacity = session.hasCapacity(isStreaming) && this.#flow.hasCapacity(session.output.length);
    this.#streamLackedCapacity ||= isStreaming && !hasCapacity;
    return hasCapacity;
  }

  identify(
    token: string | undefined,
    deadlineMs: number,
    done: (principal: Principal | EtcdError | KvraftError) => void,
  ): void {
    if (this.#needsWindow && this.#requestBytes - this.#idleBytes > flowLimits.inFlightBytesMax)
      done(refusal('tooManyRequests'));
    else this.#principals.identify(token, deadlineMs, done);
  }

  started(call: ServedCall): void {
    this.#calls.add(call);
  }

  finished(call: ServedCall): void {
    this.#calls.delete(call);
  }

  whenCapacity(callback: () => void): void {
    // A paused connection may have to be read again, for its window updates.
    if (this.#waitForCapacity.push(callback) === 1) this.hasOutput();
  }

  holds(bytes: number, idleBytes: number): void {
    this.#requestBytes += bytes;
    this.#idleBytes += idleBytes;
  }

  awaits(bytes: number, missingBytes: number): boolean {
    this.#awaitedBytes += bytes;
    this.#missingBytes += missingBytes;
    // The connection cannot pause while it needs window updates.
    if (this.#flow.isOverdrawn && this.#session.blockedBytes > 0) return false;
    const bytesMax = Math.min(AWAITED_BYTES_MAX, AWAITED_FACTOR_MAX * this.#setup.admission.inFlightBytesMax);
    return bytes <= 0 || this.#awaitedBytes + this.#idleBytes <= bytesMax;
  }

  decompresses(bytes: number): boolean {
    this.#decompression ??= new TokenBucket(this.#setup.clock, ...DECOMPRESSED_BYTES);
    return this.#decompression.take(Math.max(bytes, MESSAGE_COST_BYTES));
  }

  /** True if requests wait for capacity that only a window update may free. */
  get #needsWindow(): boolean {
    return this.#waitForCapacity.length > 0 && this.#session.blockedBytes > 0;
  }

  /** Consumes the connection preface. Returns the rest of the chunk, or null if the client does not speak HTTP/2. */
  #takePreface(chunk: Buffer): Buffer | null {
    const due = PREFACE.subarray(this.#preambleBytes);
    if (due.length === 0) return chunk;
    const head = chunk.subarray(0, due.length);
    if (!due.subarray(0, head.length).equals(head)) return null;
    this.#preambleBytes += head.length;
    return chunk.subarray(head.length);
  }

  /** Sends all output of an event-loop iteration together. */
  readonly #sendWaiting = (): void => {
    this.#sendIsDue = false;
    try {
      this.#settle();
    } catch (error) {
      (this.#stream.guard ?? unguarded).fail(error);
    }
  };

  #settle(): void {
    const { output } = this.#session;
    if (output.length > 0 && !this.#flow.isGone) {
      this.#setup.counts.sentBytes += output.length;
      for (const part of output.take()) this.#stream.write(part);
    }
    this.#notifyCapacity();
    this.#count();
    if (!this.#isOpen && this.#session.openStreams === 0 && !this.#sendIsDue) this.#flow.end();
  }

  #notifyCapacity(): void {
    if (this.#waitForCapacity.length > 0 && this.hasCapacity(false))
      for (const callback of this.#waitForCapacity.splice(0)) callback();
    if (!this.#streamLackedCapacity || !this.hasCapacity(true)) return;
    this.#streamLackedCapacity = false;
    for (const call of this.#calls) call.onCapacity();
  }

  /**
   * Updates flow control. Reading pauses only for requests that complete without further input, because window
   * updates and cancellations arrive on this connection too. If it cannot pause, `identify` refuses new calls.
   */
  #count(): void {
    const { blockedBytes, output } = this.#session;
    const activeBytes = this.#needsWindow ? 0 : this.#requestBytes - this.#idleBytes;
    const { memory } = this.#flow;
    memory.started = this.#awaitedBytes - this.#missingBytes;
    memory.missing = this.#missingBytes;
    memory.requests = activeBytes;
    memory.idle = this.#requestBytes - activeBytes;
    memory.output = output.length;
    memory.withheld = blockedBytes;
    this.#flow.count(true);
  }
}
