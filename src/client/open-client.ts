import { CLIENT_NAME_RULE, isClientName } from '../common/client-name.ts';
import { invalid, KvraftError } from '../common/errors.ts';
import type { Logger } from '../base/logger.ts';
import { onAbort } from '../base/on-abort.ts';
import { parseAddress, type ServerAddress } from './address.ts';
import type { Client } from './client.ts';
import { ClientCore, type ClientEnvironment } from './core.ts';
import { credentialsOf } from './credentials.ts';
import { logEvents, type ClientEvents } from './events.ts';
import { checkOptions, timeoutMs } from './input.ts';
import { KvClient } from './kv-client.ts';
import { optionNames } from './option-names.ts';
import type { ConnectOptions } from './options.ts';
import { traced } from './spans.ts';

const DEFAULT_TIMEOUT_MS = 10_000;

/**
 * `connect` with an injected clock, random generator and network. The client is in `clients` from its first
 * connection attempt until it is closed.
 */
export async function openClient(
  options: ConnectOptions,
  environment: ClientEnvironment,
  clients = new Set<Client>(),
): Promise<Client> {
  checkOptions(options, optionNames.connect);
  const { signal, logger } = options;
  const core = new ClientCore({
    ...environment,
    servers: addressesOf(options.servers),
    learnServers: options.learnServers ?? true,
    clusterId: clusterIdOf(options.clusterId),
    name: nameOf(options.name),
    credentials: credentialsOf(options),
    connectTimeoutMs: timeoutMs(options.connectTimeout ?? DEFAULT_TIMEOUT_MS, 'connectTimeout'),
    emit: (name, ...what) => queueMicrotask(() => client.emit<keyof ClientEvents>(name, ...what)),
  });
  const client = new KvClient({
    core,
    clock: environment.clock,
    timeoutMs: timeoutMs(options.timeout ?? DEFAULT_TIMEOUT_MS, 'timeout'),
    traced: traced(core),
  });
  if (logger !== undefined) logEvents(client, loggerOf(logger));
  clients.add(client);
  core.onClose(() => clients.delete(client));
  await connected(core, client, signal);
  return client;
}

async function connected(core: ClientCore, client: Client, signal: AbortSignal | undefined): Promise<void> {
  // The signal also closes the client if it is aborted after connecting.
  core.onClose(onAbort(signal, () => void client.close()));
  const error = await new Promise<KvraftError | null>((resolve) => {
    core.start(resolve);
    if (signal?.aborted === true) void client.close();
  });
  if (error === null) return;
  await client.close();
  throw signal?.aborted === true
    ? new KvraftError('ABORTED', 'the connection attempt was aborted', { cause: signal.reason })
    : error;
}

function addressesOf(servers: unknown): ServerAddress[] {
  const given: unknown[] = Array.isArray(servers)
    ? servers
    : typeof servers === 'string'
      ? servers.split(',')
      : [];
  if (given.length === 0) throw invalid('servers is required: provide the host:port of at least one server');
  return given.map(parseAddress);
}

function loggerOf(logger: Logger): Logger {
  const { debug, info, warn } = logger as Partial<Logger>;
  if ([debug, info, warn].every((each) => typeof each === 'function')) return logger;
  throw invalid('logger must have pino-style debug, info, warn and error methods');
}

function nameOf(name: unknown): string | undefined {
  if (name === undefined || isClientName(name)) return name;
  throw invalid(`a client name must have ${CLIENT_NAME_RULE}`);
}

function clusterIdOf(clusterId: unknown): string {
  if (clusterId === undefined) return '';
  if (typeof clusterId === 'string' && /^[0-9a-f]{32}$/.test(clusterId)) return clusterId;
  throw invalid('clusterId must be 32 hexadecimal digits, as shown by `kvraft status --json`');
}
