import { createPrng, type Prng } from '#dist/base/prng.js';
import { readStamp, type MakeWire } from '../wires/wire.ts';
import { LoadConnection, type ConnectionHandler } from './connection.ts';
import type { LoadJob, LoadResult } from './job.ts';
import type { Ledger, Violation } from './ledger.ts';
import { Meter } from './meter.ts';

/** The timeout for connecting at the start, and for outstanding replies at the end. */
const TIMEOUT_MS = 30_000;
const RECONNECT_MS = 5;
const VIOLATIONS_MAX = 10;

/** The base class of loads. Subclasses decide which requests to send and when. */
export abstract class Load<Job extends LoadJob> implements ConnectionHandler {
  protected readonly job: Job;
  protected readonly meter: Meter;
  protected readonly prng: Prng;
  protected readonly connections: LoadConnection[];
  readonly #ledger: Ledger;
  /** For each key, 1 if it has a request in flight. */
  readonly #inFlight: Uint8Array;
  readonly #ports: number[];
  /** True from when all connections are open until the load ends. */
  protected active = false;
  readonly #violations: Violation[] = [];
  #checked = 0;
  #finish: (error: Error | null) => void = () => undefined;
  #timeout: NodeJS.Timeout | undefined;

  constructor(job: Job, makeWire: MakeWire, ledger: Ledger, seed: number) {
    this.job = job;
    this.#ledger = ledger;
    this.#inFlight = new Uint8Array(job.keys);
    if (job.kind !== 'sweep' && Math.floor(job.keys / job.connections) <= job.depth) {
      throw new Error('too few keys for this many requests in flight');
    }
    this.prng = createPrng(seed);
    this.meter = new Meter(job.pids, job.kind === 'open' ? job.intervalMs : 0, job.folder);
    this.#ports = Array.from({ length: job.connections }, (_, i) => job.ports[i % job.ports.length] ?? 0);
    this.connections = this.#ports.map((_, i) => {
      const work = job.work === 'mix' ? (i % 2 === 0 ? 'read' : 'write') : job.work;
      return new LoadConnection(i, job.depth, makeWire, { work, valueBytes: job.valueBytes }, this);
    });
  }

  /** Opens the connections, makes the requests, waits for the last reply. */
  async run(): Promise<LoadResult> {
    try {
      await new Promise<void>((resolve, reject) => {
        this.#finish = (error) => (error === null ? resolve() : reject(error));
        this.#wait('timed out while connecting');
        for (const [i, connection] of this.connections.entries()) connection.open(this.#ports[i] ?? 0);
      });
    } finally {
      clearTimeout(this.#timeout);
      this.stopped();
      for (const connection of this.connections) connection.close();
    }
    return { ...this.meter.result(), checked: this.#checked, violations: this.#violations };
  }

  /** Called when all connections are open. */
  protected abstract begin(): void;
  /** Called when slots of the connection become free. */
  protected abstract refill(connection: LoadConnection): void;
  /** Called when the load has ended. Must cancel all timers. */
  protected stopped(): void {}

  /** Stops sending. The load finishes when the requests in flight have completed. */
  protected end(): void {
    this.active = false;
    this.#wait('timed out waiting for the last replies');
    this.#finishWhenQuiet();
  }

  protected send(connection: LoadConnection, key: number, sinceMs: number): void {
    this.#inFlight[key] = 1;
    connection.add(key, connection.isWrite ? this.#ledger.sent(key) : 0, sinceMs);
  }

  /**
   * Picks a key that has no request in flight. This keeps the writes to a key
   * ordered, even in systems that execute a connection's requests concurrently.
   */
  protected drawKey(): number {
    for (;;) {
      const key = this.prng.below(this.job.keys);
      if (this.#inFlight[key] === 0) return key;
    }
  }

  opened(): void {
    if (this.active || this.connections.some(({ isOpen }) => !isOpen)) return;
    clearTimeout(this.#timeout);
    this.active = true;
    this.begin();
  }

  succeeded(connection: LoadConnection, slot: number, bytes: Buffer, valueStart: number): void {
    const key = connection.keys[slot] ?? 0;
    this.#inFlight[key] = 0;
    if (valueStart < 0) this.#ledger.acked(key, connection.numbers[slot] ?? 0);
    else if (this.job.kind === 'sweep') this.#check(key, readStamp(bytes, valueStart, key));
    this.meter.replied(connection.receivedMs, connection.sinceMs[slot] ?? 0, connection.isWrite);
  }

  missed(connection: LoadConnection, slot: number): void {
    const key = connection.keys[slot] ?? 0;
    this.#inFlight[key] = 0;
    this.meter.missing++;
    if (this.job.kind === 'sweep') this.#check(key, null);
    this.meter.replied(connection.receivedMs, connection.sinceMs[slot] ?? 0, connection.isWrite);
  }

  failed(connection: LoadConnection, slot: number, text: string): void {
    this.#unanswered(connection, slot);
    if (!this.#toleratesFailures) this.#finish(new Error(`a request failed: ${text}`));
  }

  received(connection: LoadConnection): void {
    if (this.active) this.refill(connection);
    else this.#finishWhenQuiet();
  }

  broken(connection: LoadConnection, error: Error): void {
    for (const slot of connection.busySlots()) this.#unanswered(connection, slot);
    if (!this.#toleratesFailures) {
      this.#finish(new Error(`a connection broke: ${error.message}`));
      return;
    }
    if (!this.active) return this.#finishWhenQuiet();
    // Try the next server. A refused connection ends up here again.
    const { ports } = this.job;
    const port = ports[(ports.indexOf(this.#ports[connection.index] ?? 0) + 1) % ports.length] ?? 0;
    this.#ports[connection.index] = port;
    setTimeout(() => {
      if (this.active) connection.open(port);
    }, RECONNECT_MS);
  }

  get #toleratesFailures(): boolean {
    return this.job.kind === 'open' && this.job.kill !== null;
  }

  #unanswered(connection: LoadConnection, slot: number): void {
    const key = connection.keys[slot] ?? 0;
    this.#inFlight[key] = 0;
    this.meter.failed++;
    if (connection.isWrite) this.#ledger.unknown(key, connection.numbers[slot] ?? 0);
  }

  #check(key: number, found: number | null): void {
    this.#checked++;
    const violation = this.#ledger.check(key, found);
    if (violation !== null && this.#violations.length < VIOLATIONS_MAX) this.#violations.push(violation);
  }

  #wait(reason: string): void {
    clearTimeout(this.#timeout);
    this.#timeout = setTimeout(() => this.#finish(new Error(reason)), TIMEOUT_MS);
  }

  #finishWhenQuiet(): void {
    if (this.connections.every(({ isOpen, inFlight }) => !isOpen || inFlight === 0)) this.#finish(null);
  }
}
