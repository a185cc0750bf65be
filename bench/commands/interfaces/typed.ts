import { connect, type Client } from '#dist/client/index.js';
import { KvClient } from '#dist/client/kv-client.js';
import { entriesOf, LIST, LISTED, suite } from './suite.ts';

/** Long enough for a thousand clients that wait for one lock. */
const PATIENT = { timeout: 120_000, ttl: 120_000 };
const nothing = (): void => undefined;

export const typed = suite<Client>({
  ...{ port: 'ClientPort', original: null },
  async open(port, own) {
    const client = await connect({ servers: `127.0.0.1:${port}`, timeout: PATIENT.timeout });
    for (const [key, value] of entriesOf(own)) await client.put(key, value);
    return client;
  },
  cycles: {
    get: (client, { key }) => client.get(key),
    'getMany of 20 keys': (client) => client.getMany(LISTED),
    'range of 20 keys': (client) => Array.fromAsync(client.range({ prefix: LIST })),
    'keys of 20 keys': (client) => Array.fromAsync(client.keys({ prefix: LIST })),
    history: (client, { key }) => client.history(key, { limit: 1 }),
    status: (client) => client.status(),
    put: (client, { key, value }) => client.put(key, value),
    getset: (client, { key, value }) => client.getset(key, value),
    touch: (client, { key }) => client.touch(key, 86_400_000),
    increment: (client, { counter }) => client.increment(counter),
    batch: (client, { key, fresh, value }) =>
      client.batch([
        { op: 'check', key: fresh, version: null },
        { op: 'put', key, value },
      ]),
    'get; cas': async (client, { key, value }) =>
      client.cas(key, (await client.get(key))?.version ?? 0, value),
    async 'put; append; putHash; delete'(client, { fresh, value }) {
      for (const method of ['put', 'append', 'putHash'] as const) await client[method](fresh, value);
      await client.delete(fresh);
    },
    async 'put; deletePrefix'(client, { fresh, value }) {
      await client.put(fresh, value);
      await client.deletePrefix(fresh);
    },
    async 'watch; put'(client, { key, value }) {
      await using watch = client.watch({ key });
      await watch.started;
      await client.put(key, value);
      await watch[Symbol.asyncIterator]().next();
    },
    'live of 20 keys': async (client) => (await client.live(LIST))[Symbol.asyncDispose](),
    lease: async (client) => (await client.lease(PATIENT)).revoke(),
    register: async (client, { fresh, value }) => (await client.register(fresh, value, PATIENT)).deregister(),
    lock: (client, { fresh }) => client.lock(fresh, PATIENT, nothing),
    'lock that all want': (client) => client.lock('lock', PATIENT, nothing),
    tryLock: (client, { fresh }) => client.tryLock(fresh, PATIENT, nothing),
    election: async (client, { fresh, value }) =>
      (await client.election(fresh, { ttl: PATIENT.ttl }).campaign(value)).resign(),
  },
  operations: () => Object.getOwnPropertyNames(KvClient.prototype),
  untimed: { 'sends no request, or ends the client': /^(constructor|clusterId|keyBytesMax|close)$/ },
});
