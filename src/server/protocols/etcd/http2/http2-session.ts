import type { Clock } from '../../../../base/clock.ts';
import { messageOf } from '../../../../common/errors.ts';
import { HpackDecoder, HpackError, TABLE_IS_EMPTY } from '../wire/hpack.ts';
import type { HeaderField } from '../wire/hpack-tables.ts';
import {
  contentOf,
  encodeSetting,
  errorCode,
  FRAME_BYTES_MAX,
  frameFlag,
  FrameReader,
  frameType,
  FrameWriter,
  Http2Error,
  setting,
  uint32,
  type Frame,
} from '../wire/http2-frames.ts';
import { BlockedData } from './blocked-data.ts';
import { FloodLimits } from './flood-limits.ts';
import { Http2Stream, NO_TRAILERS, type StreamHost, type StreamReceiver } from './http2-stream.ts';
import { isPseudoField, isValidField, requestFieldsOf, type RequestFields } from './request-fields.ts';

/** The initial flow-control window of each stream and of the connection. */
const FIRST_WINDOW = 65_535;
const WINDOW_MAX = 2 ** 31 - 1;
/** The receive windows, which exceed the size of the largest request. */
const STREAM_WINDOW = 4 * 1024 * 1024;
const CONNECTION_WINDOW = 16 * 1024 * 1024;
const HEADER_BYTES_MAX = 32 * 1024;
const STREAMS_MAX = 10_000;
/** The largest SETTINGS_MAX_FRAME_SIZE that a client can announce. */
const FRAME_SIZE_SETTING_MAX = 2 ** 24 - 1;
/** The limit on entries in one SETTINGS frame, as in nghttp2 by default. */
const SETTINGS_MAX = 32;
const SETTING_BYTES = 6;
/**
 * The limit on responses that wait for a window update. The client is read meanwhile, so it could otherwise
 * request more without bound.
 */
const BLOCKED_MESSAGES_MAX = 100_000;

export interface Http2Host {
  /** Called when a client starts a request with these headers. */
  open(stream: Http2Stream, fields: RequestFields): StreamReceiver;
  /** Called when `output` has data to send, or `blockedBytes` has grown. */
  hasOutput(): void;
}

/**
 * The server side of one HTTP/2 connection (RFC 9113), without a socket. `docs/adr/0026-custom-http2.md`
 * explains why `node:http2` is not used.
 */
export class Http2Session implements StreamHost {
  readonly #host: Http2Host;
  readonly #reader = new FrameReader();
  readonly #fields = new HpackDecoder();
  readonly output = new FrameWriter();
  readonly #streams = new Map<number, Http2Stream>();
  readonly #blocked = new BlockedData();
  readonly #floods: FloodLimits;
  readonly #clock: Clock;
  /** When the current chunk of input arrived. */
  #nowMs = 0;
  #hasSettings = false;
  #lastStream = 0;
  /** The last stream that was not refused. */
  #lastAccepted = 0;
  /** The last header block and its validated fields. Many clients repeat it with every request. */
  #lastList: readonly HeaderField[] = [];
  #lastFields: RequestFields | null = null;
  /** An upper bound on the `credit` of all streams. */
  #creditMax = 0;
  /** The connection's send window, and the initial send window of each stream. */
  #window = FIRST_WINDOW;
  #streamWindow = FIRST_WINDOW;
  /** True if the client has set its header table size, so the next header block must start with a size update. */
  #owesTableSize = false;
  #receivedBytes = 0;
  /**
   * True if a window that affects all streams has grown. The streams are visited once per chunk of input, not
   * once per frame.
   */
  #hasMoreWindow = false;
  /** A header block that awaits CONTINUATION frames. */
  #begun: {
    readonly stream: number;
    readonly isEnd: boolean;
    readonly blocks: Buffer[];
    bytes: number;
  } | null = null;
  /** True once no further streams are accepted. */
  #isClosing = false;
  #hasFailed = false;

  constructor(host: Http2Host, clock: Clock) {
    this.#host = host;
    this.#clock = clock;
    this.#floods = new FloodLimits(clock, STREAMS_MAX);
    this.output.frame(
      frameType.settings,
      0,
      0,
      encodeSetting(setting.streamsMax, STREAMS_MAX),
      encodeSetting(setting.initialWindow, STREAM_WINDOW),
      encodeSetting(setting.headerBytesMax, HEADER_BYTES_MAX),
    );
    this.output.frame(frameType.windowUpdate, 0, 0, uint32(CONNECTION_WINDOW - FIRST_WINDOW));
  }

  /** The number of requests whose response is not complete. */
  get openStreams(): number {
    return this.#streams.size;
  }

  /** The response bytes that wait for a window update. */
  get blockedBytes(): number {
    return this.#blocked.bytes;
  }

  /** True if the windows of the client leave capacity for another unary response, or for more streamed output. */
  hasCapacity(isStreaming: boolean): boolean {
    return this.#blocked.hasCapacity(isStreaming, this.#window > 0);
  }

  /** True after a connection error. Further input is ignored. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Processes a chunk of input. Any immediate responses are in `output` when it returns. */
  received(chunk: Buffer): void {
    if (this.#hasFailed) return;
    this.#nowMs = this.#clock.monotonicMs();
    this.#reader.push(chunk);
    try {
      for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next()) this.#onFrame(frame);
      if (this.#hasMoreWindow) this.#proceed();
      if (this.#blocked.messages > BLOCKED_MESSAGES_MAX)
        throw new Http2Error(errorCode.calmDown, 'too many responses are unread');
    } catch (error) {
      if (!(error instanceof Http2Error) && !(error instanceof HpackError)) throw error;
      this.#fail(error instanceof Http2Error ? error.code : errorCode.compression, messageOf(error));
    }
  }

  /** Stops accepting requests. Those in progress continue. */
  close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#sendGoAway(errorCode.none, '');
  }

  /** Called when the connection has closed. */
  abandon(): void {
    this.#isClosing = true;
    for (const stream of this.#streams.values()) stream.abandon();
  }

  // The `StreamHost` interface.

  sendHeaders({ id }: Http2Stream, fields: Buffer, isEnd: boolean): void {
    if (isEnd) this.#floods.allowReaction();
    const flags = frameFlag.endHeaders | (isEnd ? frameFlag.endStream : 0);
    if (fields === NO_TRAILERS) {
      this.output.frame(frameType.data, frameFlag.endStream, id);
      return this.#host.hasOutput();
    }
    if (this.#owesTableSize) this.output.frame(frameType.headers, flags, id, TABLE_IS_EMPTY, fields);
    else this.output.frame(frameType.headers, flags, id, fields);
    this.#owesTableSize = false;
    this.#host.hasOutput();
  }

  sendData(stream: Http2Stream, data: Buffer, trailers: Buffer | null): number {
    let sent = 0;
    while (sent < data.length) {
      const bytes = Math.min(
        data.length - sent,
        this.#streamWindow + stream.credit,
        this.#window,
        FRAME_BYTES_MAX,
      );
      if (bytes <= 0) break;
      this.output.frame(frameType.data, 0, stream.id, data.subarray(sent, sent + bytes));
      this.#floods.allowReaction();
      stream.credit -= bytes;
      this.#window -= bytes;
      sent += bytes;
    }
    // Flush partial data too, because the client opens its window only after receiving it.
    if (trailers === null || sent < data.length) this.#host.hasOutput();
    else this.sendHeaders(stream, trailers, true);
    return sent;
  }

  reset(stream: Http2Stream, code: number): void {
    stream.hasEnded = true;
    this.output.frame(frameType.resetStream, 0, stream.id, uint32(code));
    this.#host.hasOutput();
  }

  finished({ id, hasEnded }: Http2Stream): void {
    this.#streams.delete(id);
    // The rest of the request is not needed.
    if (!hasEnded && !this.#hasFailed)
      this.output.frame(frameType.resetStream, 0, id, uint32(errorCode.none));
  }

  blocked(stream: Http2Stream, bytes: number, messages: number): void {
    this.#blocked.change(stream, bytes, messages);
    if (bytes > 0) this.#host.hasOutput();
  }

  // Frames from the client.

  #onFrame(frame: Frame): void {
    const { type, flags, stream, payload } = frame;
    if (!this.#hasSettings && (type !== frameType.settings || (flags & frameFlag.ack) !== 0))
      throw new Http2Error(errorCode.protocol, 'the first frame must be SETTINGS');
    if (this.#begun !== null && (type !== frameType.continuation || stream !== this.#begun.stream))
      throw new Http2Error(errorCode.protocol, 'expected a CONTINUATION frame');
    if (stream !== 0 && (type === frameType.settings || type === frameType.ping || type === frameType.goAway))
      throw new Http2Error(errorCode.protocol, `a frame of type ${type} must be on stream 0`);
    switch (type) {
      case frameType.data:
        return this.#onData(frame);
      case frameType.headers:
        return this.#onHeaders(frame);
      case frameType.continuation:
        return this.#onContinuation(frame);
      case frameType.resetStream:
        expectLength(frame, 4, 'RST_STREAM');
        return this.#onReset(this.#known(stream));
      case frameType.settings:
        return this.#onSettings(frame);
      case frameType.ping:
        expectLength(frame, 8, 'PING');
        if ((flags & frameFlag.ack) === 0) this.output.frame(frameType.ping, frameFlag.ack, 0, payload);
        break;
      case frameType.windowUpdate:
        return this.#onWindow(frame);
      case frameType.pushPromise:
        throw new Http2Error(errorCode.protocol, 'a client must not send PUSH_PROMISE');
      case frameType.priority: {
        if (stream === 0)
          throw new Http2Error(errorCode.protocol, 'a PRIORITY frame must not be on stream 0');
        const open = this.#streams.get(stream);
        // Only an open stream can be reset.
        if (open === undefined) expectLength(frame, 5, 'PRIORITY');
        else if (payload.length !== 5) this.#streamError(open, errorCode.frameSize);
        break;
      }
      case frameType.goAway:
        if (payload.length < 8)
          throw new Http2Error(errorCode.frameSize, 'a GOAWAY frame must have at least 8 bytes');
        break;
      default:
      // Unknown frame types are ignored.
    }
    this.#floods.countIdleFrame();
  }

  #onReset(stream: Http2Stream | null): void {
    if (stream === null) return this.#floods.countIdleFrame();
    if (!stream.hasResponded) this.#floods.countReset(this.#nowMs - stream.openedMs);
    stream.hasEnded = true;
    stream.abandon();
  }

  /** Resets a stream on which the client has broken a rule. That counts as a rapid reset, at any age. */
  #streamError(stream: Http2Stream, code: number): void {
    this.#floods.countReset(0);
    stream.reset(code);
  }

  /** Returns the stream, or null if it is closed. Throws if it is idle. */
  #known(id: number): Http2Stream | null {
    if (id % 2 === 0 || id > this.#lastStream)
      throw new Http2Error(errorCode.protocol, `unknown stream ${id}`);
    return this.#streams.get(id) ?? null;
  }

  #onData(frame: Frame): void {
    const { length } = frame.payload;
    const stream = this.#known(frame.stream);
    const content = contentOf(frame);
    this.#receivedBytes += length;
    if (this.#receivedBytes >= CONNECTION_WINDOW / 2) {
      this.output.frame(frameType.windowUpdate, 0, 0, uint32(this.#receivedBytes));
      this.#receivedBytes = 0;
    }
    // Large frames cost little per byte, and megabytes of them may be in flight when a request fails.
    if (stream === null) return length < FRAME_BYTES_MAX / 2 ? this.#floods.countIdleFrame() : undefined;
    if (stream.hasEnded) return this.#streamError(stream, errorCode.streamClosed);
    if (stream.dueBytes !== null && (stream.dueBytes -= content.length) < 0)
      return this.#streamError(stream, errorCode.protocol);
    const isEnd = (frame.flags & frameFlag.endStream) !== 0;
    stream.receivedBytes += length;
    if (!isEnd && stream.receivedBytes >= STREAM_WINDOW / 2) {
      this.output.frame(frameType.windowUpdate, 0, stream.id, uint32(stream.receivedBytes));
      stream.receivedBytes = 0;
    }
    if (content.length > 0) stream.receiver?.received(content);
    else if (!isEnd) this.#floods.countIdleFrame();
    if (isEnd) this.#end(stream);
  }

  #end(stream: Http2Stream): void {
    if (stream.dueBytes !== null && stream.dueBytes > 0) return this.#streamError(stream, errorCode.protocol);
    stream.hasEnded = true;
    stream.receiver?.ended();
  }

  #onHeaders(frame: Frame): void {
    const isEnd = (frame.flags & frameFlag.endStream) !== 0;
    const block = contentOf(frame);
    if (frame.stream % 2 === 0) throw new Http2Error(errorCode.protocol, 'a client must use odd stream ids');
    if ((frame.flags & frameFlag.endHeaders) !== 0) return this.#onFields(frame.stream, isEnd, block);
    this.#begun = { stream: frame.stream, isEnd, blocks: [block], bytes: block.length };
  }

  #onContinuation({ flags, payload }: Frame): void {
    const begun = this.#begun;
    if (begun === null) throw new Http2Error(errorCode.protocol, 'unexpected CONTINUATION frame');
    begun.blocks.push(payload);
    // Count empty frames too, so that their number is bounded.
    begun.bytes += payload.length + 1;
    if (begun.bytes > HEADER_BYTES_MAX)
      throw new Http2Error(errorCode.calmDown, 'the header block is too large');
    if ((flags & frameFlag.endHeaders) === 0) return;
    this.#begun = null;
    this.#onFields(begun.stream, begun.isEnd, Buffer.concat(begun.blocks));
  }

  #onFields(id: number, isEnd: boolean, block: Buffer): void {
    const list = this.#fields.decode(block, HEADER_BYTES_MAX);
    if (id <= this.#lastStream) return this.#onTrailers(this.#known(id), isEnd, list);
    this.#lastStream = id;
    if (list !== this.#lastList) this.#lastFields = requestFieldsOf(list);
    this.#lastList = list;
    const fields = this.#lastFields;
    const stream = new Http2Stream(id, this, this.#nowMs);
    if (fields === null || this.#isClosing || this.#streams.size >= STREAMS_MAX) {
      this.#floods.countIdleFrame();
      return this.reset(stream, fields === null ? errorCode.protocol : errorCode.refusedStream);
    }
    this.#lastAccepted = id;
    const length = fields.get('content-length');
    if (length !== undefined) stream.dueBytes = Number(length);
    this.#streams.set(id, stream);
    // A request that is already complete must not be reset when its response ends.
    stream.hasEnded = isEnd;
    if (isEnd && (stream.dueBytes ?? 0) > 0) return this.#streamError(stream, errorCode.protocol);
    const receiver = this.#host.open(stream, fields);
    if (stream.isOver) return;
    stream.receiver = receiver;
    if (isEnd) this.#end(stream);
  }

  /** The fields of valid trailers are ignored. */
  #onTrailers(stream: Http2Stream | null, isEnd: boolean, list: readonly HeaderField[]): void {
    if (stream === null) {
      // Trailers may have crossed a reset, but only a new request has pseudo-header fields.
      if (list.some(isPseudoField)) throw new Http2Error(errorCode.protocol, 'stream ids must increase');
      this.#floods.countIdleFrame();
    } else if (stream.hasEnded) this.#streamError(stream, errorCode.streamClosed);
    else if (!isEnd || !list.every(isValidField)) this.#streamError(stream, errorCode.protocol);
    else this.#end(stream);
  }

  #onSettings(frame: Frame): void {
    const { flags, payload } = frame;
    this.#floods.countIdleFrame();
    if ((flags & frameFlag.ack) !== 0) return expectLength(frame, 0, 'SETTINGS acknowledgment');
    if (payload.length % SETTING_BYTES !== 0)
      throw new Http2Error(errorCode.frameSize, `each setting must have ${SETTING_BYTES} bytes`);
    if (payload.length > SETTINGS_MAX * SETTING_BYTES)
      throw new Http2Error(
        errorCode.calmDown,
        `too many settings in one frame: the limit is ${SETTINGS_MAX}`,
      );
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const id = payload.readUInt16BE(at);
      const value = payload.readUInt32BE(at + 2);
      if (id === setting.tableBytesMax) this.#owesTableSize = true;
      else if (id === setting.initialWindow) this.#changeWindow(value);
      else if (
        (id === setting.enablePush && value > 1) ||
        (id === setting.frameBytesMax && (value < FRAME_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX))
      )
        throw new Http2Error(errorCode.protocol, `invalid value for setting ${id}: ${value}`);
    }
    this.#hasSettings = true;
    this.output.frame(frameType.settings, frameFlag.ack, 0);
  }

  #changeWindow(window: number): void {
    if (window + this.#creditMax > WINDOW_MAX) {
      this.#creditMax = 0;
      for (const { credit } of this.#streams.values()) this.#creditMax = Math.max(this.#creditMax, credit);
      if (window + this.#creditMax > WINDOW_MAX)
        throw new Http2Error(errorCode.flowControl, 'the window is too large');
    }
    this.#hasMoreWindow ||= window > this.#streamWindow;
    this.#streamWindow = window;
  }

  #onWindow(frame: Frame): void {
    expectLength(frame, 4, 'WINDOW_UPDATE');
    const more = frame.payload.readUInt32BE(0) & WINDOW_MAX;
    if (frame.stream === 0) {
      if (more === 0) throw new Http2Error(errorCode.protocol, 'a window increment must not be 0');
      this.#window += more;
      if (this.#window > WINDOW_MAX) throw new Http2Error(errorCode.flowControl, 'the window is too large');
      this.#hasMoreWindow = true;
      return;
    }
    const stream = this.#known(frame.stream);
    if (stream === null) return this.#floods.countIdleFrame();
    if (more === 0) return this.#streamError(stream, errorCode.protocol);
    stream.credit += more;
    if (this.#streamWindow + stream.credit > WINDOW_MAX)
      return this.#streamError(stream, errorCode.flowControl);
    this.#creditMax = Math.max(this.#creditMax, stream.credit);
    // Otherwise the stream waits for its turn, so that it cannot starve the others of the connection's window.
    if (!this.#hasMoreWindow) stream.proceed();
  }

  #proceed(): void {
    this.#hasMoreWindow = false;
    const { streams } = this.#blocked;
    // A stream that stays blocked reappears at the end of the set.
    let left = streams.size;
    for (const stream of streams) {
      if (this.#window <= 0 || left-- === 0) return;
      stream.proceed();
    }
  }

  /** Fails the connection, because its client has sent too much without reading. */
  overflowed(message: string): void {
    this.#fail(errorCode.calmDown, message);
  }

  #fail(code: number, message: string): void {
    this.#hasFailed = true;
    this.#sendGoAway(code, message);
    this.abandon();
  }

  #sendGoAway(code: number, message: string): void {
    this.output.frame(frameType.goAway, 0, 0, uint32(this.#lastAccepted), uint32(code), Buffer.from(message));
    this.#host.hasOutput();
  }
}

function expectLength({ payload }: Frame, bytes: number, name: string): void {
  if (payload.length !== bytes)
    throw new Http2Error(errorCode.frameSize, `a ${name} frame must have ${bytes} bytes`);
}
