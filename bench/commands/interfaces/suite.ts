/** Times the operations of an interface with clients that each have a connection, and one request in flight. */
import type { SystemName } from '../../load/job.ts';
import type { PortSetting } from '../../systems/kvraft.ts';

/** What one client works on. No other client uses its keys, and none of them is a prefix of another. */
export interface Own {
  readonly index: number;
  /** A key that has `value`. */
  readonly key: string;
  /** A key with a number. */
  readonly counter: string;
  /** A key that does not exist between cycles. */
  readonly fresh: string;
  readonly value: string;
}

/** Leaves the data as large as it was. Rejects if the server reports an error. */
export type Cycle<Client> = (client: Client, own: Own) => Promise<unknown>;

export interface Suite<Client extends AsyncDisposable = AsyncDisposable> {
  /** Where kvraft offers the interface, or null for `kvraft redis-server`. */
  readonly port: PortSetting | null;
  readonly original: SystemName | null;
  /** Connects a client, and writes its keys. */
  open(port: number, own: Own): Promise<Client>;
  /** A name lists the operations of its cycle, separated by semicolons. The words after an operation describe its arguments. */
  readonly cycles: Readonly<Record<string, Cycle<Client>>>;
  /** The names in the server's own table of operations. A test checks that each has a cycle, or matches `untimed`. */
  operations(port: number): Promise<readonly string[]> | readonly string[];
  /** The operations without a cycle, by the reason. */
  readonly untimed: Readonly<Record<string, RegExp>>;
}

/** Checks the cycles against the type of the client, and then hides that type. */
export const suite = <Client extends AsyncDisposable>(row: Suite<Client>): Suite => row as unknown as Suite;

export const operationsIn = (cycle: string): string[] =>
  cycle.split('; ').map((step) => step.split(' ')[0] as string);

/** The keys that all clients read together. The first client writes them. */
export const LIST = 'list/';
export const LISTED = Array.from({ length: 20 }, (_, at) => `${LIST}${at}`);

/** The keys and values that a client writes when it connects. */
export const entriesOf = ({ index, key, counter, value }: Own): [key: string, value: string][] => [
  [counter, '1000000000'],
  ...[key, ...(index === 0 ? LISTED : [])].map((each): [string, string] => [each, value]),
];

export interface Crowd {
  readonly clients: number;
  readonly valueBytes: number;
}

const OPENED_AT_ONCE = 100;

/** The connected clients of one server. */
export class Clients implements AsyncDisposable {
  readonly #clients: [AsyncDisposable, Own][] = [];

  static async open(of: Suite, port: number, { clients, valueBytes }: Crowd): Promise<Clients> {
    const opened = new Clients();
    const value = 'v'.repeat(valueBytes);
    const openOne = async (index: number): Promise<void> => {
      const own = { index, value, key: `key:${index}:`, counter: `counter:${index}`, fresh: `new:${index}:` };
      opened.#clients.push([await of.open(port, own), own]);
    };
    for (let first = 0; first < clients; first += OPENED_AT_ONCE)
      await Promise.all(
        Array.from({ length: Math.min(OPENED_AT_ONCE, clients - first) }, (_, at) => openOne(first + at)),
      );
    return opened;
  }

  /** Returns the cycles per second. Each client completes at least one. A failure is thrown once all have stopped. */
  async turn(cycle: Cycle<AsyncDisposable>, ms: number): Promise<number> {
    const startMs = performance.now();
    let count = 0;
    const outcomes = await Promise.allSettled(
      this.#clients.map(async ([client, own]) => {
        do {
          await cycle(client, own);
          count++;
        } while (performance.now() < startMs + ms);
      }),
    );
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    return (1_000 * count) / (performance.now() - startMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map(([client]) => client[Symbol.asyncDispose]()));
  }
}
