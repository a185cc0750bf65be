import type { Client } from '#dist/client/index.js';

const SHARED_KEY = 'shared';

/** Appends tokens sequentially to its own key and to a shared key. */
interface Writer {
  readonly client: Client;
  readonly name: string;
  /** The number of acknowledged tokens. */
  count: number;
}

/**
 * Writers that append unique tokens. However often a call was retried, each token must be stored once, in its
 * writer's order.
 */
export class Appenders {
  readonly #writers: Writer[];
  readonly #tasks: Promise<void>[];
  #running = true;

  constructor(clients: readonly Client[], writersEach: number) {
    this.#writers = clients.flatMap((client, c) =>
      Array.from({ length: writersEach }, (_, w) => ({ client, name: `${c}-${w}`, count: 0 })),
    );
    this.#tasks = this.#writers.map((writer) => this.#run(writer));
  }

  get count(): number {
    return this.#writers.reduce((sum, { count }) => sum + count, 0);
  }

  /** Stops the writers and waits for them. Rejects if any of their calls failed. */
  async stop(): Promise<void> {
    this.#running = false;
    await Promise.all(this.#tasks);
  }

  /** Lists the differences between the stored and the acknowledged tokens. */
  async faults(client: Client): Promise<string[]> {
    const faults: string[] = [];
    const tokens = async (key: string): Promise<string[]> =>
      ((await client.get(key))?.string() ?? '').split(';').slice(0, -1);
    const shared = await tokens(SHARED_KEY);
    for (const { name, count } of this.#writers) {
      const expected = Array.from({ length: count }, (_, i) => `${name}:${i}`);
      for (const [key, found] of [
        [name, await tokens(name)],
        [SHARED_KEY, shared.filter((token) => token.startsWith(`${name}:`))],
      ] as const) {
        if (found.join() === expected.join()) continue;
        faults.push(
          `${key} of ${name}: ${count} tokens acknowledged, found ${firstDifference(expected, found)}`,
        );
      }
    }
    return faults;
  }

  async #run(writer: Writer): Promise<void> {
    while (this.#running) {
      const token = `${writer.name}:${writer.count};`;
      await Promise.all([writer.client.append(writer.name, token), writer.client.append(SHARED_KEY, token)]);
      writer.count++;
    }
  }
}

function firstDifference(expected: readonly string[], found: readonly string[]): string {
  const at = expected.findIndex((token, i) => token !== found[i]);
  const index = at === -1 ? expected.length : at;
  return `${found.length}, with ${String(found[index])} instead of ${String(expected[index])} at index ${index}`;
}
