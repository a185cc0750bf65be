import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { addressText } from '../../client/address.ts';
import type { AccessInfo, Client, ClusterServer } from '../../client/index.ts';
import { jsonOption } from '../keys/arguments.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import type { ClientSession } from '../connection/session.ts';
import { counted } from '../../base/counted.ts';
import { reportNotice } from '../program/errors.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { repeat } from '../../base/retry.ts';
import { change, changeCommand } from './change.ts';

const POLL_MS = 1_000;

interface OutputOptions {
  readonly json?: true;
}

export function registerAuth(program: Command, session: ClientSession): void {
  const auth = program
    .command('auth')
    .summary('require authentication')
    .description('enable, disable and inspect authentication');

  changeCommand(session, auth, 'on')
    .alias('enable')
    .description('require all clients to authenticate; you must log in as an administrator')
    .addHelpText(
      'after',
      `
Create an administrator first, then log in as that user:
  echo "$password" | kvraft user add ada --role admin
  KVRAFT_USER=ada KVRAFT_PASSWORD="$password" kvraft auth on

To find clients that still connect anonymously, run kvraft auth watch first.`,
    )
    .action((_options: object, command: Command) =>
      change(session, command, 'require authentication', ({ access }, options) => access.enable(options)),
    );

  changeCommand(session, auth, 'off')
    .alias('disable')
    .description(
      'disable authentication, which gives local clients full access and, in protected mode, locks out other machines',
    )
    .action((_options: object, command: Command) =>
      change(session, command, 'disable authentication', ({ access }, options) => access.disable(options)),
    );

  session
    .addOptions(auth.command('status'))
    .description('show whether authentication is enabled, and the current user')
    .addOption(jsonOption())
    .action(({ json }: OutputOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const info = await client.access.list({ signal });
        const { isOn: on, user, users, roles } = info;
        await session.write(
          json
            ? `${JSON.stringify({ on, user, users: users.length, roles: roles.length })}\n`
            : statusText(info),
        );
      }),
    );

  session
    .addOptions(auth.command('watch'))
    .description('print the clients that connect anonymously to any server, until Ctrl-C')
    .addOption(jsonOption())
    .action(({ json }: OutputOptions, command: Command) =>
      session.run(command, (client, signal) => watchAnonymous(session, command, { client, signal, json })),
    );
}

const statusText = ({ isOn, user, users, roles }: AccessInfo): string =>
  [
    isOn
      ? 'on: authentication is required'
      : 'off: local clients have full access, and so do others unless protected mode refuses them',
    user === null ? 'you are not logged in' : `you are ${user}`,
    `${counted(users.length, 'user')}, ${counted(roles.length, 'role')}`,
    '',
  ].join('\n');

interface Watching {
  readonly client: Client;
  readonly signal: AbortSignal;
  readonly json: true | undefined;
}

/** Polls every server for its count of anonymous connections, which is not replicated, and prints the changes. */
async function watchAnonymous(
  session: ClientSession,
  command: Command,
  { client, signal, json }: Watching,
): Promise<number> {
  const { servers } = await client.status({ signal });
  const watched = servers.map((server) => new WatchedServer(command, server));
  const printNew = async (): Promise<void> => {
    const found = await Promise.all(watched.map((server) => server.poll(signal)));
    for (const unnamed of found.flat())
      await session.write(json ? `${JSON.stringify(unnamed)}\n` : lineOf(unnamed));
  };
  try {
    await repeat(printNew, { delayMs: POLL_MS, signal });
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
