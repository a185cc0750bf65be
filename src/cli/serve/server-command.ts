import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { invalid, misconfigured } from '../../common/errors.ts';
import { readConfig } from '../../server/config/config.ts';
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
import type { LaunchOptions, Source } from '../../operations/serve/launch.ts';
import { serve } from './serve.ts';

interface ServerOptions extends LaunchOptions {
  readonly config: string;
  readonly logLevel: string;
  readonly dialect?: TextDialectName;
  readonly join?: string;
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
    .action(async (given: number | undefined, options: ServerOptions, command: Command) => {
      const isNamed = command.getOptionValueSource('config') !== 'default';
      await serve(await findSource(given, options, isNamed), options);
    });
}

/** Chooses between a file, a cluster to join, and the image's single server. `isNamed` is true if the user has named the file. */
async function findSource(
  given: number | undefined,
  options: ServerOptions,
  isNamed: boolean,
): Promise<Source> {
  const { dialect, rebuild } = options;
  const environment = process.env;
  const image = imageLayout(environment);
  const file = image === null || isNamed ? options.config : image.mountedFile;
  const isAbsent = (image === null ? file === DEFAULT_CONFIG : !isNamed) && !existsSync(file);
  const id = given ?? (isAbsent ? joinedId(image) : undefined);
  // A unit names the file and the ID even for a server that has joined without a file.
  const mayHaveJoined = isAbsent || (image === null && !existsSync(file));
  const join = options.join ?? (mayHaveJoined ? await joinedAs(id ?? idOfEnvironment()) : undefined);
  if (join !== undefined) return withoutPassword(await joiningSource(id ?? idOfEnvironment(), join, image));
  if (isAbsent && image?.isMounted === false && id === undefined && rebuild !== true) {
    const { imageSource, refuseMember } = await import('../../operations/image/single-server.ts');
    refuseMember(image, environment);
    const warning = `running as a single server, with one copy of the data, because ${image.mountedFile} is not mounted`;
    return { ...imageSource(image, { dialect, environment }), warning };
  }
  const config = readConfig(file, { dialect, environment });
  const serverId = given ?? ownId('server', config.servers);
  if (image !== null && file !== image.singleFile && existsSync(image.singleFile))
    (await import('../../operations/image/single-server.ts')).leaveSingle(image, config);
  return withoutPassword({ serverId, config });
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

async function joiningSource(
  serverId: number | undefined,
  target: string,
  image: ImageLayout | null,
): Promise<Source> {
  if (serverId === undefined) throw invalid('specify the server ID that you passed to kvraft member add');
  if (image !== null && existsSync(image.singleFile))
    throw misconfigured(`${image.volume} has the data of a single server: join with an empty volume`);
  const { joinCluster } = await import('../../operations/serve/join.ts');
  return joinCluster(serverId, target, process.env, async (address) =>
    (await import('../connection/credentials.ts')).findCredentials([address], process.env),
  );
}

/** The image's password does not apply to the member of a cluster, which its user may not expect. */
async function withoutPassword(source: Source): Promise<Source> {
  if (!hasImagePassword(process.env)) return source;
  return { ...source, users: [(await import('../../operations/image/password.ts')).unusedPassword] };
}
