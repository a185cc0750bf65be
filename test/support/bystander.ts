import { TextClient } from './text-client.ts';

const PAUSE_MS = 10;

/** A client that sends small sequential requests while others cause heavy load, and records their latencies. */
export class Bystander {
  readonly #client: TextClient;
  readonly #ask: (client: TextClient) => Promise<unknown>;
  readonly #waitsMs: number[] = [];
  #isOver = false;
  readonly #done: Promise<void>;

  private constructor(client: TextClient, ask: (client: TextClient) => Promise<unknown>) {
    this.#client = client;
    this.#ask = ask;
    this.#done = this.#run();
  }

  static async start(port: number, ask: (client: TextClient) => Promise<unknown>): Promise<Bystander> {
    return new Bystander(await TextClient.connect(port), ask);
  }

  /** Stops the client and returns its median and maximum latency. */
  async end(): Promise<{ readonly count: number; readonly medianMs: number; readonly maxMs: number }> {
    this.#isOver = true;
    await this.#done;
    this.#client.close();
    const waits = this.#waitsMs.toSorted((a, b) => a - b);
    const at = (share: number): number =>
      Math.round(waits[Math.floor(share * (waits.length - 1))] ?? Infinity);
    return { count: waits.length, medianMs: at(0.5), maxMs: at(1) };
  }

  async #run(): Promise<void> {
    while (!this.#isOver) {
      const beganMs = performance.now();
      await this.#ask(this.#client);
      this.#waitsMs.push(performance.now() - beganMs);
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }
}
