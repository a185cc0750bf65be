import { Agent, request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { entriesOf, LIST, suite } from './suite.ts';

class Client implements AsyncDisposable {
  readonly #agent = new Agent({ keepAlive: true });
  readonly #port: number;

  constructor(port: number) {
    this.#port = port;
  }

  /** `line` is a method and a path. Resolves once the head of the response has arrived. */
  async begin(line: string, body?: string | object): Promise<IncomingMessage> {
    const [method, path] = line.split(' ');
    const isJson = typeof body === 'object';
    const headers = isJson ? { 'content-type': 'application/json' } : {};
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: '127.0.0.1', port: this.#port, agent: this.#agent, method, path, headers }, resolve)
        .on('error', reject)
        .end(isJson ? JSON.stringify(body) : body);
    });
    if ((response.statusCode ?? 0) >= 400) throw new Error(`${line}: ${await text(response)}`);
    return response;
  }

  async ask(line: string, body?: string | object): Promise<string> {
    return text(await this.begin(line, body));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#agent.destroy();
  }
}

async function holdLock(client: Client, name: string, renewals: number): Promise<void> {
  const reply = await client.ask(`POST /v1/locks/${name}`, { ttl: '10m', wait: '1m' });
  const path = `/v1/locks/${name}?token=${(JSON.parse(reply) as { token: number }).token}`;
  for (let left = renewals; left > 0; left--) await client.ask(`PUT ${path}`);
  await client.ask(`DELETE ${path}`);
}

interface Description {
  readonly paths: Record<string, Record<string, { readonly operationId?: string }>>;
}

export const http = suite({
  ...{ port: 'HttpPort', original: null },
  async open(port, own) {
    const client = new Client(port);
    for (const [key, value] of entriesOf(own)) await client.ask(`PUT /v1/keys/${key}`, value);
    return client;
  },
  cycles: {
    isAlive: (client) => client.ask('GET /livez'),
    isReady: (client) => client.ask('GET /readyz'),
    isHealthy: (client) => client.ask('GET /health'),
    readLimits: (client) => client.ask('GET /v1/limits'),
    readMe: (client) => client.ask('GET /v1/me'),
    readKey: (client, { key }) => client.ask(`GET /v1/keys/${key}`),
    listKeys: (client) => client.ask(`GET /v1/keys?prefix=${LIST}&values=text`),
    readHistory: (client, { key }) => client.ask(`GET /v1/history/${key}?limit=1`),
    writeKey: (client, { key, value }) => client.ask(`PUT /v1/keys/${key}`, value),
    'changeKey with increment': (client, { counter }) => client.ask(`PATCH /v1/keys/${counter}?op=increment`),
    'changeKey with touch': (client, { key }) => client.ask(`PATCH /v1/keys/${key}?op=touch&ttl=1h`),
    'changeKey with getset': (client, { key, value }) => client.ask(`PATCH /v1/keys/${key}?op=getset`, value),
    async 'writeKey; deleteKey'(client, { fresh, value }) {
      await client.ask(`PUT /v1/keys/${fresh}`, value);
      await client.ask(`DELETE /v1/keys/${fresh}`);
    },
    async 'writeKey; deleteKeys'(client, { fresh, value }) {
      await client.ask(`PUT /v1/keys/${fresh}`, value);
      await client.ask(`DELETE /v1/keys?prefix=${fresh}`);
    },
    writeBatch: (client, { key, fresh, value }) =>
      client.ask('POST /v1/batch', {
        operations: [
          { op: 'check', key: fresh, version: null },
          { op: 'put', key, value },
        ],
      }),
    runRedis: (client, { key, value }) =>
      client.ask('POST /v1/redis', { commands: [['HSET', key, 'field', value]] }),
    async 'followChanges; writeKey'(client, { key, value }) {
      const changes = await client.begin(`GET /v1/changes?prefix=${key}&values=text`);
      await client.ask(`PUT /v1/keys/${key}`, value);
      for await (const chunk of changes) if (String(chunk).includes('event: put')) return;
    },
    async 'grantLease; keepLease; revokeLease'(client) {
      const { lease } = JSON.parse(await client.ask('POST /v1/leases', { ttl: '10m' })) as { lease: number };
      for (const method of ['PUT', 'DELETE']) await client.ask(`${method} /v1/leases/${lease}`);
    },
    'acquireLock; keepLock; releaseLock': (client, { fresh }) => holdLock(client, fresh, 1),
    'acquireLock that all want; releaseLock': (client) => holdLock(client, 'lock', 0),
  },
  async operations(port) {
    await using client = new Client(port);
    const { paths } = JSON.parse(await client.ask('GET /v1/openapi.json')) as Description;
    return Object.values(paths).flatMap((path) =>
      Object.values(path).flatMap((each) => each.operationId ?? []),
    );
  },
  untimed: {
    'needs users': /^log(In|Out)$/,
    'is for operators':
      /^(read(Status|Cluster|Series|SlowRequests|Top|Holders|Usage|Disks|Metrics|Access|Description|\w+File)|compact|change(Members|Access)|show\w+)$/,
  },
});
