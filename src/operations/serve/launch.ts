/** Starts the server of a command. The commands differ only in their `Source` (docs/adr/0081-one-kind-of-server.md). */
import type { ClusterConfig } from '../../server/config/config.ts';
import type { ListenerConfig } from '../../server/config/listeners.ts';
import { DEFAULT_PORTS } from '../../server/config/plain-config.ts';
import type { RunningServer, ServerIncarnation, ServerSetup } from '../../server/runtime/setup.ts';
import type { SingleServer } from '../../server/runtime/single-server.ts';
import { startServer } from '../../server/runtime/start-server.ts';

/** Where the first settings of a server come from. */
export interface Source<Config = ClusterConfig | SingleServer> extends Pick<
  ServerSetup,
  'serverId' | 'joins' | 'users' | 'isRedisOnly' | 'announced'
> {
  /** A single server completes its configuration at the start, when it knows its ports. */
  readonly config: Config;
  /** What the server has to log about this source. */
  readonly warning?: string;
}

/** The options of one start, which are the same for all sources. */
export interface LaunchOptions extends Partial<Pick<ServerSetup, 'rebuild' | 'listen'>> {
  /** Also listen on the default ports of etcd and Redis, if they are free. */
  readonly defaultPorts?: boolean;
  /** The file for a new administrator's token. */
  readonly adminToken?: string;
}

export const singleSource = (
  config: SingleServer,
  more: Omit<Source, 'serverId' | 'config'> = {},
): Source<SingleServer> => ({
  serverId: config.id,
  config,
  ...more,
});

export async function launch(
  { config: given, warning, ...source }: Source,
  incarnation: ServerIncarnation,
  { rebuild = false, listen = [], defaultPorts = false, adminToken }: LaunchOptions = {},
): Promise<RunningServer> {
  const { logger } = incarnation;
  if (warning !== undefined) logger.warn({}, warning);
  const start = async (config: ClusterConfig): Promise<RunningServer> => {
    const file = config.initialUsersFile;
    const initial = file === null ? [] : [(await import('./initial-users.ts')).initialUsers(file)];
    const users = [...initial, ...(source.users ?? [])];
    return (defaultPorts ? withDefaultPorts : startServer)({
      ...source,
      ...incarnation,
      ...{ config, rebuild, listen, users },
    });
  };
  const server = await ('start' in given ? given.start(start, (started) => started.stop()) : start(given));
  if (adminToken !== undefined)
    void (await import('./admin-token.ts')).writeAdminToken(server, adminToken, logger);
  return server;
}

async function withDefaultPorts(setup: ServerSetup): Promise<RunningServer> {
  const { config, serverId, listen = [] } = setup;
  const { onFreePorts } = await import('../../server/runtime/free-ports.ts');
  const configured = [...config.servers.flatMap(({ listeners }) => listeners), ...listen];
  const wanted = (['etcd', 'redis'] as const)
    .map((protocol) => ({ protocol, port: DEFAULT_PORTS[protocol] }) satisfies ListenerConfig)
    .filter(({ port }) => configured.every((listener) => listener.port !== port));
  return onFreePorts(
    { preferred: Object.fromEntries(wanted.map(({ protocol, port }) => [protocol, port])), ifTaken: 'none' },
    config.servers.find(({ id }) => id === serverId)?.bind ?? null,
    (free) =>
      startServer({ ...setup, listen: [...listen, ...wanted.filter(({ protocol }) => protocol in free)] }),
  );
}
