import type { Clock } from '../../../../base/clock.ts';
import { errorCode, Http2Error } from '../wire/http2-frames.ts';
import { TokenBucket } from './token-bucket.ts';

/** A request that is cancelled sooner than this was not worth sending. */
const RAPID_MS = 5;

/**
 * Limits the frames of one connection that cost the server more than the client. Frames that react to the
 * server's output are free, so the limits do not depend on how busy a client is. Each `count` method throws an
 * `Http2Error` once its limit is exceeded.
 */
export class FloodLimits {
  readonly #rapidResets: TokenBucket;
  readonly #cancellations: TokenBucket;
  readonly #idleFrames: TokenBucket;
  #freeFrames = 0;

  constructor(clock: Clock, streamsMax: number) {
    this.#rapidResets = new TokenBucket(clock, 1_000, 100);
    this.#cancellations = new TokenBucket(clock, streamsMax, 1_000);
    this.#idleFrames = new TokenBucket(clock, 10_000, 1_000);
  }

  /**
   * Allows two idle frames for a DATA frame or the end of a response. Clients react with a PING (grpc-go
   * measures the bandwidth this way), and with a WINDOW_UPDATE or RST_STREAM on a stream that has closed.
   */
  allowReaction(): void {
    this.#freeFrames += 2;
  }

  /** Counts a frame that advances no request, such as a PING, empty DATA, or a frame on a closed stream. */
  countIdleFrame(): void {
    if (this.#freeFrames > 0) this.#freeFrames--;
    else if (!this.#idleFrames.take())
      throw new Http2Error(errorCode.calmDown, 'too many frames without effect');
  }

  /**
   * Counts a request that was reset `ageMs` after it started, and before any response. Its work may continue,
   * but no longer counts toward the limit on concurrent streams.
   */
  countReset(ageMs: number): void {
    const bucket = ageMs < RAPID_MS ? this.#rapidResets : this.#cancellations;
    if (!bucket.take()) throw new Http2Error(errorCode.calmDown, 'too many streams were reset');
  }
}
