import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { invalid, KvraftError } from '../../common/errors.ts';
import type { ListenerConfig } from '../../server/config/listeners.ts';
import { readConfig } from '../../server/config/config.ts';
import type { RunningServer, ServerIncarnation, ServerSetup } from '../../server/runtime/server.ts';
import { ALONE } from '../../server/runtime/start-alone.ts';
import { startServer } from '../../server/runtime/start-server.ts';
import type { TextDialectName } from '../../server/protocols/text/wire/text-dialects.ts';
import { rebuildExitCodes, withExitCodes } from '../program/help.ts';
import {
  DEFAULT_CONFIG,
  hasImagePassword,
  imageLayout,
  joinedId,
  type ImageLayout,
} from '../../operations/config/layout.ts';
import {
  configOption,
  dialectOption,
  listenOption,
  logLevelOption,
  parseServerId,
} from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';
import { logOverrides } from './process-lifecycle.ts';
import { serve } from './serve.ts';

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
  withExitCodes(program.command('server'), rebuildExitCodes)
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

async function runServer(given: number | undefined, options: ServerOptions, command: Command): Promise<void> {
  const { dialect, rebuild, listen } = options;
  const image = imageLayout(process.env);
  const isNamed = command.getOptionValueSource('config') !== 'default';
  const file = image === null || isNamed ? options.config : image.mountedFile;
  const isAbsent = (image === null ? file === DEFAULT_CONFIG : !isNamed) && !existsSync(file);
  const id = given ?? (isAbsent ? joinedId(image) : undefined);
  // A unit names the file and the ID even for a server that has joined without a file.
  const mayHaveJoined = isAbsent || (image === null && !existsSync(file));
  const join = options.join ?? (mayHaveJoined ? await joinedAs(id ?? idOfEnvironment()) : undefined);
  if (join !== undefined) return runJoining(id, join, options, image);
  if (isAbsent && image?.isMounted === false && id === undefined && !rebuild)
    return runSingle(image, options);
  const config = readConfig(file, { dialect, environment: process.env });
  const serverId = given ?? ownId('server', config.servers);
  if (image !== null && file !== image.singleFile && existsSync(image.singleFile))
    (await import('../../operations/image/single-server.ts')).leaveSingle(image, config);
  await serve(serverId, options.logLevel, (incarnation) => {
    logOverrides(config, incarnation.logger);
    return started(options, incarnation, { config, serverId, rebuild, listen });
  });
}

function idOfEnvironment(): number | undefined {
  const { KVRAFT_ID: named } = process.env;
  return named === undefined ? undefined : parseServerId(named);
}

/** A server that joined without a configuration file also restarts without one. */
async function joinedAs(id: number | undefined): Promise<string | undefined> {
  if (id === undefined) return undefined;
  const { joinedBefore } = await import('../../operations/serve/join.ts');
  return joinedBefore(id, process.env) ?? undefined;
}

async function runSingle(image: ImageLayout, options: ServerOptions): Promise<void> {
  const { dialect, listen, logLevel } = options;
  const { prepareSingle, refuseMember } = await import('../../operations/image/single-server.ts');
  const { preparePassword } = await import('../../operations/image/password.ts');
  refuseMember(image, process.env);
  const startWithPassword = preparePassword(process.env);
  const config = prepareSingle(image, { dialect, environment: process.env });
  await serve(ALONE, logLevel, (incarnation) => {
    const { logger } = incarnation;
    logger.warn(
      {},
      `running as a single server, with one copy of the data, because ${image.mountedFile} is not mounted`,
    );
    logOverrides(config, logger);
    return startWithPassword(logger, (closing) =>
      started(options, incarnation, { config, serverId: ALONE, rebuild: false, listen, ...closing }),
    );
  });
}

async function runJoining(
  given: number | undefined,
  target: string,
  options: ServerOptions,
  image: ImageLayout | null,
): Promise<void> {
  const { rebuild, listen, logLevel } = options;
  const serverId = given ?? idOfEnvironment();
  if (serverId === undefined) throw invalid('specify the server ID that you passed to kvraft member add');
  if (image !== null && existsSync(image.singleFile))
    throw new KvraftError(
      'INVALID_CONFIG',
      `${image.volume} has the data of a single server: join with an empty volume`,
    );
  const { joinCluster } = await import('../../operations/serve/join.ts');
  const { config, joins, warning } = await joinCluster(serverId, target, process.env, async (address) =>
    (await import('../connection/credentials.ts')).findCredentials([address], process.env),
  );
  await serve(serverId, logLevel, (incarnation) => {
    if (warning !== null) incarnation.logger.warn({ target }, warning);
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
    initialUsersFile === null
      ? null
      : (await import('../../operations/serve/initial-users.ts')).prepareUsers(initialUsersFile);
  const start = (listen = setup.listen ?? []): Promise<RunningServer> =>
    startServer({ ...setup, ...incarnation, listen });
  const server = await (defaultPorts
    ? (await import('../../operations/serve/default-ports.ts')).startWithDefaultPorts(setup, start)
    : start());
  void createUsers?.(server, incarnation.logger);
  const ignoresPassword =
    createUsers === null && setup.whyClosed === undefined && hasImagePassword(process.env);
  if (ignoresPassword)
    void (await import('../../operations/image/password.ts')).warnOfUnusedPassword(
      server,
      incarnation.logger,
    );
  if (adminToken !== undefined) {
    const { writeAdminToken } = await import('../../operations/serve/admin-token.ts');
    void writeAdminToken(server, adminToken, incarnation.logger);
  }
  return server;
}
