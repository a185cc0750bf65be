/** The settings of the server behind the Redis ports. Its own ports are free ones on the loopback interface. */
import { orNull } from '../../base/or-null.ts';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import { readConfig } from '../../server/config/config.ts';
import type { Ports } from '../../server/runtime/free-ports.ts';
import { SingleServer } from '../../server/runtime/single-server.ts';
import { singleSource, type Source } from '../serve/launch.ts';
import type { Volume } from './volume.ts';

/** The ports stay the same if possible, because a full disk would keep the server from recording others. */
function earlierPorts({ singleFile }: Volume): Ports {
  const own = orNull(() => readConfig(singleFile))?.servers[0];
  const http = own?.listeners.find(({ protocol }) => protocol === 'http');
  return { ClientPort: own?.clientPort ?? 0, LogPort: own?.logPort ?? 0, HttpPort: http?.port ?? 0 };
}

/** What the Redis configuration says about the clients. A `connectionsMax` of 0 leaves the default. */
interface Clients {
  readonly connectionsMax?: number;
  readonly requiresTls?: boolean;
  readonly whyClosed: (hasUsers: boolean) => string;
  readonly announced?: Source['announced'];
  readonly replicationTls?: Required<TlsFiles> | null;
}

/** Writes the files of a new server, beside which the volume keeps its marks. */
export async function redisSource(
  volume: Volume,
  { connectionsMax = 0, requiresTls = false, whyClosed, announced, replicationTls = null }: Clients,
): Promise<Source<SingleServer>> {
  const { serverId, joins } = volume.member;
  // The data follows Redis's `dir`.
  const { KVRAFT_PATH: _, ...environment } = process.env;
  // Without a host name, Sentinel commands report the address that the client has used.
  const single = new SingleServer({
    id: serverId,
    volume: volume.volume,
    ports: earlierPorts(volume),
    ifTaken: 'any',
    settings: {
      bind: 'localhost',
      ...(connectionsMax > 0 && { connectionsMax }),
      ...(replicationTls && { replicationTls }),
    },
    environment,
    requiresTls,
  });
  await single.create();
  return singleSource(single, { isRedisOnly: true, users: [{ whyClosed }], announced, joins });
}
