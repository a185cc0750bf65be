import { limits } from '../../common/limits.ts';
import type { ReplyBuffer } from '../../api/wire/reply-buffer.ts';
import { longAnswerBytes } from './admission.ts';
import type { ClientConnection, ConnectionStream } from './client-connection.ts';
import { FlowControl, type FlowLimits } from './flow-control.ts';
import type { Principal } from '../service/access/principal.ts';
import { GroupExecution, type GroupExecutionHost, type GroupExecutionSetup } from './group-execution.ts';
import type { RequestHandler } from './request-handler.ts';
import { RequestQueue } from './request-queue.ts';
import type { ListenerOptions } from './socket-listener.ts';
import type { RequestSettings } from '../service/kv-service.ts';

/** The settings that all connections of a listener share, for any protocol. */
export interface RequestConnectionSetup extends GroupExecutionSetup, FlowLimits {}

export const defaultInFlightBytesMax: number = limits.connectionInFlightBytesMax;
export const defaultUnsentBytesMax = 1_024 * 1_024;

/** The options of a listener for a protocol with ordered requests. */
export interface RequestListenerOptions extends ListenerOptions, GroupExecutionSetup {}

/** Returns the limits of a parser, with sizes of keys and values that follow the settings. */
export const withSizesOf = <Limits>(fixed: Limits, settings: RequestSettings): Limits => ({
  ...fixed,
  get keyBytesMax() {
    return settings.keyBytesMax;
  },
  get valueBytesMax() {
    return settings.valueBytesMax;
  },
});

/** Turns the bytes of one connection into requests. */
export interface RequestParser<Request> {
  /** True if the parser will produce no more requests, so the connection must close. */
  readonly closed: boolean;
  /** The size that the incomplete request will have once it is complete. */
  readonly announcedBytes: number;
  /** The part of `announcedBytes` that has yet to arrive. */
  readonly missingBytes: number;
  /** Appends the requests that `chunk` completes to `out`. The parser takes ownership of the chunk. */
  parse(chunk: Buffer, out: Request[]): void;
}

/** The protocol-specific parts of one connection. */
export interface ConnectionProtocol<Request> {
  readonly parser: RequestParser<Request>;
  /** The buffer to which the handler writes replies. */
  readonly replies: ReplyBuffer;
  readonly handler: RequestHandler<Request>;
  readonly principal: Principal;
}

/** The approximate heap overhead of a request, in addition to its input bytes. */
const requestOverheadBytes = 128;

/**
 * One client connection: it parses input, passes requests to the service and writes replies, all within the
 * memory limits. It does not use sockets directly. Its owner registers it with `Admission` and delivers its
 * events.
 */
export class RequestConnection<Request> implements ClientConnection, GroupExecutionHost {
  readonly client: Principal;
  readonly #setup: RequestConnectionSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  readonly #queue = new RequestQueue<Request>();
  readonly #replies: ReplyBuffer;
  readonly #execution: GroupExecution<Request>;
  /** Null once input is closed. The connection then answers the requests already received, and closes. */
  #parser: RequestParser<Request> | null;

  constructor(
    setup: RequestConnectionSetup,
    stream: ConnectionStream,
    { parser, replies, handler, principal }: ConnectionProtocol<Request>,
  ) {
    this.client = principal;
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = new FlowControl(stream, setup, setup);
    this.#parser = parser;
    this.#replies = replies;
    this.#execution = new GroupExecution(setup, this.#queue, handler, this, principal);
    this.#flow.onOverflow = (error) => {
      principal.refused('requestSize', { command: 'pipeline' });
      this.#execution.refuseRest(error);
      this.progressed();
    };
  }

  received(chunk: Buffer): void {
    const parser = this.#parser;
    if (parser === null) return;
    this.#flow.received(chunk.length);
    const requests: Request[] = [];
    const startedBytes = parser.announcedBytes - parser.missingBytes;
    parser.parse(chunk, requests);
    if (requests.length > 0) {
      const bytes = startedBytes + chunk.length + requests.length * requestOverheadBytes;
      this.#queue.push(requests, bytes, this.#setup.clock.monotonicMs());
      this.#flow.clientActed();
    }
    if (parser.closed) this.#parser = null;
    this.progressed();
  }

  /** Handles a half-close. An incomplete request is discarded. */
  ended(): void {
    this.#parser = null;
    this.progressed();
  }

  drained(): void {
    if (this.#flow.unsentBytes === 0) return;
    this.#flow.clientActed();
    this.progressed();
  }

  /** Handles a disconnect. Writes that were already received still execute. */
  closed(): void {
    this.#flow.gone();
    this.#parser = null;
    this.#execution.abandon();
    this.progressed();
  }

  stop(): void {
    this.ended();
  }

  pressureChanged(): void {
    this.#flow.pressureChanged();
  }

  onCapacity(): void {
    this.progressed();
  }

  shed(sinceMs: number): boolean {
    return this.#flow.shed(sinceMs);
  }

  hasCapacity(replyBytes?: number): boolean {
    return this.#flow.hasCapacity(this.#replies.length, replyBytes);
  }

  closeInput(): void {
    this.#parser = null;
  }

  progressed(): void {
    do {
      this.#execution.run();
      this.#sendWaiting();
    } while (this.#execution.hasCapacityAgain);
    const parser = this.#parser;
    const { memory } = this.#flow;
    memory.missing = parser?.missingBytes ?? 0;
    memory.started = (parser?.announcedBytes ?? 0) - memory.missing;
    memory.requests = this.#queue.bytes;
    memory.output = this.#replies.length;
    this.#flow.count(parser !== null);
    if (parser === null && this.#execution.isIdle) this.#flow.end();
  }

  #sendWaiting(): void {
    if (this.#replies.length === 0) return;
    const bytes = this.#replies.take();
    if (bytes.length >= longAnswerBytes) this.#setup.admission.longAnswers.spent();
    if (!this.#flow.isGone) this.#stream.write(bytes);
  }
}
