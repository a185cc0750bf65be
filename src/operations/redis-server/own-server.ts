/** Configures and starts the server behind the Redis ports. Its own ports are free ones on the loopback interface. */
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { KvraftError } from '../../common/errors.ts';
import { readConfig, type ClusterConfig } from '../../server/config/config.ts';
import type { RunningServer, ServerSetup } from '../../server/runtime/server.ts';
import { ALONE } from '../../server/runtime/start-alone.ts';
import { startServer } from '../../server/runtime/start-server.ts';
import { writeSingle } from '../image/single-server.ts';
import { configFileText } from '../config/new-config.ts';
import type { Volume } from './volume.ts';

const TRIES_MAX = 10;

type Ports = readonly [client: number, log: number, http: number];

async function freePorts(): Promise<Ports> {
  const servers = [0, 1, 2].map(() => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return ports as unknown as Ports;
}

/** The ports stay the same if possible, because a full disk would keep the server from recording others. */
function earlierPorts({ singleFile }: Volume): Ports | null {
  try {
    const [own] = readConfig(singleFile).servers;
    const http = own?.listeners.find(({ protocol }) => protocol === 'http');
    return own === undefined || http === undefined ? null : [own.clientPort, own.logPort, http.port];
  } catch (error) {
    if (error instanceof KvraftError) return null;
    throw error;
  }
}

/** What the Redis configuration says about the clients. A `connectionsMax` of 0 leaves the default. */
interface Clients {
  readonly connectionsMax: number;
  readonly requiresTls: boolean;
}

function configure(
  volume: Volume,
  [ClientPort, LogPort, HttpPort]: Ports,
  { connectionsMax, requiresTls }: Clients,
): ClusterConfig {
  // Without a host name, Sentinel commands report the address that the client has used.
  const text = configFileText([{ Id: ALONE, ClientPort, LogPort, HttpPort }], {
    path: '..',
    bind: 'localhost',
    ...(connectionsMax > 0 && { connectionsMax }),
  });
  // The data follows Redis's `dir`.
  const { KVRAFT_PATH: _, ...environment } = process.env;
  return writeSingle(volume, text, { environment, requiresTls });
}

/** Writes the configuration, so that the volume is recognized before it has data. */
export async function prepareOwnServer(
  volume: Volume,
  clients: Clients = { connectionsMax: 0, requiresTls: false },
): Promise<(setup: Pick<ServerSetup, 'logger' | 'onFatal' | 'whyClosed'>) => Promise<RunningServer>> {
  let config = configure(volume, earlierPorts(volume) ?? (await freePorts()), clients);
  return async (setup) => {
    for (let tries = 1; ; tries++) {
      try {
        return await startServer({
          ...setup,
          config,
          serverId: ALONE,
          rebuild: false,
          isRedisOnly: true,
        });
      } catch (error) {
        const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
        if (code !== 'EADDRINUSE' || tries === TRIES_MAX) throw error;
      }
      config = configure(volume, await freePorts(), clients);
    }
  };
}
