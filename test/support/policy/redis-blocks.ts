/** Redis commands through HTTP and RPC. They are protocols of their own, because they can name only the keys of a Redis database. */
import { databasePrefix, type RedisRequest } from '#dist/api/redis/request.js';
import { entry, READS, STORES, type Fixture, type Protocol } from './entry.ts';
import { http, type HttpConnection } from './http.ts';
import { rpc, type RpcConnection } from './rpc.ts';

const keyPrefix = databasePrefix(0);

const get = ({ key }: Fixture): string[][] => [['GET', key.slice(keyPrefix.length)]];
const set = ({ key, value }: Fixture): string[][] => [['SET', key.slice(keyPrefix.length), value]];
const block = (commands: string[][]): RedisRequest => ({ database: 0, resp: 2, commands, watched: [] });

export const httpRedis: Protocol<HttpConnection> = {
  ...http,
  name: 'Redis commands over HTTP',
  keyPrefix,
  entries: {
    'POST /v1/redis': entry('read', READS, (to, f) => to.send('POST', '/v1/redis', { commands: get(f) })),
    'POST /v1/redis, write': entry('write', STORES, (to, f) =>
      to.send('POST', '/v1/redis', { commands: set(f), ifVersion: f.version }),
    ),
  },
};

export const rpcRedis: Protocol<RpcConnection> = {
  ...rpc,
  name: 'Redis commands over RPC',
  keyPrefix,
  entries: {
    redis: entry('read', READS, (to, f) => to.send({ type: 'redis', request: block(get(f)) })),
    'redis, earlier version': entry('read', READS, (to, f) =>
      to.send({ type: 'redis', request: { ...block(get(f)), at: f.version } }),
    ),
    'batch, redis': entry('write', STORES, (to, f) => to.batch([{ op: 'redis', request: block(set(f)) }])),
  },
};
