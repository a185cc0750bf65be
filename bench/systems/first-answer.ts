import { LoadConnection, type ConnectionHandler } from '../load/connection.ts';
import type { MakeWire } from '../wires/wire.ts';
import { standard } from '../rows/standard.ts';

const RETRY_MS = 1;
const TIMEOUT_MS = 120_000;

/** Polls a starting server for a key until it responds. Resolves with whether the key exists. */
export function firstAnswer(port: number, makeWire: MakeWire, key: number): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const end = performance.now() + TIMEOUT_MS;
    const again = (connection: LoadConnection): void => {
      connection.close();
      if (performance.now() > end) return reject(new Error('the server did not answer'));
      setTimeout(() => connection.open(port), RETRY_MS);
    };
    const finish = (connection: LoadConnection, found: boolean): void => {
      connection.close();
      resolve(found);
    };
    const handler: ConnectionHandler = {
      opened(connection) {
        connection.add(key, 0, 0);
        connection.send();
      },
      succeeded: (connection) => finish(connection, true),
      missed: (connection) => finish(connection, false),
      failed: again,
      received: () => undefined,
      broken: again,
    };
    const shape = { work: 'read', valueBytes: standard.valueBytes } as const;
    new LoadConnection(0, 1, makeWire, shape, handler).open(port);
  });
}
