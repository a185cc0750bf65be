import { setTimeout as sleep } from 'node:timers/promises';
import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import { addressText } from '../../client/address.ts';
import type { Client, ClusterServer } from '../../client/index.ts';
import { connectBy } from '../client/one-shot-session.ts';
import type { ClientSession } from '../client/session.ts';
import { reportNotice } from '../errors.ts';
import { exitCodes } from '../exit-codes.ts';

const POLL_MS = 1_000;

interface Watching {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly json: true | undefined;
}

/** Polls every server for its count of anonymous connections, which is not replicated, and prints the changes. */
export async function watchAnonymous(
  session: ClientSession,
  command: Command,
  { client, signal, json }: Watching,
): Promise<number> {
  const { servers } = await client.status({ signal });
  const watched = servers.map((server) => new WatchedServer(command, server));
  try {
    while (!signal.aborted) {
      const found = await Promise.all(watched.map((server) => server.poll(signal)));
      for (const unnamed of found.flat())
        await session.write(json ? `${JSON.stringify(unnamed)}\n` : lineOf(unnamed));
      await sleep(POLL_MS, undefined, { signal });
    }
  } catch (error) {
    // Ctrl-C is the normal way to stop watching.
    if (!signal.aborted) throw error;
  } finally {
    await Promise.all(watched.map((server) => server.close()));
  }
  return exitCodes.done;
}

/** A client address that has connected anonymously. */
interface AnonymousClient {
  readonly server: number;
  readonly address: string;
  /** The number of anonymous connections since the server started. */
  readonly connections: number;
}

const lineOf = ({ server, address, connections }: AnonymousClient): string =>
  `${address}\tconnected to server ${server} anonymously ${connections === 1 ? 'once' : `${connections} times`}\n`;

class WatchedServer {
  readonly #command: Command;
  readonly #server: ClusterServer;
  readonly #seen = new Map<string, number>();
  #client: Client | null = null;
  #isDown = false;

  constructor(command: Command, server: ClusterServer) {
    this.#command = command;
    this.#server = server;
  }

  /** Returns the clients whose connection count has changed since the previous call. */
  async poll(signal: AbortSignal): Promise<AnonymousClient[]> {
    const { id } = this.#server;
    try {
      this.#client ??= await connectBy(this.#command, signal, [this.#server]);
      const { unnamed } = await this.#client.access.list({ signal });
      this.#isDown = false;
      const changed = unnamed.filter(({ address, connections }) => this.#seen.get(address) !== connections);
      for (const { address, connections } of changed) this.#seen.set(address, connections);
      return changed.map((each) => ({ server: id, ...each }));
    } catch (error) {
      if (signal.aborted || !(error instanceof KvraftError && error.retryable)) throw error;
      if (!this.#isDown)
        reportNotice(
          this.#command,
          `server ${id} at ${addressText(this.#server)} is not responding: ${messageOf(error)}`,
        );
      this.#isDown = true;
      return [];
    }
  }

  async close(): Promise<void> {
    await this.#client?.close();
  }
}
