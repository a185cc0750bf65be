import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError } from '../base/errors.ts';
import type { ListenerConfig } from '../server/config-listeners.ts';
import { readConfig } from '../server/config.ts';
import type { RunningServer, ServerSetup } from '../server/server.ts';
import { startServer } from '../server/start-server.ts';
import type { TextDialectName } from '../server/protocols/text/wire/text-dialects.ts';
import { serverExitCodes, withExitCodes } from './help.ts';
import {
  configOption,
  DEFAULT_CONFIG,
  dialectOption,
  listenOption,
  logLevelOption,
  parseServerId,
} from './options.ts';
import { ownId } from './own-id.ts';
import { logOverrides } from './process-lifecycle.ts';
import { serve, type ServerIncarnation } from './serve.ts';

interface ServerOptions {
  readonly config: string;
  readonly logLevel: string;
  readonly dialect?: TextDialectName;
  readonly rebuild: boolean;
  readonly listen: readonly ListenerConfig[];
  readonly defaultPorts?: true;
  readonly join?: string;
  readonly adminToken?: string;
}

export function registerServer(program: Command): void {
  withExitCodes(program.command('server'), serverExitCodes)
    .summary('run one server')
    .description('run one server of the cluster')
    .argument(
      '[id]',
      'ID of the server (default: KVRAFT_ID, or derived from the host name, so that kvraft-2 runs server 2)',
      parseServerId,
    )
    .addOption(configOption())
    .option(
      '--join <host:port>',
      'join a cluster through this server instead of reading a configuration; run kvraft member add first',
    )
    .option('--rebuild', 'start with empty data and fetch everything from the other servers', false)
    .option(
      '--admin-token <file>',
      'recover lost admin access: write an admin token, valid for one hour, to this file',
    )
    .addOption(dialectOption())
    .addOption(listenOption())
    .option(
      '--default-ports',
      'also listen on 2379 for etcd clients and on 6379 for Redis clients, if these ports are free',
    )
    .addOption(logLevelOption('info'))
    .action(runServer);
}

async function runServer(given: number | undefined, options: ServerOptions): Promise<void> {
  const { dialect, rebuild, listen, join = await joinedAs(given, options) } = options;
  if (join !== undefined) return runJoining(given, join, options);
  const config = readConfig(options.config, { dialect, environment: process.env });
  const serverId = given ?? ownId('server', config.servers);
  await serve(serverId, options.logLevel, (incarnation) => {
    logOverrides(config, incarnation.logger);
    return started(options, incarnation, { config, serverId, rebuild, listen });
  });
}

/** A server that joined without a configuration file also restarts without one. */
async function joinedAs(given: number | undefined, { config }: ServerOptions): Promise<string | undefined> {
  if (given === undefined || config !== DEFAULT_CONFIG || existsSync(config)) return undefined;
  const { joinedBefore } = await import('./join.ts');
  return joinedBefore(given, process.env) ?? undefined;
}

async function runJoining(given: number | undefined, target: string, options: ServerOptions): Promise<void> {
  const { rebuild, listen, logLevel } = options;
  const { KVRAFT_ID: named } = process.env;
  const serverId = given ?? (named === undefined ? undefined : parseServerId(named));
  if (serverId === undefined)
    throw new KvraftError('INVALID_ARGUMENT', 'specify the server ID that you passed to kvraft member add');
  const { joinCluster } = await import('./join.ts');
  const { config, joins, failure } = await joinCluster(serverId, target, process.env);
  await serve(serverId, logLevel, (incarnation) => {
    if (failure !== '')
      incarnation.logger.warn({ target }, `starting with the cached cluster configuration: ${failure}`);
    return started(options, incarnation, {
      config,
      serverId,
      rebuild,
      listen,
      ...(joins !== null && { joins }),
    });
  });
}

async function started(
  { adminToken, defaultPorts }: ServerOptions,
  incarnation: ServerIncarnation,
  setup: Omit<ServerSetup, keyof ServerIncarnation>,
): Promise<RunningServer> {
  const { initialUsersFile } = setup.config;
  const createUsers =
    initialUsersFile === null ? null : (await import('./initial-users.ts')).prepareUsers(initialUsersFile);
  const start = (listen = setup.listen ?? []): Promise<RunningServer> =>
    startServer({ ...setup, ...incarnation, listen });
  const server = await (defaultPorts
    ? (await import('./default-ports.ts')).startWithDefaultPorts(setup, start)
    : start());
  void createUsers?.(server, incarnation.logger);
  if (adminToken !== undefined) {
    const { writeAdminToken } = await import('./admin-token.ts');
    void writeAdminToken(server, adminToken, incarnation.logger);
  }
  return server;
}
