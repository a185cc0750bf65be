import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { Logger } from '../../base/logger.ts';
import { onAbort } from '../../base/on-abort.ts';
import { checkOptions } from '../../client/input.ts';
import { names } from '../../client/option-names.ts';
import { parseConfig, readConfig, type ClusterConfig } from '../config/config.ts';
import type { ConfigInput } from '../config/input.ts';
import { ALONE } from '../config/plain-config.ts';
import { localSettings, SingleServer } from '../runtime/single-server.ts';
import { WorkerServer, type EmbeddedServer } from './embedded-server.ts';

export interface CreateServerOptions {
  /** The id of this server in the configuration. */
  readonly id: number;
  /** The configuration, or the path or URL of a configuration file. Must be the same on every server of the cluster. */
  readonly config: ConfigInput | string | URL;
  /** Overrides `path` in the configuration. The server keeps its data in its own subdirectory. */
  readonly dataDir?: string;
  /** Start with an empty data directory and fetch all data from the other servers. */
  readonly rebuild?: boolean;
  /** A pino-compatible logger for the server's log. By default, nothing is logged. */
  readonly logger?: Logger;
  /** Aborts the startup. */
  readonly signal?: AbortSignal;
}

/** Options for a standalone server: a single-server cluster that needs no configuration. */
export type ServerAloneOptions = Pick<CreateServerOptions, 'dataDir' | 'logger' | 'signal'> & {
  /** Answer as a Redis Sentinel on port 8900 or the next free one, instead of on the Redis port. */
  readonly sentinel?: boolean;
};

const optionNames = names<CreateServerOptions & ServerAloneOptions>({
  sentinel: true,
  id: true,
  config: true,
  dataDir: true,
  rebuild: true,
  logger: true,
  signal: true,
});

const THREAD = new URL('server-worker.js', import.meta.url);

/**
 * Runs one server of a cluster in a worker thread. Resolves once the server is listening, which may be before
 * it knows a leader. The server has its own event loop, so it keeps running when the program blocks the main
 * one.
 *
 * Without `id` and `config`, starts a standalone server, like `kvraft dev`. That server stores its data in
 * `./data` and accepts only local connections, on ports 8000 (text and RPC), 8100 (HTTP), 8700 (etcd) and 8800
 * (Redis) or the next free ones. `status()` reports the ports.
 *
 * Rejects with a `KvraftError`: `INVALID_ARGUMENT`, `INVALID_CONFIG` (also if a port or directory is
 * unavailable; `retryable` if that may be temporary), `DATA_LOCKED` (another process or thread is running
 * this server), `LOG_DAMAGED`, `STORE_DAMAGED`, `WRONG_INCARNATION` or `ABORTED`.
 */
export async function createServer(
  options: CreateServerOptions | ServerAloneOptions = {},
): Promise<EmbeddedServer> {
  checkOptions(options, optionNames);
  if (!isOfCluster(options)) return createAlone(options);
  if ('sentinel' in options)
    throw invalid('sentinel: with a configuration, give each server a sentinelPort instead');
  if (!Number.isInteger(options.id)) throw invalid(`id: ${String(options.id)} is not a valid server id`);
  return start(clusterConfig(options), options);
}

const isOfCluster = (options: CreateServerOptions | ServerAloneOptions): options is CreateServerOptions =>
  'id' in options || 'config' in options || 'rebuild' in options;

async function createAlone(options: ServerAloneOptions): Promise<EmbeddedServer> {
  const { dataDir, sentinel = false } = options;
  if (typeof sentinel !== 'boolean') throw invalid('sentinel: must be true or false');
  checkDataDir(dataDir);
  refuseAborted(options.signal);
  return new SingleServer(localSettings({ sentinel, dataDir })).start(
    (config) => start(config, { id: ALONE, ...options }),
    (server) => server.close(),
  );
}

async function start(
  config: ClusterConfig,
  options: Omit<CreateServerOptions, 'config'>,
): Promise<EmbeddedServer> {
  const { id, rebuild = false, logger = null, signal } = options;
  refuseAborted(signal);
  const server = new WorkerServer(THREAD, { config, serverId: id, rebuild, logs: logger !== null }, logger);
  const forget = onAbort(signal, () => void server.close());
  try {
    await server.started;
  } catch (error) {
    refuseAborted(signal);
    throw error;
  } finally {
    forget();
  }
  return server;
}

function clusterConfig({ config, dataDir }: CreateServerOptions): ClusterConfig {
  const parsed = parsedConfig(config);
  checkDataDir(dataDir);
  return dataDir === undefined ? parsed : { ...parsed, path: resolve(dataDir) };
}

function checkDataDir(dataDir: unknown): void {
  if (dataDir !== undefined && (typeof dataDir !== 'string' || dataDir === ''))
    throw invalid('dataDir: must be a directory path');
}

function parsedConfig(config: CreateServerOptions['config']): ClusterConfig {
  if (config instanceof URL) return readConfig(fileURLToPath(config));
  if (typeof config === 'string') return readConfig(config);
  let text: string | undefined;
  try {
    text = JSON.stringify(config);
  } catch (cause) {
    throw invalid(`config: ${messageOf(cause)}`, cause);
  }
  if (text === undefined) throw invalid('config: must be an object or a file path');
  // Relative paths are resolved against the working directory.
  return parseConfig(text, 'config');
}

function refuseAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted !== true) return;
  throw new KvraftError('ABORTED', 'server startup was aborted', { cause: signal.reason });
}

const invalid = (message: string, cause?: unknown): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `createServer: ${message}`, { cause });
