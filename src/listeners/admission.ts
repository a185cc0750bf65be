import type { Clock, Timer } from '../base/clock.ts';
import { rethrow, unguarded, type Guard, type OnException } from '../base/guard.ts';
import { limits } from '../base/limits.ts';
import { PacedWork } from './paced-work.ts';

/** Who is at the other end of a connection, for people. */
export interface ConnectedClient {
  readonly peer: { readonly address: string };
  /** Empty as long as nobody knows him. */
  readonly user: string;
  readonly protocol: string;
  /** That the client used last; absent: it has none. */
  readonly session?: number;
}

/** A connection as the server's limits see it. */
export interface AdmittedConnection {
  /** Absent or null: nobody has said anything yet. */
  readonly client?: ConnectedClient | null;
  /** `Admission.underPressure` has changed. */
  pressureChanged(): void;
  /** `Admission.hasRoom` is true again. Called in a turn of its own. */
  onCapacity(): void;
  /**
   * Asks a connection to go that has only waited for its client since `sinceMs`, to send the rest or to take replies.
   */
  shed(sinceMs: number): void;
}

export interface AdmissionOptions {
  readonly clock: Clock;
  readonly connectionsMax?: number;
  readonly inFlightBytesMax?: number;
  /** Clients begin to be refused. */
  readonly onFull?: () => void;
  /** Receives what the guards of the connections catch. Without it, they catch nothing. */
  readonly onException?: OnException;
}

/** So many clients at a time, as a part of `connectionsMax`, are told that there is no room for them; more are just closed. */
export const refusedPart = 1 / 16;

/**
 * How long a connection may wait for a client that neither sends the rest nor reads, while others wait for what it holds. Where others take the place
 * of those that were cut off, half as long each time, so that everybody else does not wait for one after the other.
 */
const patienceMsMax = 3_000;
const patienceMsMin = 500;
/** After so long in which nobody waited, the next time is the first again. */
const calmMs = 60_000;
/** How often it is looked for such connections: those that came later than others are not to stay for long. */
const shedEveryMs = 250;

/**
 * Replies that clients do not take may be so much of what a server holds: so they never keep it from reading requests. Short replies may take
 * a bit more, as somebody who asks for little is not to wait for those who asked for much.
 */
const unsentPart = 1 / 2;
const unsentWithShortPart = 3 / 4;
/** What is short, of the same: 64 KiB, as a server is shipped. */
const shortPart = 1 / 4_096;

/** To make an answer of so many bytes takes long enough for others to notice. */
export const longAnswerBytes = 64 * 1_024;

/** Pressure ends, and there is room again, when this part of the limit is free, so that sockets are not stopped and started all the time. */
const freedPart = 1 / 4;

/**
 * The limits that all client connections of one server share. It only counts: a connection that is under way may
 * go over the limit, and then all are told, and stop reading, but for those in the middle of a value, whose whole
 * length has been counted already, so that what was started can be finished. Replies that clients do not take are
 * bounded by making no more of them: not reading is not enough, as a few bytes of a request ask for megabytes.
 */
export class Admission {
  /** Clients that ask for long answers take turns, and those who ask for short ones go first. */
  readonly longAnswers: PacedWork;
  readonly onException: OnException;
  readonly #clock: Clock;
  readonly #connectionsMax: number;
  readonly #inFlightBytesMax: number;
  /** By connection, in the order in which they came: the number of each, and since when it is there. */
  readonly #connections = new Map<
    AdmittedConnection,
    { readonly number: number; readonly sinceMs: number; readonly guard: Guard }
  >();
  #lastNumber = 0;
  readonly #onFull: () => void;
  #isFull = false;
  #refused = 0;
  #bytes = 0;
  #underPressure = false;
  /** Of the bytes, those of replies that are made and not sent. */
  #unsentBytes = 0;
  #hasCapacity = true;
  /** When nobody had to wait any more. */
  #relievedMs = -Infinity;
  #patienceMs = patienceMsMax;
  #shedTimer: Timer | null = null;

  constructor({ clock, connectionsMax, inFlightBytesMax, onFull, onException }: AdmissionOptions) {
    this.onException = onException ?? rethrow;
    this.#clock = clock;
    this.longAnswers = new PacedWork(clock);
    this.#onFull = onFull ?? (() => undefined);
    this.#connectionsMax = connectionsMax ?? limits.connectionsMax;
    this.#inFlightBytesMax = inFlightBytesMax ?? limits.serverInFlightBytesMax;
  }

  get connectionsMax(): number {
    return this.#connectionsMax;
  }

  get connections(): number {
    return this.#connections.size;
  }

  /** All that are connected, in the order in which they came. Times are on the monotonic clock. */
  *clients(): Generator<{ number: number; sinceMs: number; client: ConnectedClient | null }, undefined> {
    for (const [{ client = null }, { number, sinceMs }] of this.#connections)
      yield { number, sinceMs, client };
  }

  /** What all connections together hold: requests that are not answered and replies that are not sent. */
  get inFlightBytes(): number {
    return this.#bytes;
  }

  /** The server holds as much as it may: nothing new is to be read. */
  get underPressure(): boolean {
    return this.#underPressure;
  }

  /** Replies of any length may be made. If not, only clients that read, or are cut off, change that: requests wait for it. */
  get hasCapacity(): boolean {
    return this.#hasCapacity;
  }

  /** Whether a reply of so many bytes may be made. */
  hasCapacityFor(bytes: number): boolean {
    if (this.#hasCapacity) return true;
    const max = this.#inFlightBytesMax;
    return bytes <= max * shortPart && this.#unsentBytes <= max * unsentWithShortPart;
  }

  /** Whether there is room for one more connection; it counts until `leave`. */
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
    // Else its first bytes would be read all the same, and could begin something long.
    if (this.#underPressure) connection.pressureChanged();
    return true;
  }

  /** Whether a client without room may stay until it is told so; it counts until `dismiss`. */
  refuse(): boolean {
    if (this.#refused >= this.#connectionsMax * refusedPart) return false;
    this.#refused++;
    return true;
  }

  dismiss(): void {
    this.#refused--;
  }

  /** The connection is gone; what it still holds stays counted until it is released. */
  leave(connection: AdmittedConnection): void {
    this.#connections.delete(connection);
    if (this.#connections.size <= this.#connectionsMax * (1 - freedPart)) this.#isFull = false;
  }

  /** A connection holds so many bytes more, or less; `unsentBytes` of them are replies that are not sent. */
  adjust(bytes: number, unsentBytes: number): void {
    this.#bytes += bytes;
    this.#unsentBytes += unsentBytes;
    this.#updatePressure();
    this.#updateRoom();
    this.#updatePatience();
  }

  /** While somebody waits for what others hold, those are cut off that do nothing about it. */
  #updatePatience(): void {
    const isNeeded = this.#underPressure || !this.#hasCapacity;
    if (isNeeded === (this.#shedTimer !== null)) return;
    if (isNeeded) {
      const isCalm = this.#clock.monotonicMs() - this.#relievedMs > calmMs;
      this.#patienceMs = isCalm ? patienceMsMax : Math.max(patienceMsMin, this.#patienceMs / 2);
      this.#waitForClients();
    } else {
      this.#relievedMs = this.#clock.monotonicMs();
      this.#shedTimer?.cancel();
      this.#shedTimer = null;
    }
  }

  #updatePressure(): void {
    if (!this.#underPressure && this.#bytes > this.#inFlightBytesMax) {
      this.#setPressure(true);
    } else if (this.#underPressure && this.#bytes <= this.#inFlightBytesMax * (1 - freedPart)) {
      this.#setPressure(false);
    }
  }

  #updateRoom(): void {
    const unsentBytesMax = this.#inFlightBytesMax * unsentPart;
    if (this.#hasCapacity) {
      this.#hasCapacity = this.#unsentBytes <= unsentBytesMax;
    } else if (this.#unsentBytes <= unsentBytesMax * (1 - freedPart)) {
      this.#hasCapacity = true;
      // Later: connections that make replies now call this themselves.
      this.#clock.defer(() => {
        for (const [connection, { guard }] of this.#connections) guard.run(() => connection.onCapacity());
      });
    }
  }

  #setPressure(on: boolean): void {
    this.#underPressure = on;
    for (const connection of this.#connections.keys()) connection.pressureChanged();
  }

  #waitForClients(): void {
    this.#shedTimer = this.#clock.setTimer(shedEveryMs, () => {
      const sinceMs = this.#clock.monotonicMs() - this.#patienceMs;
      for (const connection of this.#connections.keys()) connection.shed(sinceMs);
      if (this.#shedTimer !== null) this.#waitForClients();
    });
  }
}
