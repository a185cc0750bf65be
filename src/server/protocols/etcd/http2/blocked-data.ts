import type { Http2Stream } from './http2-stream.ts';

const MIB = 1024 * 1024;
/** Below this many blocked bytes, a connection accepts any output. */
const BYTES_MIN = MIB;
/** The number of large unary responses that can wait for their windows before further ones are held back. */
const RESPONSES_MAX = 4;
/** The total that streaming responses can leave blocked. Each holds at most its last batch of messages. */
const STREAMED_BYTES_MAX = 16 * MIB;

/**
 * The output of a connection that waits for window updates. Unary and streaming responses have separate
 * limits, so that a watch that is not read delays no read.
 */
export class BlockedData {
  /** The streams with blocked data, in the order in which they get a share of the connection's window. */
  readonly streams: Set<Http2Stream> = new Set();
  bytes = 0;
  messages = 0;
  #unaryBytes = 0;
  #unaryResponses = 0;

  /** Records a change in the blocked data of a stream. */
  change(stream: Http2Stream, bytes: number, messages: number): void {
    this.bytes += bytes;
    this.messages += messages;
    if (stream.isUnary) {
      this.#unaryBytes += bytes;
      this.#unaryResponses += messages;
    }
    // A stream that has sent some data moves to the end of the queue.
    if (bytes < 0) this.streams.delete(stream);
    if (stream.blockedBytes > 0) this.streams.add(stream);
  }

  /** True if more output can be built. `hasWindow` is false if the connection's own window is exhausted. */
  hasCapacity(isStreaming: boolean, hasWindow: boolean): boolean {
    if (this.bytes < BYTES_MIN) return true;
    if (isStreaming) return hasWindow && this.bytes - this.#unaryBytes < STREAMED_BYTES_MAX;
    return this.#unaryBytes < BYTES_MIN || (hasWindow && this.#unaryResponses < RESPONSES_MAX);
  }
}
