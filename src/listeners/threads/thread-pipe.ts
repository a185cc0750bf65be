import type { Clock } from '../../base/clock.ts';
import { RingQueue } from '../../base/ring-queue.ts';
import { PAYLOAD_BYTES_MAX, RingReader, RingWriter, SPARE_BYTES, type TakeRecord } from './byte-ring.ts';

/** The memory that two threads talk through; the other thread has the same with its names changed. */
export interface PipeMemory {
  readonly incoming: SharedArrayBuffer;
  readonly outgoing: SharedArrayBuffer;
}

export interface PipeOptions {
  readonly clock: Clock;
  readonly memory: PipeMemory;
  /** Has the other end call `woken`. */
  readonly wake: () => void;
  /** Is told what comes. */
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

/** To pass on more than this takes long enough for others to notice. */
const SHORT_BYTES_MAX = 16 * 1_024;

/**
 * One end of the way between two threads. What is sent in one turn arrives as one batch, and costs one message that wakes the
 * other end, or none where that is awake. What is short passes what is long, but for that of its own connection.
 */
export class ThreadPipe {
  readonly #clock: Clock;
  readonly #wake: () => void;
  readonly #receive: TakeRecord;
  readonly #writer: RingWriter;
  readonly #reader: RingReader;
  /** For which there is no room yet. */
  readonly #short = new RingQueue<Record>();
  /** What is long, in pieces, and what its connections say behind it. */
  readonly #long = new RingQueue<Record>();
  /** How many records of each connection are among those. */
  readonly #behind = new Map<number, number>();
  #waitingBytes = 0;
  #isPublishing = false;
  /** This end reads again in the next turn, without being woken. */
  #isReading = false;
  #isClosed = false;
  /** Nothing waits any more. */
  onRoom = (): void => undefined;

  constructor({ clock, memory, wake, receive }: PipeOptions) {
    this.#clock = clock;
    this.#wake = wake;
    this.#receive = receive;
    this.#writer = new RingWriter(memory.outgoing);
    this.#reader = new RingReader(memory.incoming);
  }

  /** Of what is on its way and not in the other end's memory. */
  get waitingBytes(): number {
    return this.#waitingBytes;
  }

  /** The payload is not written to any more. */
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

  /** The other end has sent something, or has room. */
  woken(): void {
    if (this.#short.length + this.#long.length > 0) this.#publish();
    this.#read();
  }

  /** The other end is no more: what it sent last is not told. */
  close(): void {
    this.#isClosed = true;
  }

  #sendBehind(kind: number, connection: number, payload: Uint8Array): void {
    let at = 0;
    do {
      const piece = payload.subarray(at, at + PAYLOAD_BYTES_MAX);
      this.#long.push({ kind, connection, payload: piece });
      this.#behind.set(connection, (this.#behind.get(connection) ?? 0) + 1);
      this.#waitingBytes += piece.length;
      at += piece.length;
    } while (at < payload.length);
  }

  readonly #publish = (): void => {
    this.#isPublishing = false;
    const isWaiting = this.#short.length + this.#long.length > 0;
    if (isWaiting) this.#goOn();
    if (this.#writer.publish()) this.#wake();
    if (isWaiting && this.#short.length + this.#long.length === 0) this.onRoom();
  };

  /** What is long leaves room for what is short and comes later. */
  #goOn(): void {
    while (this.#take(this.#short, 0));
    if (this.#short.length > 0) return;
    for (let next = this.#long.peek(); next !== undefined; next = this.#long.peek()) {
      if (!this.#take(this.#long, SPARE_BYTES)) return;
      const left = (this.#behind.get(next.connection) ?? 1) - 1;
      if (left === 0) this.#behind.delete(next.connection);
      else this.#behind.set(next.connection, left);
    }
  }

  /** Writes the first record of a queue, if there is one and room for it. */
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
    // What came meanwhile is for the next turn: others have theirs between.
    this.#isReading = true;
    this.#clock.nextTurn(this.#readOn);
  }

  readonly #readOn = (): void => {
    this.#isReading = false;
    this.#read();
  };
}
