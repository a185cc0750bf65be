import { appendFileSync, fstatSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { parseAddress } from '../../client/address.ts';
import type { Client, ConnectOptions, ServerAddress } from '../../client/index.ts';
import { KvClient } from '../../client/kv-client.ts';
import { reportError, reportNotice } from '../program/errors.ts';
import { exitCodeOf, exitCodes } from '../../common/exit-codes.ts';
import { addClusterOptions, durationOption } from '../program/options.ts';
import { explainRefusal, isOfClosedServer } from '../../operations/admin/refusals.ts';
import { retry } from '../../base/retry.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../terminal/signals.ts';
import { printable } from '../terminal/terminal.ts';
import { logIn } from './credentials.ts';
import { findCluster, rememberMembers, type ServerOptions } from './servers.ts';
import type { ClientAction, ClientSession, RunOptions } from './session.ts';
import { findLogin } from './login.ts';

interface ConnectionOptions extends ServerOptions {
  readonly timeout: number;
  readonly clientName?: string;
  readonly stale?: true;
}

/** After this time without a response, tell the user what the command is waiting for. */
const SILENT_MS_MAX = 1_000;
const RECONNECT_MS = 1_000;
const isFile = fstatSync(process.stdout.fd).isFile();

/** Adds the options that locate the cluster and set the timeout. */
export const addConnectionOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(
    durationOption('--timeout <duration>', 'timeout for connecting and for each request', '10s').env(
      'KVRAFT_TIMEOUT',
    ),
  );

/** A command that keeps running also remembers later changes of the members. */
async function connectAndRemember(options: ServerOptions, given: ConnectOptions): Promise<Client> {
  const client = await logIn(given);
  const { servers } = KvClient.partsOf(client).core;
  servers.onMembers = () => rememberMembers(options, process.env, servers.members);
  servers.onMembers();
  return client;
}

/** Connects to one specific server, using the command's options. */
export async function connectTo(
  server: ServerAddress,
  command: Command,
  options: Pick<ConnectOptions, 'clusterId' | 'connectTimeout' | 'signal'>,
): Promise<Client> {
  const { timeout, ...named } = command.opts<ConnectionOptions>();
  const location = findCluster(named, process.env);
  const credentials = await findLogin(location.servers, named);
  return connectAndRemember(named, {
    ...location,
    ...credentials,
    ...options,
    servers: [server],
    learnServers: false,
    timeout,
  });
}

/** Connects using the command's options. If `only` is given, connects only to those servers. */
export async function connectBy(
  command: Command,
  signal?: AbortSignal,
  only?: readonly ServerAddress[],
  isAnonymous = false,
): Promise<Client> {
  const options = command.opts<ConnectionOptions>();
  const { timeout } = options;
  const location = findCluster(options, process.env);
  const given = {
    ...location,
    ...(isAnonymous ? null : await findLogin(location.servers, options)),
    ...(only !== undefined && { servers: only }),
    // A stale read is meant for the data of the named servers.
    learnServers: only === undefined && options.stale !== true,
    ...(options.clientName !== undefined && { name: options.clientName }),
    timeout,
    ...(signal === undefined ? {} : { signal }),
  };
  const attempt = { addresses: given.servers.map(parseAddress), usesTls: location.tls !== undefined };
  const connectWithin = (connectTimeout: number): Promise<Client> =>
    connectAndRemember(options, { ...given, connectTimeout }).catch(async (error: unknown) => {
      throw await explainRefusal(error, attempt);
    });
  let connectTimeout = timeout;
  if (timeout > 2 * SILENT_MS_MAX) {
    try {
      return await connectWithin(SILENT_MS_MAX);
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'UNREACHABLE' && error.retryable)) throw error;
      connectTimeout -= SILENT_MS_MAX;
      // Without a cause, no connection has failed: the first server is silent, and the others are still untried.
      const reason = error.cause === undefined ? 'a server has not responded yet' : error.message;
      reportNotice(command, `retrying for up to ${connectTimeout / 1_000} s: ${reason}`);
    }
  }
  return connectWithin(connectTimeout);
}

/** Like `connectBy`, but without a time limit. It still fails if the cluster refuses the client. */
export const connectWhenReachable = (command: Command, signal: AbortSignal): Promise<Client> =>
  retry(() => connectBy(command, signal), {
    delayMs: RECONNECT_MS,
    faultOf: (error) => (exitCodeOf(error) === exitCodes.unreachable ? messageOf(error) : null),
    onFault: (fault) => fault !== null && reportNotice(command, `waiting for the cluster: ${fault}`),
  });

/** A new cluster rejects all credentials for a few seconds, until it has created its users. */
function onceOpen(command: Command, connect: () => Promise<Client>): Promise<Client> {
  const deadlineMs = performance.now() + command.opts<ConnectionOptions>().timeout;
  const faultOf = (error: unknown): string | null =>
    error instanceof KvraftError && isOfClosedServer(error) && performance.now() + RECONNECT_MS <= deadlineMs
      ? error.message
      : null;
  return retry(connect, { delayMs: RECONNECT_MS, faultOf });
}

/** Runs the action with a new client and closes the client afterwards. */
async function withClient(
  command: Command,
  interrupted: AbortSignal,
  action: ClientAction,
  { isLoginOptional = false, waitsForCluster = false }: RunOptions,
): Promise<number> {
  // Use a separate signal for connecting. Aborting it later would close the client before the action could clean up.
  const connecting = new AbortController();
  const giveUp = (): void => connecting.abort();
  interrupted.addEventListener('abort', giveUp, { once: true });
  let rejection: unknown = null;
  const connect = waitsForCluster ? connectWhenReachable : connectBy;
  const client = await onceOpen(command, () => connect(command, connecting.signal)).catch(
    (error: unknown) => {
      if (!isLoginOptional || !isUnauthenticated(error)) throw error;
      rejection = error;
      return connectBy(command, connecting.signal, undefined, true);
    },
  );
  interrupted.removeEventListener('abort', giveUp);
  const timer = setTimeout(() => void reportLeaderless(command, client), SILENT_MS_MAX);
  try {
    return (await action(client, interrupted)) ?? exitCodes.done;
  } catch (error) {
    // The cluster requires authentication, so report the earlier rejection of the credentials as the cause.
    throw isUnauthenticated(error) ? (rejection ?? error) : error;
  } finally {
    clearTimeout(timer);
    await client.close();
  }
}

const isUnauthenticated = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'UNAUTHENTICATED';

/** Prints a notice if the command is waiting because there is no leader. */
async function reportLeaderless(command: Command, client: Client): Promise<void> {
  const status = await client.status().catch(() => null);
  if (status?.leaderId === null)
    reportNotice(command, 'waiting for a leader: a majority of the servers must be running');
}

/** A session that connects for a single command. */
export const oneShotSession: ClientSession = {
  addOptions: addConnectionOptions,
  // On a terminal, add a newline so that the prompt starts on its own line. Piped output is left unchanged.
  endsLines: process.stdout.isTTY,

  async run(command: Command, action: ClientAction, options: RunOptions = {}) {
    const interrupted = new AbortController();
    const stopListening = onSignals(STOP_SIGNALS, (signal) => {
      // A second signal terminates the process immediately.
      stopListening();
      interrupted.abort(signal);
    });
    process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
      // The reader has closed the pipe, as `| head` does. Exit silently, but not with 0, since the output is
      // incomplete. `write` reports all other errors.
      if (code === 'EPIPE') process.exit(exitCodes.failed);
    });
    try {
      process.exitCode = await withClient(command, interrupted.signal, action, options);
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'ABORTED' && error.outcome === 'not-applied'))
        throw error;
      // Die by the signal. A script would otherwise mistake the exit code for a result and continue.
      reportError(error, command.opts<{ readonly json?: true }>().json === true);
      endBy(interrupted.signal.reason as NodeJS.Signals);
    } finally {
      stopListening();
    }
  },

  async readInput(bytesMax) {
    const chunks: Buffer[] = [];
    let bytes = 0;
    for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > bytesMax) {
        throw new KvraftError(
          'TOO_LARGE',
          `standard input exceeds the maximum value size of ${bytesMax} bytes`,
        );
      }
    }
    return Buffer.concat(chunks);
  },

  write: (bytes) =>
    new Promise((resolve, reject) => {
      if (isFile) {
        // Node.js's stdout stream ignores a short write to a full disk.
        appendFileSync(process.stdout.fd, bytes);
        return resolve();
      }
      process.stdout.write(printable(process.stdout, bytes), (error) =>
        error instanceof Error ? reject(error) : resolve(),
      );
    }),
};
