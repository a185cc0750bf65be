import type { Clock, Timer } from '../../../base/clock.ts';
import { hashKey } from '../../../base/key-hash.ts';
import type { Prefetcher, StateKey } from '../store.ts';
import { DiskWaits } from './disk-waits.ts';
import { waitOf, type Fetch, type Fetcher } from './fetch.ts';

/** A fetch counts as at least one page, which also limits the number of fetches in flight and of recent ones. */
const PAGE_BYTES = 4 * 1024;
const IN_FLIGHT_BYTES_MAX = 64 * 1024 * 1024;
/** Each round reaches one level further: a record, its value, or a page of a collection. */
const ROUNDS_MAX = 8;
/** A round skips its remaining trials after this long, so that a large request does not block the event loop twice. */
const ROUND_MS_MAX = 5;

/** Ends a trial. One instance is enough, and saves capturing a stack for each miss. */
const MISS = new Error('a trial read needs the disk');

/** The trials of one call of `load`, while they wait for fetches. */
interface Load {
  trials: (() => void)[];
  rounds: number;
  /** The ids of the fetches that the current round waits for. */
  readonly missing: Set<number>;
  /** Null if nothing waits for the load. */
  caller: { readonly timer: Timer; readonly done: () => void } | null;
}

/** Implements `Prefetcher` for a backend that announces each of its reads (docs/adr/0059-prefetching.md). */
export class DiskPrefetcher implements Prefetcher {
  fetchCount = 0;
  timeoutCount = 0;
  readonly #clock: Clock;
  readonly #fetcher: Fetcher;
  readonly #waits: DiskWaits;
  readonly #recent = new RecentFetches();
  /** The loads that wait for each fetch, by the fetch's id. Ids are hashes: a collision costs one blocking read. */
  readonly #inFlight = new Map<number, Set<Load>>();
  #inFlightBytes = 0;
  /** The load whose trial is running. */
  #trying: Load | null = null;
  /** Whether that trial has asked for data that is now being fetched. */
  #hasMissed = false;
  #isStopped = false;

  constructor(clock: Clock, fetcher: Fetcher, diskReads: () => number) {
    this.#clock = clock;
    this.#fetcher = fetcher;
    this.#waits = new DiskWaits(clock, diskReads);
  }

  get isActive(): boolean {
    return this.#waits.isSlow && !this.#isStopped;
  }

  load(trials: (() => void)[], waitMsMax: number, done: () => void): boolean {
    const load: Load = { trials, rounds: 0, missing: new Set(), caller: null };
    if (!this.#runRound(load)) return false;
    const timer = this.#clock.setTimer(waitMsMax, () => {
      this.timeoutCount++;
      this.#finish(load);
    });
    load.caller = { timer, done };
    return true;
  }

  start(trials: (() => void)[]): void {
    const load: Load = { trials, rounds: 0, missing: new Set(), caller: null };
    this.#runRound(load);
    this.#finish(load);
  }

  attempt(read: () => void): void {
    try {
      read();
    } catch {
      // The real read runs into any error but `MISS` again, and reports it.
    }
  }

  /** Runs no more trials, because the state is damaged. Loads end with their current round. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Ends all loads inside this call, so that their callers can still read. */
  close(): void {
    this.stop();
    this.#fetcher.stop();
    for (const loads of this.#inFlight.values()) for (const load of loads) this.#finish(load);
  }

  /** Call this before looking up a key in an LMDB data file, and pass the result to `afterRead`. Throws to end a trial. */
  beforeLookup(path: string, key: StateKey): number {
    if (this.#trying !== null && !this.#request(hashKey(key), PAGE_BYTES, { path, key })) throw MISS;
    return this.#clock.monotonicMs();
  }

  /** Like `beforeLookup`, for a part of a file. */
  beforeRead(path: string, offset: number, length: number): number {
    if (!this.expectRead(path, offset, length)) throw MISS;
    return this.#clock.monotonicMs();
  }

  /** In a trial, fetches a part of a file, and returns false unless it is in memory already. */
  expectRead(path: string, offset: number, length: number): boolean {
    if (this.#trying === null) return true;
    const id = hashKey(path) ^ offset ^ Math.imul(length, 0x9e37_79b1);
    return this.#request(id, Math.max(length, PAGE_BYTES), { path, offset, length });
  }

  afterRead(startMs: number, bytes: number): void {
    // While prefetching works, these reads are fast, so only the fetches show whether it is still needed.
    if (!this.#waits.isSlow) this.#waits.add(waitOf(this.#clock.monotonicMs() - startMs, bytes));
  }

  /** Runs the trials, and keeps those that have to wait. Returns false if there are none. */
  #runRound(load: Load): boolean {
    if (this.#isStopped || load.rounds++ === ROUNDS_MAX) return false;
    const endMs = this.#clock.monotonicMs() + ROUND_MS_MAX;
    const waiting: (() => void)[] = [];
    this.#trying = load;
    for (const trial of load.trials) {
      this.#hasMissed = false;
      this.attempt(trial);
      if (this.#hasMissed) waiting.push(trial);
      if (this.#clock.monotonicMs() > endMs) break;
    }
    this.#trying = null;
    load.trials = waiting;
    return load.missing.size > 0 && !this.#isStopped;
  }

  /** Returns true if the data is in memory. Otherwise the running trial waits for it, unless too much is in flight. */
  #request(id: number, bytes: number, fetch: Fetch): boolean {
    if (this.#recent.use(id, bytes)) return true;
    const load = this.#trying as Load;
    const loads = this.#inFlight.get(id) ?? this.#begin(id, bytes, fetch);
    if (loads === null) return false;
    load.missing.add(id);
    loads.add(load);
    this.#hasMissed = true;
    return false;
  }

  #begin(id: number, bytes: number, fetch: Fetch): Set<Load> | null {
    if (this.#inFlightBytes + bytes > IN_FLIGHT_BYTES_MAX || this.#isStopped) return null;
    const loads = new Set<Load>();
    this.#inFlight.set(id, loads);
    this.#inFlightBytes += bytes;
    this.fetchCount++;
    this.#fetcher.fetch(fetch, (waitMs) => {
      this.#inFlight.delete(id);
      this.#inFlightBytes -= bytes;
      this.#recent.add(id, bytes);
      this.#waits.add(waitMs);
      for (const load of loads) {
        load.missing.delete(id);
        if (load.missing.size === 0 && !this.#runRound(load)) this.#finish(load);
      }
    });
    return loads;
  }

  /** Idempotent. Afterwards, even a fetch that hangs keeps no reference to the load. */
  #finish(load: Load): void {
    const { caller } = load;
    load.caller = null;
    for (const id of load.missing) this.#inFlight.get(id)?.delete(load);
    caller?.timer.cancel();
    caller?.done();
  }
}

/** The size of each of the two generations. A machine that runs a server has at least this much page cache. */
const GENERATION_BYTES = 32 * 1024 * 1024;

/** The ids of the fetches whose data is probably still in the page cache. The least recently used ones are dropped. */
class RecentFetches {
  #new = new Set<number>();
  #old = new Set<number>();
  #bytes = 0;

  /** Returns true if the fetch is recent, and then keeps it for longer. */
  use(id: number, bytes: number): boolean {
    if (this.#new.has(id)) return true;
    if (!this.#old.has(id)) return false;
    this.add(id, bytes);
    return true;
  }

  add(id: number, bytes: number): void {
    if (this.#bytes >= GENERATION_BYTES) {
      this.#old = this.#new;
      this.#new = new Set();
      this.#bytes = 0;
    }
    this.#new.add(id);
    this.#bytes += bytes;
  }
}
