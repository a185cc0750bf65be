import type { Clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { HpackDecoder, HpackError, TABLE_IS_EMPTY } from '../wire/hpack.ts';
import {
  contentOf,
  errorCode,
  FRAME_BYTES_MAX,
  frameFlag,
  FrameReader,
  frameType,
  FrameWriter,
  Http2Error,
  setting,
  type Frame,
} from '../wire/http2-frames.ts';
import { FrameBudget } from './frame-budget.ts';
import { Http2Stream, NO_TRAILERS, type StreamHost, type StreamReceiver } from './http2-stream.ts';

/** The initial flow-control window of each stream and of the connection. */
const FIRST_WINDOW = 65_535;
const WINDOW_MAX = 2 ** 31 - 1;
/** The receive windows, which exceed the size of the largest request. */
const STREAM_WINDOW = 4 * 1024 * 1024;
const CONNECTION_WINDOW = 16 * 1024 * 1024;
const HEADER_BYTES_MAX = 32 * 1024;
const STREAMS_MAX = 10_000;
/**
 * The limit on streams that a client resets, or makes the server reset, before they are answered: the burst,
 * and the rate per second.
 */
const RESETS = [1_000, 100] as const;
/**
 * The same limit for frames that advance no request: pings, settings, empty data, refused streams, and frames
 * on closed streams.
 */
const IDLE_FRAMES = [10_000, 1_000] as const;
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
  open(stream: Http2Stream, fields: ReadonlyMap<string, string>): StreamReceiver;
  /** Called when `output` has data to send. */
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
  readonly #resets: FrameBudget;
  readonly #idleFrames: FrameBudget;
  #lastStream = 0;
  /** The connection's send window, and the initial send window of each stream. */
  #window = FIRST_WINDOW;
  #streamWindow = FIRST_WINDOW;
  /** True if the client has set its header table size, so the next header block must start with a size update. */
  #owesTableSize = false;
  #receivedBytes = 0;
  #blockedBytes = 0;
  #blockedMessages = 0;
  /** Frames that may arrive on closed streams for free: a window update for each DATA frame sent, and the rest of a request that failed early. */
  #lateFramesAllowed = 0;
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
    this.#resets = new FrameBudget(clock, ...RESETS);
    this.#idleFrames = new FrameBudget(clock, ...IDLE_FRAMES);
    const settings = Buffer.alloc(18);
    writeSetting(settings, 0, 3, STREAMS_MAX);
    writeSetting(settings, 6, setting.initialWindow, STREAM_WINDOW);
    writeSetting(settings, 12, setting.headerBytesMax, HEADER_BYTES_MAX);
    this.output.frame(frameType.settings, 0, 0, settings);
    this.output.frame(frameType.windowUpdate, 0, 0, uint32(CONNECTION_WINDOW - FIRST_WINDOW));
  }

  /** The number of requests whose response is not complete. */
  get openStreams(): number {
    return this.#streams.size;
  }

  /** The response bytes that wait for a window update. */
  get blockedBytes(): number {
    return this.#blockedBytes;
  }

  /** True after a connection error. Further input is ignored. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Processes a chunk of input. Any immediate responses are in `output` when it returns. */
  received(chunk: Buffer): void {
    if (this.#hasFailed) return;
    this.#reader.push(chunk);
    try {
      for (let frame = this.#reader.next(); frame !== null; frame = this.#reader.next()) this.#onFrame(frame);
      if (this.#hasMoreWindow) this.#proceed();
      if (this.#blockedMessages > BLOCKED_MESSAGES_MAX)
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
      this.#lateFramesAllowed++;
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
    if (!hasEnded && !this.#hasFailed) {
      this.#lateFramesAllowed += 2;
      this.output.frame(frameType.resetStream, 0, id, uint32(errorCode.none));
    }
  }

  blocked(bytes: number, messages: number): void {
    this.#blockedMessages += messages;
    this.#blockedBytes += bytes;
  }

  // Frames from the client.

  #onFrame(frame: Frame): void {
    const { type, stream, payload } = frame;
    if (this.#begun !== null && (type !== frameType.continuation || stream !== this.#begun.stream)) {
      throw new Http2Error(errorCode.protocol, 'expected a CONTINUATION frame');
    }
    switch (type) {
      case frameType.data:
        return this.#onData(frame);
      case frameType.headers:
        return this.#onHeaders(frame);
      case frameType.continuation:
        return this.#onContinuation(frame);
      case frameType.resetStream:
        return this.#onReset(this.#known(stream));
      case frameType.settings:
        return this.#onSettings(frame);
      case frameType.ping:
        this.#countIdleFrame();
        if (payload.length !== 8) throw new Http2Error(errorCode.frameSize, 'a PING frame must have 8 bytes');
        if ((frame.flags & frameFlag.ack) === 0) this.output.frame(frameType.ping, frameFlag.ack, 0, payload);
        return;
      case frameType.windowUpdate:
        return this.#onWindow(frame);
      case frameType.pushPromise:
        throw new Http2Error(errorCode.protocol, 'a client must not send PUSH_PROMISE');
      default:
        // PRIORITY, GOAWAY and unknown frame types are ignored.
        this.#countIdleFrame();
    }
  }

  #countIdleFrame(): void {
    if (!this.#idleFrames.take()) throw new Http2Error(errorCode.calmDown, 'too many frames without effect');
  }

  #countReset(): void {
    if (!this.#resets.take()) throw new Http2Error(errorCode.calmDown, 'too many streams were reset');
  }

  #onReset(stream: Http2Stream | null): void {
    if (stream === null) return this.#countIdleFrame();
    this.#countReset();
    stream.hasEnded = true;
    stream.abandon();
  }

  /** Returns the stream, or null if it is closed. Throws if it was never opened. */
  #known(id: number): Http2Stream | null {
    if (id === 0 || id > this.#lastStream) throw new Http2Error(errorCode.protocol, `unknown stream ${id}`);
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
    if (stream === null) return length < FRAME_BYTES_MAX / 2 ? this.#onLateFrame() : undefined;
    if (stream.hasEnded) throw new Http2Error(errorCode.streamClosed, 'data after the end of a stream');
    const isEnd = (frame.flags & frameFlag.endStream) !== 0;
    stream.receivedBytes += length;
    if (!isEnd && stream.receivedBytes >= STREAM_WINDOW / 2) {
      this.output.frame(frameType.windowUpdate, 0, stream.id, uint32(stream.receivedBytes));
      stream.receivedBytes = 0;
    }
    if (content.length > 0) stream.receiver?.received(content);
    else if (!isEnd) this.#countIdleFrame();
    if (isEnd) this.#end(stream);
  }

  /** A frame on a closed stream. */
  #onLateFrame(): void {
    if (this.#lateFramesAllowed > 0) this.#lateFramesAllowed--;
    else this.#countIdleFrame();
  }

  #end(stream: Http2Stream): void {
    stream.hasEnded = true;
    stream.receiver?.ended();
  }

  #onHeaders(frame: Frame): void {
    const isEnd = (frame.flags & frameFlag.endStream) !== 0;
    const block = contentOf(frame);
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
    const fields = this.#fields.decode(block, HEADER_BYTES_MAX);
    if (id <= this.#lastStream) {
      // These are trailers, whose fields are ignored.
      const stream = this.#known(id);
      if (stream?.hasEnded === true)
        throw new Http2Error(errorCode.streamClosed, 'headers after the end of a stream');
      return stream !== null && isEnd ? this.#end(stream) : this.#countIdleFrame();
    }
    if (id % 2 === 0) throw new Http2Error(errorCode.protocol, 'a client must use odd stream ids');
    this.#lastStream = id;
    const stream = new Http2Stream(id, this);
    if (this.#isClosing || this.#streams.size >= STREAMS_MAX) {
      this.#countIdleFrame();
      this.reset(stream, errorCode.refusedStream);
      return;
    }
    this.#streams.set(id, stream);
    const receiver = this.#host.open(stream, fields);
    if (stream.isOver) return;
    stream.receiver = receiver;
    if (isEnd) this.#end(stream);
  }

  #onSettings({ flags, payload }: Frame): void {
    this.#countIdleFrame();
    if ((flags & frameFlag.ack) !== 0) return;
    if (payload.length % SETTING_BYTES !== 0)
      throw new Http2Error(errorCode.frameSize, `each setting must have ${SETTING_BYTES} bytes`);
    if (payload.length > SETTINGS_MAX * SETTING_BYTES)
      throw new Http2Error(
        errorCode.calmDown,
        `too many settings in one frame: the limit is ${SETTINGS_MAX}`,
      );
    for (let at = 0; at < payload.length; at += SETTING_BYTES) {
      const name = payload.readUInt16BE(at);
      if (name === setting.tableBytesMax) this.#owesTableSize = true;
      if (name === setting.initialWindow) this.#changeWindow(payload.readUInt32BE(at + 2));
    }
    this.output.frame(frameType.settings, frameFlag.ack, 0);
  }

  #changeWindow(window: number): void {
    if (window > WINDOW_MAX) throw new Http2Error(errorCode.flowControl, 'the window is too large');
    this.#hasMoreWindow ||= window > this.#streamWindow;
    this.#streamWindow = window;
  }

  #onWindow({ stream: id, payload }: Frame): void {
    if (payload.length !== 4)
      throw new Http2Error(errorCode.frameSize, 'a WINDOW_UPDATE frame must have 4 bytes');
    const more = payload.readUInt32BE(0) & WINDOW_MAX;
    if (more === 0) return this.#countIdleFrame();
    if (id === 0) {
      this.#window += more;
      if (this.#window > WINDOW_MAX) throw new Http2Error(errorCode.flowControl, 'the window is too large');
      this.#hasMoreWindow = true;
      return;
    }
    const stream = this.#known(id);
    if (stream === null) return this.#onLateFrame();
    stream.credit += more;
    if (this.#streamWindow + stream.credit <= WINDOW_MAX) return stream.proceed();
    this.#countReset();
    stream.reset(errorCode.flowControl);
  }

  #proceed(): void {
    this.#hasMoreWindow = false;
    if (this.#blockedBytes === 0) return;
    for (const stream of this.#streams.values()) {
      if (this.#window <= 0) return;
      if (stream.blockedBytes > 0) stream.proceed();
    }
  }

  #fail(code: number, message: string): void {
    this.#hasFailed = true;
    this.#sendGoAway(code, message);
    this.abandon();
  }

  #sendGoAway(code: number, message: string): void {
    this.output.frame(frameType.goAway, 0, 0, uint32(this.#lastStream), uint32(code), Buffer.from(message));
    this.#host.hasOutput();
  }
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

function writeSetting(bytes: Buffer, at: number, name: number, value: number): void {
  bytes.writeUInt16BE(name, at);
  bytes.writeUInt32BE(value, at + 2);
}
