import { KEYS_MAX, STAMP_BYTES, type MakeWire } from '../wires/wire.ts';
import { LoadConnection, type ConnectionHandler } from './connection.ts';
import { Histogram, type LatencySummary } from './histogram.ts';

/** The pause between a response and the next request. */
const REST_MS = 10;
/** A key that no load writes. */
const KEY = KEYS_MAX - 1;

/** Runs a load and reports the latency that a separate client saw meanwhile for occasional small writes. */
export async function withBystander<T>(
  makeWire: MakeWire,
  port: number,
  load: () => Promise<T>,
): Promise<{ readonly result: T; readonly waits: LatencySummary }> {
  const bystander = new Bystander(makeWire);
  try {
    await bystander.open(port);
    const result = await load();
    return { result, waits: bystander.waits() };
  } finally {
    bystander.close();
  }
}

class Bystander implements ConnectionHandler {
  readonly #connection: LoadConnection;
  readonly #waits = new Histogram();
  #next: NodeJS.Timeout | undefined;
  #number = 0;
  #error: Error | null = null;
  #onOpen = (): void => undefined;
  #onError = (_error: Error): void => undefined;

  constructor(makeWire: MakeWire) {
    this.#connection = new LoadConnection(0, 1, makeWire, { work: 'write', valueBytes: STAMP_BYTES }, this);
  }

  open(port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#onOpen = resolve;
      this.#onError = reject;
      this.#connection.open(port);
    });
  }

  /** The latencies so far, including that of the request in flight. */
  waits(): LatencySummary {
    if (this.#error !== null) throw this.#error;
    if (this.#connection.inFlight > 0) this.#record(performance.now());
    return this.#waits.summary();
  }

  close(): void {
    clearTimeout(this.#next);
    this.#connection.close();
  }

  opened(): void {
    this.#onOpen();
    this.#ask();
  }

  succeeded(connection: LoadConnection): void {
    this.#record(connection.receivedMs);
  }

  missed(): void {
    throw new Error('a write has no value to miss');
  }

  failed(_connection: LoadConnection, _slot: number, text: string): void {
    this.#fail(new Error(`a small write during the load failed: ${text}`));
  }

  received(): void {
    this.#next = setTimeout(() => this.#ask(), REST_MS);
  }

  broken(_connection: LoadConnection, error: Error): void {
    this.#fail(error);
  }

  #ask(): void {
    this.#connection.add(KEY, ++this.#number, performance.now());
    this.#connection.send();
  }

  #record(nowMs: number): void {
    this.#waits.record(nowMs - (this.#connection.sinceMs[0] ?? nowMs));
  }

  #fail(error: Error): void {
    this.#error ??= error;
    this.#onError(error);
  }
}
