/** Three server processes on a real disk, used through every port, before and after failures. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Redis } from 'ioredis';
import memjs from 'memjs';
import { connect } from 'kvraft';
import { ConsoleFixture, noBrowser, seen } from '../support/browser.ts';
import { startHttpCluster } from '../support/http-cluster.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';
import { EtcdClient } from '../support/server/protocols/etcd/etcd.ts';
import { TextClient } from '../support/text-client.ts';

const HOST = '127.0.0.1';

interface Connection {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null | undefined>;
  close(): unknown;
}

/** Connects to each port. The Redis port sees the keys below `redis/0/`, so all clients use that prefix. */
const PREFIX = 'redis/0/';
const clients: Record<string, (port: number) => Promise<Connection>> = {
  async ClientPort(port) {
    const client = await TextClient.connect(port);
    return {
      put: (key, value) => client.set(PREFIX + key, value),
      get: (key) => client.get(PREFIX + key),
      close: () => client.close(),
    };
  },
  async RpcPort(port) {
    const client = await connect({ servers: `${HOST}:${port}` });
    return {
      put: (key, value) => client.put(PREFIX + key, value),
      get: async (key) => (await client.get(PREFIX + key))?.string(),
      close: () => client.close(),
    };
  },
  async MemcachedPort(port) {
    const client = memjs.Client.create(`${HOST}:${port}`, { timeout: 30, conntimeout: 30, retries: 1 });
    return {
      put: (key, value) => client.set(PREFIX + key, value, {}),
      get: async (key) => (await client.get(PREFIX + key)).value?.toString(),
      close: () => client.close(),
    };
  },
  async HttpPort(port) {
    const send = async (key: string, request: RequestInit = {}): Promise<string> => {
      const headers = { connection: 'close' };
      const response = await fetch(`http://${HOST}:${port}/v1/keys/${PREFIX}${key}`, { headers, ...request });
      assert.ok(response.ok, `${key}: HTTP ${response.status}`);
      return response.text();
    };
    return { put: (key, body) => send(key, { method: 'PUT', body }), get: send, close: () => undefined };
  },
  async EtcdPort(port) {
    const client = new EtcdClient(port);
    return {
      put: (key, value) =>
        client.ask('etcdserverpb.KV', 'Put', { key: Buffer.from(PREFIX + key), value: Buffer.from(value) }),
      async get(key) {
        const [found] = (await client.ask('etcdserverpb.KV', 'Range', { key: Buffer.from(PREFIX + key) }))
          .kvs;
        return found && Buffer.from(found.value).toString();
      },
      close: () => client.close(),
    };
  },
  async RedisPort(port) {
    const client = new Redis(port, HOST, { lazyConnect: true });
    await client.connect();
    return {
      put: (key, value) => client.eval("return redis.call('SET', KEYS[1], ARGV[1])", 1, key, value),
      get: (key) => client.get(key),
      close: () => client.disconnect(),
    };
  },
};

test('every protocol reads what the others wrote, after a failover and after all servers were killed', async () => {
  const ports: Record<string, number>[] = [];
  for (let id = 0; id < 3; id++) {
    const free = await freePorts(Object.keys(clients).length);
    ports.push(Object.fromEntries(Object.keys(clients).map((name, at) => [name, free[at]!])));
  }
  const httpPorts = ports.map(({ HttpPort }) => HttpPort!);
  await using cluster = await startHttpCluster(httpPorts, {}, (id) => ports[id]!);
  const written = new Map<string, string>();

  async function throughEveryPort(id: number, use: (client: Connection, name: string) => Promise<void>) {
    await until(
      `server ${id} is ready`,
      async () => (await fetch(`http://${HOST}:${httpPorts[id]}/readyz`)).ok,
    );
    for (const [name, open] of Object.entries(clients)) {
      const client = await open(ports[id]![name]!);
      try {
        await use(client, name);
      } finally {
        await client.close();
      }
    }
  }
  const write = (id: number, phase: string) =>
    throughEveryPort(id, async (client, name) => {
      // The larger value is stored in a value file.
      for (const repeats of [1, 5_000]) {
        const key = `${phase}-${name}-${repeats}`;
        await client.put(key, key.repeat(repeats));
        written.set(key, key.repeat(repeats));
      }
    });
  const check = (id: number) =>
    throughEveryPort(id, async (client, name) => {
      for (const [key, value] of written)
        assert.ok((await client.get(key)) === value, `${key} through ${name}`);
    });

  const first = await cluster.leader();
  const [follower, other] = cluster.ids.filter((id) => id !== first) as [number, number];
  await write(first, 'leader');
  await write(follower, 'follower');
  await check(other);

  await cluster.kill('SIGKILL', first);
  await cluster.leader();
  await write(follower, 'failover');
  await check(other);

  await cluster.kill('SIGKILL', follower, other);
  cluster.startAll();
  await cluster.leader();
  await check(first);
  assert.equal((await cluster.converged()).keys, written.size);
});

test('the console shows the cluster and a key', { skip: noBrowser }, async () => {
  await using fixture = await ConsoleFixture.open(1);
  await fixture.client.put('greeting', 'hello');
  const page = await fixture.page(0);
  await page.getByRole('row', { name: 'Server 0' }).getByText('Leader', { exact: true }).waitFor();
  await seen(await fixture.page(0, '#/keys?key=greeting'), 'hello');
});
