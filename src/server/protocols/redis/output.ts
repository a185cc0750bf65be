import { ReplyBuffer } from '../../../api/wire/reply-buffer.ts';
import { limits } from '../../../common/limits.ts';
import { longAnswerBytes } from '../../listeners/admission.ts';
import type { ConnectionStream } from '../../listeners/client-connection.ts';
import type { FlowControl } from '../../listeners/flow-control.ts';
import type { RedisSetup } from './redis-client.ts';

/** What the unread messages of a subscriber can exceed. `connectionBuffers` is the server's memory. */
export type BacklogLimit = 'redisSubscriberBytesMax' | 'redisSubscriberSoftBytesMax' | 'connectionBuffers';

/** Collects the replies and messages of one connection, and writes them to its stream. */
export class Output extends ReplyBuffer {
  /** Set by each write to the stream. */
  hasSent = false;
  readonly #setup: RedisSetup;
  readonly #stream: ConnectionStream;
  readonly #flow: FlowControl;
  /** Since when each message has found the soft limit exceeded. */
  #overSoftLimitSinceMs: number | null = null;
  /** The replies after those in the buffer. They are copied together, because each copy is a call into Node.js. */
  #text = '';

  constructor(setup: RedisSetup, stream: ConnectionStream, flow: FlowControl) {
    super();
    this.#setup = setup;
    this.#stream = stream;
    this.#flow = flow;
  }

  override get length(): number {
    return super.length + this.#text.length;
  }

  /** The bytes that the stream has taken, but the client has not. */
  get unsentBytes(): number {
    return this.#stream.unsentBytes;
  }

  /** True if output that can wait should do so, because the client has too much to read. */
  get isBehind(): boolean {
    return this.unsentBytes > 0 && !this.#flow.hasCapacity(this.length, 0);
  }

  /** Returns the limit because of which a subscriber cannot take a message of this size, or null. Call it for each message. */
  exceededLimit(messageBytes: number): BacklogLimit | null {
    const { unsentBytes } = this;
    if (unsentBytes === 0) return (this.#overSoftLimitSinceMs = null);
    const { service, clock, admission } = this.#setup;
    const { redisSubscriberBytesMax, redisSubscriberSoftBytesMax, redisSubscriberSoftMsMax } =
      service.store.settings;
    const bytes = unsentBytes + this.length;
    if (bytes >= (redisSubscriberBytesMax || Infinity)) return 'redisSubscriberBytesMax';
    if (bytes < (redisSubscriberSoftBytesMax || Infinity)) this.#overSoftLimitSinceMs = null;
    else {
      const nowMs = clock.monotonicMs();
      this.#overSoftLimitSinceMs ??= nowMs;
      if (nowMs - this.#overSoftLimitSinceMs > redisSubscriberSoftMsMax) return 'redisSubscriberSoftBytesMax';
    }
    // A raised limit must not take the memory that is reserved for the small replies of other clients.
    const hasMemory =
      bytes < limits.redisUnsentBytesMax ? admission.hasCapacityFor(messageBytes) : admission.hasCapacity;
    return hasMemory ? null : 'connectionBuffers';
  }

  add(reply: string | Uint8Array): void {
    if (typeof reply === 'string') this.#text += reply;
    else {
      this.#copyText();
      this.reserve(reply.length);
      this.put(reply);
    }
  }

  /** Like `add`. A large buffer is sent as it is, because a copy would double its memory. */
  addReply(reply: string | Uint8Array): void {
    if (typeof reply === 'string' || reply.length < longAnswerBytes) return this.add(reply);
    this.send();
    this.#setup.admission.longAnswers.spent();
    if (!this.#flow.isGone) this.#transmit(reply);
  }

  /** Like `add`, for a message that other connections share. Returns true if it was sent at once, to avoid a copy. */
  addShared(message: Uint8Array): boolean {
    const isLong = this.length + message.length >= longAnswerBytes;
    if (isLong) {
      this.send();
      this.#transmit(message);
    } else this.add(message);
    return isLong;
  }

  send(): void {
    if (this.length === 0) return;
    this.#copyText();
    const bytes = this.take();
    if (bytes.length >= longAnswerBytes) this.#setup.admission.longAnswers.spent();
    if (!this.#flow.isGone) this.#transmit(bytes);
  }

  #copyText(): void {
    const text = this.#text;
    if (text === '') return;
    this.#text = '';
    this.reserve(text.length);
    this.longText(text);
  }

  #transmit(bytes: Uint8Array): void {
    this.hasSent = true;
    this.#setup.service.redis.statistics.countOutput(bytes.length);
    this.#stream.write(bytes);
  }
}
