import { KvraftError } from '../../common/errors.ts';
import { isTakenPort } from '../../base/listening-port.ts';
import type { ListenerConfig } from '../../server/config/listeners.ts';
import { DEFAULT_PORTS } from '../../server/config/plain-config.ts';
import type { ServerSetup } from '../../server/runtime/server.ts';

type Setup = Pick<ServerSetup, 'config' | 'serverId' | 'listen'>;

/** Another process may take a port between the check and the start. The last attempt omits the default ports. */
const TRIES_MAX = 3;

/** Starts a server that also listens on the default ports of etcd and Redis, if they are free. */
export async function startWithDefaultPorts<Started>(
  setup: Setup,
  start: (listen: readonly ListenerConfig[]) => Promise<Started>,
): Promise<Started> {
  const { listen = [] } = setup;
  for (let tries = 1; ; tries++) {
    const free = tries < TRIES_MAX ? await freeDefaultPorts(setup) : [];
    try {
      return await start([...listen, ...free]);
    } catch (error) {
      const mayBeTaken = error instanceof KvraftError && error.code === 'INVALID_CONFIG' && error.retryable;
      if (free.length === 0 || !mayBeTaken) throw error;
    }
  }
}

async function freeDefaultPorts({ config, serverId, listen = [] }: Setup): Promise<ListenerConfig[]> {
  const host = config.servers.find(({ id }) => id === serverId)?.bind ?? null;
  const configured = [...config.servers.flatMap(({ listeners }) => listeners), ...listen].map(
    ({ port }) => port,
  );
  const free: ListenerConfig[] = [];
  for (const protocol of ['etcd', 'redis'] as const) {
    const port = DEFAULT_PORTS[protocol];
    if (!configured.includes(port) && !(await isTakenPort({ port, host }))) free.push({ protocol, port });
  }
  return free;
}
