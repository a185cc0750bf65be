import { MessageChannel } from 'node:worker_threads';
import { nodeClock } from '../../base/node-clock.ts';
import { randomPrng } from '../../base/random-prng.ts';
import type { Dial } from '../../client/dial.ts';
import type { Access, Client } from '../../client/index.ts';
import { openClient } from '../../client/open-client.ts';
import { PortClientStream } from '../../server/embedded/port-client-stream.ts';
import { PortConnectionStream } from '../../server/embedded/port-connection-stream.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';

const TIMEOUT_MS = 30_000;

/**
 * Connects to a server in this process. The client has all permissions, unless it logs in as a user.
 * `timeoutMs` applies to connecting and to each call.
 */
export function connectAsOwner(
  server: Pick<RunningServer, 'accept'>,
  timeoutMs: number,
  login?: { readonly user: string; readonly password: string },
): Promise<Client> {
  const dial: Dial = (_address, handler) => {
    const { port1, port2 } = new MessageChannel();
    PortConnectionStream.serve(port2, (stream) => server.accept(stream));
    return new PortClientStream(port1, handler);
  };
  const options = { servers: 'here:1', learnServers: false, connectTimeout: timeoutMs, timeout: timeoutMs };
  return openClient({ ...options, ...login }, { clock: nodeClock, prng: randomPrng(), dial });
}

/** Manages the users of a server in this process. */
export async function withOwnerAccess<Result>(
  server: Pick<RunningServer, 'accept'>,
  work: (access: Access) => Promise<Result>,
): Promise<Result> {
  const client = await connectAsOwner(server, TIMEOUT_MS);
  return work(client.access).finally(() => client.close());
}
