import type { RpcRequest } from '#dist/api/rpc/rpc-requests.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { Link } from '#dist/client/link.js';
import { tcpDial } from '#dist/client/tcp-dial.js';
import { KvraftError } from '#dist/common/errors.js';
import type { FaultCluster } from './fault-cluster.ts';

type Fields = Parameters<Parameters<Link['send']>[1]>[0];

export interface RawRpc {
  send<T>(request: RpcRequest, parse: (fields: Fields) => T): Promise<T>;
  close(): void;
}

/** Connects to server 0. Single requests use up sessions and leases much faster than typed clients do. */
export function connectRaw(cluster: FaultCluster): Promise<RawRpc> {
  return new Promise((welcomed, failed) => {
    const close = (): void => link.close(new KvraftError('CLOSED', 'the test has closed the connection'));
    const send: RawRpc['send'] = (request, parse) =>
      new Promise((resolve, reject) => {
        link.send(request, parse, (reply) => {
          if (reply.kind === 'ok') resolve(reply.value);
          else reject(reply.kind === 'error' ? reply.error : new Error('the connection was lost'));
        });
      });
    const address = { host: '127.0.0.1', port: cluster.servers.address(0).ClientPort };
    const link = new Link({
      server: { address, id: null, isGiven: true, failures: 0, retryAtMs: 0, lastError: null },
      ...{ dial: tcpDial(null), clock: nodeClock, clusterId: '', credentials: null },
      handler: {
        welcomed: () => welcomed({ send, close }),
        closed: (_, error) => failed(error),
        leaderHint: () => undefined,
        serversChanged: () => undefined,
      },
    });
    cluster.defer(close);
  });
}
