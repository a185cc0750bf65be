import type { Clock } from '../../../base/clock.ts';
import { RingQueue } from '../../../base/ring-queue.ts';
import { PAYLOAD_BYTES_MAX, RingReader, RingWriter, SPARE_BYTES, type TakeRecord } from './byte-ring.ts';

/** The two rings between a pair of threads. The other thread has the same rings with their roles swapped. */
export interface PipeMemory {
  readonly incoming: SharedArrayBuffer;
  readonly outgoing: SharedArrayBuffer;
}

export interface PipeOptions {
  readonly clock: Clock;
  readonly memory: PipeMemory;
  /** Makes the other end call `woken`. */
  readonly wake: () => void;
  /** Receives incoming records. */
  readonly receive: TakeRecord;
}

/** A connection that goes through a pipe. */
export interface ThreadConnection {
  readonly clock: Clock;
  readonly pipe: ThreadPipe;
  readonly number: number;
}

interface Record {
  readonly kind: number;
  readonly connection: number;
  readonly payload: Uint8Array;
}

const NO_BYTES = new Uint8Array(0);

/** Copying a larger payload takes long enough to delay other connections. */
const SHORT_BYTES_MAX = 16 * 1_024;

/**
 * One end of a pipe between two threads. Records sent in one event-loop iteration arrive as a batch, which
 * costs one wake-up message, or none if the other end is awake. Small records overtake large ones, except
 * those of the same connection.
 */
export class ThreadPipe {
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #receive: TakeRecord;
  readonly #writer: RingWriter;
  readonly #reader: RingReader;
  /** Small records that do not fit in the ring yet. */
  readonly #short = new RingQueue<Record>();
  /** The chunks of large payloads, and later records of the same connections. */
  readonly #long = new RingQueue<Record>();
  /** The number of records in `#long` for each connection. */
  readonly #behind = new Map<number, number>();
  #waitingBytes = 0;
  #isPublishing = false;
  /** True if this end will read again in the next iteration without being woken. */
  #isReading = false;
  #isClosed = false;
  /** Called when all queued records have been written to the ring. */
  onDrained = (): void => undefined;

  constructor({ clock, memory, wake, receive }: PipeOptions) {
    this.#clock = clock;
    this.#wake = wake;
    this.#receive = receive;
    this.#writer = new RingWriter(memory.outgoing);
    this.#reader = new RingReader(memory.incoming);
  }

  /** The payload bytes that are queued and not yet in the ring. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** The caller must not modify `payload` afterwards. */
  send(kind: number, connection: number, payload: Uint8Array = NO_BYTES): void {
    if (payload.length > SHORT_BYTES_MAX || this.#behind.has(connection)) {
      this.#sendBehind(kind, connection, payload);
    } else if (this.#short.length > 0 || !this.#writer.write(kind, connection, payload)) {
      this.#short.push({ kind, connection, payload });
      this.#waitingBytes += payload.length;
    }
    if (this.#isPublishing) return;
    this.#isPublishing = true;
    this.#clock.defer(this.#publish);
  }

  /** Called when the other end has sent records or freed space. */
  woken(): void {
    if (this.#short.length + this.#long.length > 0) this.#publish();
    this.#read();
  }

  /** Called when the other end has exited. Its unread records are dropped. */
  close(): void {
    this.#isClosed = true;
  }

  #sendBehind(kind: number, connection: number, payload: Uint8Array): void {
    let at = 0;
    do {
      const part = payload.subarray(at, at + PAYLOAD_BYTES_MAX);
      this.#long.push({ kind, connection, payload: part });
      this.#behind.set(connection, (this.#behind.get(connection) ?? 0) + 1);
      this.#waitingBytes += part.length;
      at += part.length;
    } while (at < payload.length);
  }

  readonly #publish = (): void => {
    this.#isPublishing = false;
    const isWaiting = this.#short.length + this.#long.length > 0;
    if (isWaiting) this.#proceed();
    if (this.#writer.publish()) this.#wake();
    if (isWaiting && this.#short.length + this.#long.length === 0) this.onDrained();
  };

  /** Moves queued records to the ring. Large payloads leave space for later small records. */
  #proceed(): void {
    while (this.#take(this.#short, 0));
    if (this.#short.length > 0) return;
    for (let next = this.#long.peek(); next !== undefined; next = this.#long.peek()) {
      if (!this.#take(this.#long, SPARE_BYTES)) return;
      const left = (this.#behind.get(next.connection) ?? 1) - 1;
      if (left === 0) this.#behind.delete(next.connection);
      else this.#behind.set(next.connection, left);
    }
  }

  /** Writes the first record of a queue. Returns false if the queue is empty or the record does not fit. */
  #take(queue: RingQueue<Record>, spareBytes: number): boolean {
    const next = queue.peek();
    if (next === undefined) return false;
    if (!this.#writer.write(next.kind, next.connection, next.payload, spareBytes)) return false;
    queue.shift();
    this.#waitingBytes -= next.payload.length;
    return true;
  }

  #read(): void {
    if (this.#isClosed) return;
    if (this.#reader.read(this.#receive)) this.#wake();
    if (this.#isReading || this.#reader.sleep()) return;
    // Leave records that arrived in the meantime for the next iteration, so that other work can run.
    this.#isReading = true;
    this.#clock.nextTurn(this.#readOn);
  }

  readonly #readOn = (): void => {
    this.#isReading = false;
    this.#read();
  };
}
