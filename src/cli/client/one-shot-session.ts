import { fstatSync, writeFileSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import { connect, type Client, type ConnectOptions, type ServerAddress } from '../../client/index.ts';
import { reportError, reportNotice } from '../errors.ts';
import { exitCodes } from '../exit-codes.ts';
import { addClusterOptions, durationOption } from '../options.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../signals.ts';
import { findCredentials } from './credentials.ts';
import { findCluster, type ServerOptions } from './servers.ts';
import type { ClientAction, ClientSession, RunOptions } from './session.ts';

interface ConnectionOptions extends ServerOptions {
  readonly timeout: number;
}

/** After this long without an answer people are told what is waited for. */
const SILENT_MS_MAX = 1_000;
const isFile = fstatSync(process.stdout.fd).isFile();

/** The options by which a command finds the cluster, and how long it may take. */
export const addConnectionOptions = (command: Command): Command =>
  addClusterOptions(command).addOption(
    durationOption(
      '--timeout <duration>',
      'how long a server is looked for, and how long a call may take',
      '10s',
    ).env('KVRAFT_TIMEOUT'),
  );

/** Connects as the options of the command say, but to one server of a cluster alone. */
export async function connectTo(
  server: ServerAddress,
  command: Command,
  options: Pick<ConnectOptions, 'clusterId' | 'connectTimeout' | 'signal'>,
): Promise<Client> {
  const { timeout, ...named } = command.opts<ConnectionOptions>();
  const place = findCluster(named, process.env);
  const credentials = await findCredentials(place.servers, process.env);
  return connect({ ...place, ...credentials, ...options, servers: [server], learnServers: false, timeout });
}

/** Connects as the options of the command say; to `only`, where that is given. */
export async function connectBy(
  command: Command,
  signal?: AbortSignal,
  only?: readonly ServerAddress[],
  isAnonymous = false,
): Promise<Client> {
  const options = command.opts<ConnectionOptions>();
  const { timeout } = options;
  const place = findCluster(options, process.env);
  const given = {
    ...place,
    ...(isAnonymous ? null : await findCredentials(place.servers, process.env)),
    ...(only !== undefined && { servers: only, learnServers: false }),
    timeout,
    ...(signal === undefined ? {} : { signal }),
  };
  let connectTimeout = timeout;
  if (timeout > 2 * SILENT_MS_MAX) {
    try {
      return await connect({ ...given, connectTimeout: SILENT_MS_MAX });
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'UNREACHABLE' && error.retryable)) throw error;
      connectTimeout -= SILENT_MS_MAX;
      reportNotice(command, `waiting for up to ${connectTimeout / 1_000} s more: ${error.message}`);
    }
  }
  return connect({ ...given, connectTimeout });
}

/** Runs the action with a client of its own, which is closed then. */
async function withClient(
  command: Command,
  interrupted: AbortSignal,
  action: ClientAction,
  { isLoginOptional = false }: RunOptions,
): Promise<number> {
  // An abort of what `connect` is given would close the client later, too, under what is to be ended first.
  const connecting = new AbortController();
  const giveUp = (): void => connecting.abort();
  interrupted.addEventListener('abort', giveUp, { once: true });
  let rejection: unknown = null;
  const client = await connectBy(command, connecting.signal).catch((error: unknown) => {
    if (!isLoginOptional || !isUnauthenticated(error)) throw error;
    rejection = error;
    return connectBy(command, connecting.signal, undefined, true);
  });
  interrupted.removeEventListener('abort', giveUp);
  const timer = setTimeout(() => void tellLeaderless(command, client), SILENT_MS_MAX);
  try {
    return (await action(client, interrupted)) ?? exitCodes.done;
  } catch (error) {
    // The cluster does require a login, so the rejected credentials are the cause.
    throw isUnauthenticated(error) ? (rejection ?? error) : error;
  } finally {
    clearTimeout(timer);
    await client.close();
  }
}

const isUnauthenticated = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'UNAUTHENTICATED';

/** Says so where a command waits because no server leads. */
async function tellLeaderless(command: Command, client: Client): Promise<void> {
  const status = await client.status().catch(() => null);
  if (status?.leaderId === null)
    reportNotice(command, 'waiting: no server leads, for which a majority of them must run');
}

/** A session of one command: its client lives as long as it. */
export const oneShotSession: ClientSession = {
  addOptions: addConnectionOptions,
  // So that what comes next on a terminal begins on a line of its own; nothing is added for programs.
  endsLines: process.stdout.isTTY,

  async run(command: Command, action: ClientAction, options: RunOptions = {}) {
    const interrupted = new AbortController();
    const stopListening = onSignals(STOP_SIGNALS, (signal) => {
      // The next one ends the process as it is.
      stopListening();
      interrupted.abort(signal);
    });
    process.stdout.on('error', ({ code }: NodeJS.ErrnoException) => {
      // Nobody reads on, as after `| head`: that needs no words, but not all was written. Of others `write` tells.
      if (code === 'EPIPE') process.exit(exitCodes.failed);
    });
    try {
      process.exitCode = await withClient(command, interrupted.signal, action, options);
    } catch (error) {
      if (!(error instanceof KvraftError && error.code === 'ABORTED' && error.outcome === 'not-applied'))
        throw error;
      // Else a script would take an exit code for an answer, and go on.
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
          `standard input is longer than the ${bytesMax} bytes of the longest value`,
        );
      }
    }
    return Buffer.concat(chunks);
  },

  write: (bytes) =>
    new Promise((resolve, reject) => {
      if (isFile) {
        // Node's own stream takes no notice where a disk that gets full takes a part only.
        writeFileSync(process.stdout.fd, bytes);
        return resolve();
      }
      process.stdout.write(bytes, (error) => (error instanceof Error ? reject(error) : resolve()));
    }),
};
