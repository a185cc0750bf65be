import type { Clock } from '../../../base/clock.ts';
import type { KvraftError } from '../../../base/errors.ts';
import { unguarded } from '../../../base/guard.ts';
import { limits } from '../../../base/limits.ts';
import type { Admission } from '../../../listeners/admission.ts';
import type { ClientConnection, ConnectionStream } from '../../../listeners/client-connection.ts';
import { FlowControl, type FlowLimits } from '../../../listeners/flow-control.ts';
import type { Gate } from '../../../service/access/gate.ts';
import type { Principal } from '../../../service/access/principal.ts';
import type { LeaderView } from '../../../service/kv-service.ts';
import { grpcCode, refusal, EtcdError } from '../etcd-error.ts';
import { EtcdPrincipals } from '../etcd-principals.ts';
import type { Gateway } from '../gateway/gateway.ts';
import { Http2Reply } from '../gateway/http2-reply.ts';
import { Http2Session, type Http2Host } from '../http2/http2-session.ts';
import { discardBody, type Http2Stream, type StreamReceiver } from '../http2/http2-stream.ts';
import { ServedCall, type CallHost } from '../served-call.ts';
import {
  parseTimeout,
  encodeStatusText,
  GrpcMessageReader,
  PREFIX_BYTES,
  writePrefix,
} from '../wire/grpc-messages.ts';
import { encodeFields } from '../wire/hpack.ts';
import { PREFACE } from '../wire/http2-frames.ts';
import type { Draft } from '../wire/message.ts';
import { encodeMessage, MessageReader } from '../wire/protobuf.ts';
import type { GrpcCounts } from './grpc-counts.ts';
import type { GrpcMethod } from './grpc-method.ts';

/** Requests up to this size are read in full, so that one above etcd's limit gets etcd's error. */
const READ_BYTES_MAX = limits.etcdRequestBytesMax + 512 * 1024;

/** Approximate heap size of a decoded message or list item. */
const ITEM_BYTES = 128;

const HEAD_FIELDS = { ':status': '200', 'content-type': 'application/grpc' } as const;
const HEAD = encodeFields(HEAD_FIELDS);
const DONE = encodeFields({ 'grpc-status': '0' });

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
  readonly requestTimeoutMs: number;
}

const flowLimits: FlowLimits = {
  inFlightBytesMax: limits.connectionInFlightBytesMax,
  unsentBytesMax: 1024 * 1024,
};
/** The limit on the total size of a connection's incomplete requests. */
const AWAITED_BYTES_MAX = 64 * 1024 * 1024;

const UNKNOWN = encodeFields({
  ...{ ':status': '200', 'content-type': 'application/grpc' },
  ...{ 'grpc-status': String(grpcCode.unimplemented), 'grpc-message': 'unknown service or method' },
});

/**
 * An HTTP/2 connection that carries gRPC or JSON calls. It does not use sockets directly. Its owner registers
 * it with `Admission`.
 */
export class GrpcConnection implements ClientConnection, Http2Host, CallHost {
  readonly #setup: GrpcConnectionSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  readonly #session: Http2Session;
  readonly #principals: EtcdPrincipals;
  readonly #calls = new Set<ServedCall>();
  #preambleBytes = 0;
  /** False once no further requests are accepted. The connection then closes after the last response. */
  #isOpen = true;
  #requestBytes = 0;
  #awaitedBytes = 0;
  #sendIsDue = false;
  #waitForCapacity: (() => void)[] = [];
  /** True if `hasCapacity` returned false, so calls must be notified when capacity returns. */
  #lackedCapacity = false;

  constructor(setup: GrpcConnectionSetup, stream: ConnectionStream) {
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = new FlowControl(stream, setup, flowLimits);
    this.#principals = new EtcdPrincipals(setup.gate, stream.peer);
    this.#session = new Http2Session(this, setup.clock);
  }

  // The `ClientConnection` interface.

  received(chunk: Buffer): void {
    this.#flow.received(chunk.length);
    this.#setup.counts.receivedBytes += chunk.length;
    const rest = this.#takePreface(chunk);
    if (rest === null) return this.#stream.destroy();
    if (this.#preambleBytes < PREFACE.length) return;
    this.#flow.clientActed();
    this.#session.received(rest);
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
    for (const call of this.#calls) if (call.isStream) call.breakOff(refusal('stopped'));
    this.#settle();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.#settle();
  }

  shed(sinceMs: number): void {
    this.#flow.shed(sinceMs);
  }

  // The `Http2Host` interface.

  open(stream: Http2Stream, fields: ReadonlyMap<string, string>): StreamReceiver {
    const { clock, requestTimeoutMs, methods, gateway } = this.#setup;
    const url = fields.get(':path') ?? '';
    if (!(fields.get('content-type') ?? '').startsWith('application/grpc')) {
      const method = fields.get(':method') ?? '';
      const host = fields.get(':authority') ?? fields.get('host');
      const headers = { ...Object.fromEntries(fields), ...(host !== undefined && { host }) };
      return gateway.open({ method, url, headers }, new Http2Reply(stream, method), this);
    }
    const timeoutMs = Math.min(parseTimeout(fields.get('grpc-timeout')) ?? Infinity, requestTimeoutMs);
    const method = methods.get(url);
    if (method === undefined) {
      stream.endWith(UNKNOWN);
      return discardBody;
    }
    const call = new GrpcCall(method, stream, this, clock.monotonicMs() + timeoutMs);
    if (fields.get('hasleader') === 'true') call.requireLeader(this.#setup.leader);
    this.identify(fields.get('token') ?? fields.get('authorization'), call.deadlineMs, (principal) =>
      call.begin(principal),
    );
    return call;
  }

  hasOutput(): void {
    if (this.#sendIsDue) return;
    this.#sendIsDue = true;
    this.#setup.clock.defer(this.#sendWaiting);
  }

  // The `CallHost` interface.

  get hasCapacity(): boolean {
    const hasCapacity = this.#flow.hasCapacity(this.#session.output.length + this.#session.blockedBytes);
    this.#lackedCapacity ||= !hasCapacity;
    return hasCapacity;
  }

  identify(
    token: string | undefined,
    deadlineMs: number,
    done: (principal: Principal | EtcdError | KvraftError) => void,
  ): void {
    if (this.#session.blockedBytes > 0 && this.#requestBytes > flowLimits.inFlightBytesMax)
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
    this.#waitForCapacity.push(callback);
  }

  holds(bytes: number): void {
    this.#requestBytes += bytes;
  }

  awaits(bytes: number): void {
    this.#awaitedBytes += bytes;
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
    if (this.#awaitedBytes > AWAITED_BYTES_MAX) this.#stream.destroy();
    if (this.#lackedCapacity && this.hasCapacity) this.#notifyCapacity();
    this.#count();
    if (!this.#isOpen && this.#session.openStreams === 0 && !this.#sendIsDue) this.#flow.end();
  }

  #notifyCapacity(): void {
    this.#lackedCapacity = false;
    const waiting = this.#waitForCapacity;
    this.#waitForCapacity = [];
    for (const callback of waiting) callback();
    for (const call of this.#calls) call.onCapacity();
  }

  /**
   * Updates flow control. A client with blocked responses must still be read, because its window updates
   * arrive on this connection. No further responses are built for it in the meantime.
   */
  #count(): void {
    const { blockedBytes, output } = this.#session;
    const isBlocked = blockedBytes > 0;
    const requestBytes = isBlocked
      ? Math.min(this.#requestBytes, flowLimits.inFlightBytesMax)
      : this.#requestBytes;
    this.#flow.count(this.#awaitedBytes + blockedBytes, requestBytes, output.length);
    this.#flow.regulate(true, isBlocked || this.#awaitedBytes > 0);
  }
}

/** One gRPC request, from its first byte to its status. */
class GrpcCall extends ServedCall {
  readonly #http: Http2Stream;
  readonly #reader = new GrpcMessageReader(READ_BYTES_MAX);
  #hasHead = false;

  constructor(method: GrpcMethod, http: Http2Stream, host: CallHost, deadlineMs: number) {
    super(method, host, deadlineMs);
    this.#http = http;
  }

  received(bytes: Buffer): void {
    if (this.isOver) return;
    const messages = this.#reader.read(bytes);
    this.await(this.#reader.announcedBytes);
    for (const message of messages) {
      if (message.length > limits.etcdRequestBytesMax) return this.breakOff(refusal('requestTooLarge'));
      const reader = new MessageReader(message, limits.protobufItemsMax);
      const request = reader.read(this.method.request);
      if (reader.excess !== null) return this.breakOff(new EtcdError('invalidArgument', reader.excess));
      if (request === null)
        return this.breakOff(new EtcdError('internal', 'grpc: cannot decode the request'));
      this.take(request, message.length + reader.items * ITEM_BYTES);
      if (this.isOver) return;
    }
    if (this.#reader.fault === 'compressed')
      this.breakOff(new EtcdError('unimplemented', 'grpc: compressed requests are not supported'));
    if (this.#reader.fault === 'too-large')
      this.breakOff(
        new EtcdError('resourceExhausted', `grpc: the request exceeds the limit of ${READ_BYTES_MAX} bytes`),
      );
  }

  answer(response: Draft<unknown>): void {
    if (this.isOver) return;
    this.#sendHead();
    const framed = this.#encode(response);
    this.finish(grpcCode.ok);
    this.#http.data(framed, DONE);
  }

  send(response: Draft<unknown>): void {
    if (this.isOver) return;
    this.#sendHead();
    this.#http.data(this.#encode(response));
    this.responded();
  }

  end(): void {
    if (this.isOver) return;
    this.#sendHead();
    this.finish(grpcCode.ok);
    this.#http.end(DONE);
  }

  fail(error: EtcdError | KvraftError): void {
    if (this.isOver) return;
    const { code, message } = this.errorOf(error);
    const status = { 'grpc-status': String(code), 'grpc-message': encodeStatusText(message) };
    this.finish(code);
    if (this.#hasHead) this.#http.end(encodeFields(status));
    else this.#http.endWith(encodeFields({ ...HEAD_FIELDS, ...status }));
  }

  #encode(response: Draft<unknown>): Buffer {
    const framed = encodeMessage(this.method.response, response, PREFIX_BYTES);
    writePrefix(framed);
    return framed;
  }

  #sendHead(): void {
    if (this.#hasHead) return;
    this.#hasHead = true;
    this.#http.headers(HEAD);
  }
}
