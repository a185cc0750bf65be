/** The shared state from which each thread constructs its `SocketSlots`. */
export interface SocketSlotsSetup {
  /** The number of sockets that each thread holds, as 32-bit integers. */
  readonly memory: SharedArrayBuffer;
  /** The limit for all threads together. */
  readonly socketsMax: number;
}

export const createSocketSlots = (threads: number, socketsMax: number): SocketSlotsSetup => ({
  memory: new SharedArrayBuffer(4 * threads),
  socketsMax,
});

/**
 * Limits the total sockets of all client threads. The serving thread applies the connection limit a moment
 * later, but until then each socket uses a file descriptor, and clients must not use up those that the server
 * needs itself.
 */
export class SocketSlots {
  readonly #held: Int32Array;
  readonly #socketsMax: number;
  readonly #thread: number;

  /** `thread` is the number of the calling thread. */
  constructor({ memory, socketsMax }: SocketSlotsSetup, thread: number) {
    this.#held = new Int32Array(memory);
    this.#socketsMax = socketsMax;
    this.#thread = thread;
  }

  /** Takes a slot until `leave`. Returns false if none is free. */
  take(): boolean {
    Atomics.add(this.#held, this.#thread, 1);
    let all = 0;
    for (let thread = 0; thread < this.#held.length; thread++) all += Atomics.load(this.#held, thread);
    if (all <= this.#socketsMax) return true;
    this.leave();
    return false;
  }

  leave(): void {
    Atomics.sub(this.#held, this.#thread, 1);
  }

  /** Frees all slots of a thread that has exited. */
  leaveAll(): void {
    Atomics.store(this.#held, this.#thread, 0);
  }
}
