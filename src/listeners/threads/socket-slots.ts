/** What `SocketSlots` are made of in each thread. */
export interface AddressBookSetup {
  /** For each thread, how many sockets it holds: 32 bits. */
  readonly memory: SharedArrayBuffer;
  /** For all threads together. */
  readonly socketsMax: number;
}

export const openPlaces = (threads: number, socketsMax: number): AddressBookSetup => ({
  memory: new SharedArrayBuffer(4 * threads),
  socketsMax,
});

/**
 * The sockets that all threads for clients may hold together. Who is a client, the serving thread decides, a moment later. But each socket
 * takes one of the files that the process may open, and none may be of those that the server itself needs.
 */
export class SocketSlots {
  readonly #held: Int32Array;
  readonly #socketsMax: number;
  readonly #thread: number;

  /** Of the thread with this number. */
  constructor({ memory, socketsMax }: AddressBookSetup, thread: number) {
    this.#held = new Int32Array(memory);
    this.#socketsMax = socketsMax;
    this.#thread = thread;
  }

  /** Takes a place until `leave`. False: there is none. */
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

  /** The thread is no more, and no socket of it is. */
  leaveAll(): void {
    Atomics.store(this.#held, this.#thread, 0);
  }
}
