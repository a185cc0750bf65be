import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { RELEASE } from '#dist/common/releases.js';
import { REDIS_VERSION } from '#dist/api/redis/request.js';
import type { StateStorage } from '#dist/storage/store/store.js';
import { Admission } from '#dist/server/listeners/admission.js';
import type { Listener } from '#dist/server/listeners/listener.js';
import { etcdAnswers } from '#dist/server/protocols/etcd/etcd-answers.js';
import { memcachedListener } from '#dist/server/protocols/memcached/memcached-listener.js';
import { RedisListener } from '#dist/server/protocols/redis/redis-listener.js';
import { RpcService } from '#dist/server/protocols/rpc/rpc-service.js';
import { textListener } from '#dist/server/protocols/text/text-listener.js';
import { textDialects } from '#dist/server/protocols/text/wire/text-dialects.js';
import { requestSettings } from '#dist/server/service/effective-settings.js';
import { RpcConnection } from './policy/rpc.ts';
import { backendOf, serve, type EtcdClient } from './server/protocols/etcd/etcd.ts';
import { RawClient, start } from './server/protocols/http/http.ts';
import { RawRedis } from './server/protocols/redis/redis.ts';
import { GuardedStore } from './server/service/access/guarded-store.ts';

/** One connection of each protocol to the same store. */
export interface AllProtocols {
  readonly store: GuardedStore;
  /** Sends the lines of one request, and returns its reply with a space for each line ending. */
  readonly text: (...lines: string[]) => Promise<string>;
  readonly memcached: (...lines: string[]) => Promise<string>;
  readonly http: (method: string, path: string, body?: string) => Promise<{ status: number; body: string }>;
  readonly rpc: RpcConnection;
  readonly etcd: EtcdClient;
  readonly redis: RawRedis;
}

const HOST = '127.0.0.1';
const ADDRESS = { id: 0, host: HOST, port: 1 };
/** A complete reply of the text or memcached protocol: one line, or two if the first announces a value. */
const WHOLE_REPLY = /^(VA.*\r\n.*|(?!VA).*)\r\n$/;

function lineClient(client: RawClient): AllProtocols['text'] {
  return async (...lines) => {
    client.received = '';
    client.send(`${lines.join('\r\n')}\r\n`);
    while (!WHOLE_REPLY.test(client.received)) await once(client.socket, 'data');
    return client.received.trimEnd().replaceAll('\r\n', ' ');
  };
}

/** Starts the production listeners in this process, over a store without authentication whose log time the test controls. */
export async function allProtocols(t: TestContext, storage?: StateStorage): Promise<AllProtocols> {
  const store = new GuardedStore(nodeClock, { sessionTtlMs: 1e9 }, RELEASE, storage);
  store.change({ action: 'switch', on: false });
  const options = {
    ...{ service: store.service, clock: nodeClock, admission: new Admission({ clock: nodeClock }) },
    ...{ logger: silentLogger, host: HOST, port: 0, tls: null, threads: null },
    settings: requestSettings(),
  };
  const status = { clusterId: 'ab'.repeat(16), leaderId: 0, term: 1, commitIndex: 0, lastApplied: 0 };
  const engine = {
    leaderServer: () => 0,
    status: () => ({ ...status, stateHash: store.machine.stateHash() }),
  };
  const rpcService = new RpcService({ ...options, engine, serverId: 0, servers: () => [ADDRESS] });
  const cluster = {
    ...{ version: REDIS_VERSION, masterName: 'kvraft', own: () => ADDRESS, leader: () => 0, quorum: () => 1 },
    ...{ mode: 'combined' as const, failureTimeoutMs: 0, parameters: {} },
    servers: () => [{ id: 0, data: ADDRESS, sentinel: null }],
    progress: () => ({ term: 1, appliedIndex: 0 }),
    ...{ info: () => ({}), askAll: () => undefined, probe: () => undefined },
  };
  const facts = { general: () => [], settings: () => [], evictions: () => 0, items: () => 0 };
  const listeners: readonly [Listener, Listener, Listener] = [
    textListener({ ...options, dialect: textDialects.kvraft, redirects: null, rpc: rpcService }),
    memcachedListener({ ...options, facts }),
    new RedisListener({ ...options, cluster }),
  ];
  for (const listener of listeners) await listener.start();
  const [text, memcached] = [new RawClient(listeners[0].port), new RawClient(listeners[1].port)];
  const [rpc, redis] = [new RpcConnection(listeners[0].port), new RawRedis(listeners[2].port)];
  t.after(async () => {
    for (const { socket } of [text, memcached, redis]) socket.destroy();
    rpc[Symbol.dispose]();
    await Promise.all(listeners.map((listener) => new Promise<void>((resolve) => listener.stop(resolve))));
  });
  await rpc.register();
  const { ask } = await start(t, { store });
  const http: AllProtocols['http'] = async (method, path, body) => {
    const response = await ask(method, path, {
      body: body ?? null,
      headers: { 'Content-Type': 'application/json' },
    });
    return { status: response.status, body: await response.text() };
  };
  const etcd = await serve(t, etcdAnswers(backendOf(store)), store);
  return { store, text: lineClient(text), memcached: lineClient(memcached), http, rpc, etcd, redis };
}
