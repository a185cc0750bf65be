import type { Prng } from '#dist/base/prng.js';
import type { ConnectionStream } from '#dist/server/listeners/client-connection.js';
import type { Scheduler } from '#dist/verification/sim/scheduler.js';
import type { ClientStream, StreamHandler } from '#dist/client/dial.js';

interface ServerSide {
  received(chunk: Buffer): void;
  drained(): void;
  closed(): void;
}

interface FakePipeOptions {
  readonly scheduler: Scheduler;
  readonly prng: Prng;
  readonly handler: StreamHandler;
  readonly onEnd: () => void;
}

const LATENCY_MS_MAX = 3;

/** A connection that delivers data in random chunks and can be cut at any byte in either direction. */
export class FakePipe implements ClientStream {
  readonly #options: FakePipeOptions;
  #server: ServerSide | null = null;
  #isOver = false;
  /** The number of bytes delivered before the connection is cut. */
  toServerBytesMax = Infinity;
  toClientBytesMax = Infinity;
  toServerBytes = 0;
  toClientBytes = 0;
  /** The arrival time of the last chunk, which keeps chunks in order. */
  #toServerMs = 0;
  #toClientMs = 0;
  readonly serverEnd: ConnectionStream;

  constructor(options: FakePipeOptions) {
    this.#options = options;
    this.serverEnd = {
      unsentBytes: 0,
      write: (bytes) => this.#toClient(Buffer.from(bytes)),
      pause: () => undefined,
      resume: () => undefined,
      end: () => this.#later('toClient', () => this.#end(null)),
      destroy: () => this.break(),
    };
    this.#later('toClient', () => options.handler.opened());
  }

  attach(server: ServerSide): void {
    this.#server = server;
  }

  write(bytes: Uint8Array): void {
    for (const part of this.#split(Buffer.from(bytes))) {
      this.#later('toServer', () => this.#arriveAtServer(part));
    }
  }

  close(): void {
    this.#options.scheduler.schedule(0, () => this.#end(null));
  }

  /** Resets the connection at both ends. */
  break(): void {
    this.#options.scheduler.schedule(0, () => this.#end(new Error('connection reset')));
  }

  #toClient(bytes: Buffer): void {
    for (const part of this.#split(bytes)) this.#later('toClient', () => this.#arriveAtClient(part));
  }

  #arriveAtServer(part: Buffer): void {
    const chunk = part.subarray(0, this.toServerBytesMax - this.toServerBytes);
    this.toServerBytes += chunk.length;
    if (chunk.length > 0) this.#server?.received(Buffer.from(chunk));
    if (chunk.length < part.length) this.#end(new Error('connection cut'));
  }

  #arriveAtClient(part: Buffer): void {
    const chunk = part.subarray(0, this.toClientBytesMax - this.toClientBytes);
    this.toClientBytes += chunk.length;
    if (chunk.length > 0) this.#options.handler.received(Buffer.from(chunk));
    if (chunk.length < part.length) this.#end(new Error('connection cut'));
  }

  #later(direction: 'toServer' | 'toClient', callback: () => void): void {
    const { scheduler, prng } = this.#options;
    const last = direction === 'toServer' ? this.#toServerMs : this.#toClientMs;
    const atMs = Math.max(last, scheduler.nowMs + prng.float() * LATENCY_MS_MAX);
    if (direction === 'toServer') this.#toServerMs = atMs;
    else this.#toClientMs = atMs;
    scheduler.schedule(atMs - scheduler.nowMs, () => {
      if (!this.#isOver) callback();
    });
  }

  #split(bytes: Buffer): Buffer[] {
    const { prng } = this.#options;
    if (bytes.length < 2 || prng.chance(0.7)) return [bytes];
    const at = 1 + prng.below(bytes.length - 1);
    return [bytes.subarray(0, at), bytes.subarray(at)];
  }

  #end(error: Error | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#options.onEnd();
    this.#server?.closed();
    this.#options.handler.closed(error);
  }
}
