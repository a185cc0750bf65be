import type { Clock, Timer } from '../../base/clock.ts';
import { rethrow, unguarded, type Guard, type OnException } from '../../common/guard.ts';
import { limits } from '../../common/limits.ts';
import { MemoryAccount } from '../../common/memory-account.ts';
import { FREED_PART, Intake } from './intake.ts';
import { PacedWork } from './paced-work.ts';

/** Describes the client of a connection, for display. */
export interface ConnectedClient {
  readonly peer: { readonly address: string };
  /** Empty until the client authenticates. */
  readonly user: string;
  /** Empty if the client has no name. */
  readonly clientName: string;
  readonly protocol: string;
  /** The session that the client used last, if any. */
  readonly session?: number;
  /** See `Principal.noteIfLegacy`. */
  noteIfLegacy?(): void;
}

/** The interface through which `Admission` controls a connection. */
export interface AdmittedConnection {
  /** Absent or null until the client has sent something. */
  readonly client?: ConnectedClient | null;
  /** Called when the answers of `Admission.intake` change. */
  pressureChanged(): void;
  /** Called, deferred, when `Admission.hasCapacity` becomes true again. */
  onCapacity(): void;
  /**
   * Closes the connection if it has been waiting since `sinceMs` for its client to finish a request or to read replies.
   * Returns true if it did.
   */
  shed(sinceMs: number): boolean;
}

export interface AdmissionOptions {
  readonly clock: Clock;
  readonly connectionsMax?: number;
  readonly memory?: MemoryAccount;
  /** Default: the share of the connections in `memory`. */
  readonly inFlightBytesMax?: number;
  /** Called when the server starts to refuse connections. */
  readonly onFull?: () => void;
  /** Receives the exceptions that connection guards catch. If it is absent, they are rethrown. */
  readonly onException?: OnException;
}

/**
 * The number of excess connections, as a fraction of `connectionsMax`, that can be waiting for a refusal
 * message at once. Further ones are closed without a message.
 */
export const refusedPart = 1 / 16;

/**
 * How long a stalled client (one that neither finishes its request nor reads) can hold memory that other
 * clients need. Each shortage that disconnects a client halves the timeout of the next, so that a series of
 * stalled clients cannot block the others for the full time each.
 */
const stallTimeoutMsMax = 3_000;
const stallTimeoutMsMin = 500;
/** The stall timeout resets to its maximum after this long without a disconnection. */
const calmMs = 60_000;
/**
 * The interval between checks for stalled connections. It is short, so that those that stalled later are
 * closed promptly too.
 */
const shedEveryMs = 250;
/** Disconnecting stalled clients ends a shortage of memory, so it is reported for this long afterwards. */
const exhaustionShownMs = 30_000;

/**
 * The fraction of the memory limit that unsent replies can use, so that they never stop the server from
 * reading requests. Small replies have a higher limit, so that they do not wait behind large ones.
 */
const unsentPart = 1 / 2;
const unsentWithShortPart = 3 / 4;
/** The maximum size of a small reply, as a fraction of the memory limit: 64 KiB by default. */
const shortPart = 1 / 4_096;

/** Building a reply of this size takes long enough to delay other clients. */
export const longAnswerBytes = 64 * 1_024;

/**
 * Enforces the limits that all client connections of a server share. It only does the accounting: a
 * connection can exceed the memory limit, and then `Intake` decides which connections still read. Unsent replies
 * are bounded separately, by not building more: pausing input is not enough, because a request of a few bytes can
 * ask for megabytes.
 */
export class Admission {
  /** Schedules large replies round-robin. Small replies bypass this queue. */
  readonly longAnswers: PacedWork;
  readonly intake: Intake;
  readonly onException: OnException;
  /** The memory for the pending requests and unsent replies of all connections. */
  readonly inFlightBytesMax: number;
  readonly #memory: MemoryAccount;
  readonly #clock: Clock;
  readonly #connectionsMax: number;
  /** The sequence number, connect time and guard of each connection, in order of arrival. */
  readonly #connections = new Map<
    AdmittedConnection,
    { readonly number: number; readonly sinceMs: number; readonly guard: Guard }
  >();
  #lastNumber = 0;
  readonly #onFull: () => void;
  #isFull = false;
  #refused = 0;
  #bytes = 0;
  /** The part of `#bytes` that consists of unsent replies. */
  #unsentBytes = 0;
  #hasCapacity = true;
  /** When a stalled client was last disconnected, and the shorter timeout for the next shortage of memory. */
  #lastShed = { atMs: -Infinity, nextTimeoutMs: stallTimeoutMsMax };
  #exhaustedMs = -Infinity;
  #shedTimer: Timer | null = null;

  constructor(options: AdmissionOptions) {
    const {
      clock,
      connectionsMax,
      memory = new MemoryAccount(),
      inFlightBytesMax,
      onFull,
      onException,
    } = options;
    this.onException = onException ?? rethrow;
    this.#clock = clock;
    this.longAnswers = new PacedWork(clock, { hasLongChunks: true });
    this.#onFull = onFull ?? (() => undefined);
    this.#connectionsMax = connectionsMax ?? limits.connectionsMax;
    this.#memory = memory;
    this.inFlightBytesMax = inFlightBytesMax ?? memory.shareOf('connections');
    this.intake = new Intake(this.inFlightBytesMax, (start) => this.#notify(start));
  }

  get connectionsMax(): number {
    return this.#connectionsMax;
  }

  get connections(): number {
    return this.#connections.size;
  }

  /** Lists the connected clients in order of arrival. Times are on the monotonic clock. */
  *clients(): Generator<{ number: number; sinceMs: number; client: ConnectedClient | null }, undefined> {
    for (const [{ client = null }, { number, sinceMs }] of this.#connections)
      yield { number, sinceMs, client };
  }

  /** The total bytes of pending requests and unsent replies on all connections. */
  get inFlightBytes(): number {
    return this.#bytes;
  }

  /** True if the server is at its memory limit, so input waits in the sockets. */
  get underPressure(): boolean {
    return this.intake.underPressure;
  }

  /**
   * True if replies of any size can be built. Otherwise requests wait until clients read their replies or are
   * disconnected.
   */
  get hasCapacity(): boolean {
    return this.#hasCapacity;
  }

  /** True if clients have recently waited for memory for more than a moment. */
  get wasExhausted(): boolean {
    return this.#clock.monotonicMs() - this.#exhaustedMs < exhaustionShownMs;
  }

  /** True if a reply of `bytes` bytes can be built. */
  hasCapacityFor(bytes: number): boolean {
    if (this.#hasCapacity) return true;
    const max = this.inFlightBytesMax;
    return bytes <= max * shortPart && this.#unsentBytes <= max * unsentWithShortPart;
  }

  /** Admits a connection, which counts toward the limit until `leave`. Returns false if the limit is reached. */
  join(connection: AdmittedConnection, guard = unguarded): boolean {
    if (this.#connections.size >= this.#connectionsMax) {
      if (!this.#isFull) this.#onFull();
      this.#isFull = true;
      return false;
    }
    this.#connections.set(connection, {
      number: ++this.#lastNumber,
      sinceMs: this.#clock.monotonicMs(),
      guard,
    });
    // Pause the new connection, or its first read could start a large value.
    if (this.underPressure) connection.pressureChanged();
    return true;
  }

  /** Reserves a slot for sending a refusal to an excess client, until `dismiss`. Returns false if none is free. */
  refuse(): boolean {
    if (this.#refused >= this.#connectionsMax * refusedPart) return false;
    this.#refused++;
    return true;
  }

  dismiss(): void {
    this.#refused--;
  }

  /** Removes a closed connection. Its memory stays counted until it is released through `adjust`. */
  leave(connection: AdmittedConnection): void {
    this.#connections.delete(connection);
    if (this.#connections.size <= this.#connectionsMax * (1 - FREED_PART)) this.#isFull = false;
  }

  /**
   * Records a change in a connection's memory use. `unsentBytes` is the part of the change that is due to
   * unsent replies.
   */
  adjust(bytes: number, unsentBytes: number): void {
    this.#bytes += bytes;
    this.#memory.charge(bytes);
    this.#unsentBytes += unsentBytes;
    this.intake.settle(this.#bytes);
    this.#updateCapacity();
    this.#updateShedTimer();
  }

  /** Runs the timer that disconnects stalled clients for as long as other clients wait for memory. */
  #updateShedTimer(): void {
    const isNeeded = this.underPressure || !this.#hasCapacity;
    if (isNeeded === (this.#shedTimer !== null)) return;
    if (isNeeded) {
      const { atMs, nextTimeoutMs } = this.#lastShed;
      this.#waitForClients(this.#clock.monotonicMs() - atMs > calmMs ? stallTimeoutMsMax : nextTimeoutMs);
    } else {
      this.#shedTimer?.cancel();
      this.#shedTimer = null;
    }
  }

  #updateCapacity(): void {
    const unsentBytesMax = this.inFlightBytesMax * unsentPart;
    if (this.#hasCapacity) {
      this.#hasCapacity = this.#unsentBytes <= unsentBytesMax;
    } else if (this.#unsentBytes <= unsentBytesMax * (1 - FREED_PART)) {
      this.#hasCapacity = true;
      // Defer the notification, because the caller is a connection that may be in the middle of building replies.
      this.#clock.defer(() => {
        for (const [connection, { guard }] of this.#connections) guard.run(() => connection.onCapacity());
      });
    }
  }

  #notify(start: number): void {
    const all = [...this.#connections.keys()];
    const first = Math.floor(start * all.length);
    for (let at = 0; at < all.length; at++) all[(first + at) % all.length]?.pressureChanged();
  }

  /**
   * The stall timeout is counted in checks, because a client makes no visible progress while a long request blocks this server.
   * `checkedMs` has the times of the earlier checks, latest first.
   */
  #waitForClients(timeoutMs: number, checkedMs = [this.#clock.monotonicMs()]): void {
    const timer = this.#clock.setTimer(shedEveryMs, () => {
      const nowMs = this.#clock.monotonicMs();
      const waitedMs = shedEveryMs * checkedMs.length;
      if (waitedMs >= stallTimeoutMsMin) this.#exhaustedMs = nowMs;
      const sinceMs = (checkedMs.at(-1) ?? nowMs) + waitedMs - timeoutMs;
      const { turn } = this.intake;
      const halvedMs = Math.max(stallTimeoutMsMin, timeoutMs / 2);
      for (const connection of this.#connections.keys())
        if (connection.shed(sinceMs)) this.#lastShed = { atMs: nowMs, nextTimeoutMs: halvedMs };
      // Clients that wait for a turn can only be found to have stalled one after another.
      const nextMs = turn === null || this.intake.turn === turn ? timeoutMs : halvedMs;
      this.intake.admitOthers();
      if (this.#shedTimer === timer)
        this.#waitForClients(nextMs, [nowMs, ...checkedMs].slice(0, Math.ceil(nextMs / shedEveryMs)));
    });
    this.#shedTimer = timer;
  }
}
