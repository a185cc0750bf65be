import type { Socket } from 'node:net';
import { descriptorOf, writeDirectly } from '../../base/direct-socket.ts';
import { decoded, type KvraftError } from '../../common/errors.ts';
import { FrameDecoder, type FrameSeal } from '../../common/frame.ts';
import { remainder } from '../../base/remainder.ts';
import { finishWrite } from '../../common/tls/unbuffered-tls.ts';

export interface FramedSocketEvents {
  /** Receives the payload of a frame. The buffer is never reused. */
  onFrame(payload: Buffer): void;
  /** Called once, asynchronously, when the connection has closed. `error` is null for a normal close. */
  onClose(error: Error | null): void;
}

/** A socket that sends and receives frames. An invalid frame closes it. */
export class FramedSocket {
  readonly #socket: Socket;
  readonly #decoder: FrameDecoder;
  readonly #events: FramedSocketEvents;
  /** Null until the socket has connected. */
  #descriptor: number | null = null;
  #seal: FrameSeal | null = null;
  #error: Error | null = null;
  receivedBytes = 0;

  constructor(socket: Socket, frameBytesMax: number, events: FramedSocketEvents) {
    this.#socket = socket;
    this.#decoder = new FrameDecoder(frameBytesMax);
    this.#events = events;
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('error', (error) => (this.#error ??= error));
    socket.on('close', () => events.onClose(this.#error));
  }

  /** Sets the maximum payload size, in bytes, for later incoming frames. */
  set frameBytesMax(bytes: number) {
    this.#decoder.frameBytesMax = bytes;
  }

  /** Authenticates all later frames: outgoing ones with `own`, incoming ones with `other`. */
  seal(own: FrameSeal, other: FrameSeal): void {
    this.#seal = own;
    this.#decoder.seal = other;
  }

  get isDestroyed(): boolean {
    return this.#socket.destroyed;
  }

  get isSealed(): boolean {
    return this.#seal !== null;
  }

  /** Appends the seal, if any, to the parts of a frame. Frames must be written in the order of these calls. */
  sealed(frame: readonly Buffer[]): readonly Buffer[] {
    return this.#seal === null ? frame : [...frame, this.#seal.next(frame)];
  }

  send(frame: Buffer): void {
    this.write(this.sealed([frame]));
  }

  /** Bytes that the kernel has not accepted yet. */
  get unsentBytes(): number {
    return this.#socket.writableLength;
  }

  /**
   * Writes `sealed` frames, or chunks of them, in one batch. Calls `done` once the kernel has accepted them,
   * which can be at once, and never if the write fails.
   */
  write(buffers: readonly Buffer[], done?: () => void): void {
    if (!this.#socket.connecting) this.#descriptor ??= descriptorOf(this.#socket);
    const written = writeDirectly(this.#socket, this.#descriptor ?? -1, buffers);
    const rest = written === 0 ? buffers : remainder(buffers, written);
    if (rest.length === 0) return done?.();
    const last = rest.length - 1;
    this.#socket.cork();
    for (const [i, buffer] of rest.entries()) {
      if (i < last || done === undefined) this.#socket.write(buffer);
      else this.#socket.write(buffer, (error) => (error ? undefined : done()));
    }
    this.#socket.uncork();
  }

  /** Like `send` for several frames, but also works repeatedly while the event loop is blocked, if the socket was dialed for that. */
  sendUnbuffered(frames: readonly Buffer[]): void {
    this.write(frames.flatMap((frame) => this.sealed([frame])));
    finishWrite(this.#socket);
  }

  /** Sends a final frame and then closes the connection. Further input is discarded. */
  end(frame: Buffer): void {
    this.#socket.removeAllListeners('data');
    this.#socket.resume();
    this.send(frame);
    this.#socket.end();
  }

  /** Closes the connection immediately, and passes `error` to `onClose`. */
  destroy(error: KvraftError | null): void {
    this.#error ??= error;
    this.#socket.destroy();
  }

  #onData(chunk: Buffer): void {
    this.receivedBytes += chunk.length;
    this.#decoder.push(chunk);
    while (!this.#socket.destroyed && this.#socket.writable) {
      const payload = decoded(() => this.#decoder.next());
      if (payload instanceof Error) return this.destroy(payload);
      if (payload === null) return;
      this.#events.onFrame(payload);
    }
  }
}
