import { REDIS_VERSION } from '../../../api/redis/request.ts';
import { Admission } from '../../../server/listeners/admission.ts';
import type { ConnectionStream } from '../../../server/listeners/client-connection.ts';
import type { RedisSetup } from '../../../server/protocols/redis/redis-client.ts';
import { RedisConnection } from '../../../server/protocols/redis/redis-connection.ts';
import { withMonitor } from '../../../server/protocols/redis/redis-setup.ts';
import type { AcceptedConnection } from '../../../server/protocols/rpc/rpc-service.ts';
import { SimFailure } from '../failure.ts';
import type { PipeServer } from '../pipe-server-end.ts';
import type { SimProcess } from '../process.ts';
import type { ClientServer } from '../rpc-server.ts';
import { requestSettings } from '../../../server/service/effective-settings.ts';

const setups = new WeakMap<SimProcess, RedisSetup>();

function unsupported(): never {
  throw new SimFailure('simulated Redis clients do not ask about other servers');
}

/** The Redis port of a simulated server of either engine. It runs the production connections. */
export function redisPortOf(server: ClientServer, requestTimeoutMs: number): PipeServer {
  const { id } = server;
  const accept = (stream: ConnectionStream): AcceptedConnection | null => {
    const { process, service } = server;
    if (process === null || service === null) return null;
    const { clock } = process;
    const setup =
      setups.get(process) ??
      withMonitor({
        service,
        clock,
        settings: requestSettings({ requestTimeoutMs }),
        admission: new Admission({ clock }),
        cluster: {
          version: REDIS_VERSION,
          masterName: 'kvraft',
          mode: 'combined',
          failureTimeoutMs: 0,
          parameters: {},
          own: () => ({ id, host: String(id), port: 6379 }),
          ...{ servers: unsupported, progress: unsupported, leader: unsupported, quorum: unsupported },
          ...{ info: unsupported, askAll: unsupported, probe: unsupported },
        },
      });
    setups.set(process, setup);
    const connection = new RedisConnection(setup, stream);
    if (!setup.admission.join(connection)) return null;
    connection.opened();
    return { connection, release: () => setup.admission.leave(connection) };
  };
  return {
    id,
    get process() {
      return server.open === null ? null : server.process;
    },
    accept,
    onEnd: (callback) => server.onEnd(callback),
  };
}
