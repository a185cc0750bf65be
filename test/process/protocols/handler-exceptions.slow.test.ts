/**
 * Makes each method call of the protocol layer throw, one after the other, while a request is served. The server runs in this process, so an
 * exception that no guard catches fails the test.
 */
import assert from 'node:assert/strict';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { KvraftError } from '#dist/common/errors.js';
import { packFrame } from '#dist/common/frame.js';
import { ExceptionLog, Guard } from '#dist/common/guard.js';
import { silentLogger } from '#dist/base/logger.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { encodeHello as logPortHello } from '#dist/replication/net/handshake.js';
import { encodeFields } from '#dist/server/protocols/etcd/wire/hpack.js';
import { frameFlag, frameType, FrameWriter, PREFACE } from '#dist/server/protocols/etcd/wire/http2-frames.js';
import { encodeMessage } from '#dist/server/protocols/etcd/wire/protobuf.js';
import { services, type Method } from '#dist/server/protocols/etcd/wire/services.js';
import { encodeHello, RPC_PREAMBLE, RPC_VERSION } from '#dist/api/rpc/rpc-handshake.js';
import { encodeRequest, type RpcRequest } from '#dist/api/rpc/rpc-requests.js';
import { parseConfig } from '#dist/server/config/config.js';
import type { RunningServer } from '#dist/server/runtime/setup.js';
import { BackupSource } from '#dist/server/service/backup-source.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import { readMetric } from '../../support/metrics.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { RawSocket } from '../../support/raw-socket.ts';
import { root } from '../../support/root.ts';

const [clientPort = 0, logPort = 0, httpPort = 0, etcdPort = 0, memcachedPort = 0, redisPort = 0] =
  await freePorts(6);
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
const logged: object[] = [];
let server: RunningServer;

let isArmed = false;
/** Methods that do not throw. The first call to any other method does. */
let spared = new Set<string>();
let thrownIn: string | null = null;
let thrown = 0;

/** These classes and methods only accept and count connections, so no exception is injected into them. */
const unhandled = /^(HttpListener|HttpConnection|GrpcCounts|RpcService)\.|\.(pressureChanged|shed)$/;

async function plantEverywhere(): Promise<void> {
  const dist = join(root, 'dist');
  const files = [
    ...readdirSync(join(dist, 'server', 'protocols'), { recursive: true, encoding: 'utf8' }).map((file) =>
      join('server', 'protocols', file),
    ),
    ...readdirSync(join(dist, 'api', 'rpc')).map((file) => join('api', 'rpc', file)),
    ...[
      'server/listeners/request-connection.js',
      'server/listeners/group-execution.js',
      'replication/net/tcp-incoming.js',
    ],
  ].filter((file) => /(?<!\.test)\.js$/.test(file));
  for (const file of files) {
    const exported = (await import(pathToFileURL(join(dist, file)).href)) as Record<
      string,
      { prototype?: object }
    >;
    for (const [name, { prototype = {} }] of Object.entries(exported)) {
      for (const [key, { value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
        if (typeof value === 'function' && key !== 'constructor' && !unhandled.test(`${name}.${key}`))
          Object.assign(prototype, { [key]: planted(`${name}.${key}`, value as () => unknown) });
      }
    }
  }
}

const planted = (name: string, method: (...args: unknown[]) => unknown) =>
  function (this: unknown, ...args: unknown[]): unknown {
    if (isArmed) {
      // Include the caller in the name: a method can be called from several loops, and each needs its own exception
      // guard.
      const call = `${name} from ${origin()}`;
      if (!spared.has(call)) {
        [isArmed, thrownIn] = [false, call];
        thrown++;
        throw new TypeError(`planted in ${call}`);
      }
    }
    return method.apply(this, args);
  };

/** The backups that have been requested and not yet closed. A server refuses a third one. */
const openBackups = new Set<object>();

function trackBackups(): void {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its object.
  const { open } = BackupSource.prototype;
  BackupSource.prototype.open = function (principal, isStale, deadlineMs, done) {
    openBackups.add(done);
    open.call(this, principal, isStale, deadlineMs, (opened) => {
      if (opened instanceof KvraftError) openBackups.delete(done);
      else {
        const close = opened.close.bind(opened);
        opened.close = () => (openBackups.delete(done), close());
      }
      done(opened);
    });
  };
}

/** The outermost server function on the stack. */
function origin(): string {
  const frames = (new Error('origin').stack ?? '').split('\n');
  return frames.findLast((frame) => /[/\\](src|dist)[/\\](?!test|base)/.test(frame))?.trim() ?? '';
}

const http = (method: string, path: string, body = ''): string =>
  `${method} ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

const rpc = (...requests: RpcRequest[]): Buffer =>
  Buffer.concat([
    RPC_PREAMBLE,
    encodeHello({ version: RPC_VERSION, features: 0, clusterId: '' }),
    ...requests.map((request, i) => encodeRequest(i + 1, request)),
  ]);

function grpc(service: keyof typeof services, name: string, request: object): Buffer {
  const { request: message, streams } = (services[service] as Record<string, Method>)[name]!;
  const body = encodeMessage(message, request, 5);
  body[0] = 0;
  body.writeUInt32BE(body.length - 5, 1);
  const writer = new FrameWriter();
  const fields = {
    ':method': 'POST',
    ':scheme': 'http',
    ':path': `/${service}/${name}`,
    'content-type': 'application/grpc',
  };
  writer.frame(frameType.settings, 0, 0);
  writer.frame(frameType.headers, frameFlag.endHeaders, 1, encodeFields(fields));
  writer.frame(frameType.data, streams ? 0 : frameFlag.endStream, 1, body);
  return Buffer.concat([PREFACE, ...writer.take()]);
}

const key = Buffer.from('key');
const many = { key: Buffer.from('many/'), range_end: Buffer.from('many0') };
const binaryGet = Buffer.concat([Buffer.from('800000030000000000000003'.padEnd(48, '0'), 'hex'), key]);
const binaryDelete = Buffer.concat([
  Buffer.from('800400010000000000000001'.padEnd(48, '0'), 'hex'),
  Buffer.from('x'),
]);
const STATUS = /grpc-status.0/;

/** Each scenario is a port, a request, and a pattern that marks the end of the response. */
const scenarios: Readonly<Record<string, readonly [port: number, request: string | Buffer, end: RegExp]>> = {
  text: [clientPort, 'set other 0 1\r\nx\r\nget key\r\n', /stored/],
  'text with large values': [clientPort, `${'get large\r\n'.repeat(12)}get key\r\n`, /stored/],
  memcached: [memcachedPort, 'set other 0 0 1\r\nx\r\nget key\r\n', /END/],
  'memcached binary': [memcachedPort, Buffer.concat([binaryDelete, binaryGet]), /stored/],
  Redis: [
    redisPort,
    'multi\nset a 1\nclient id\nexec\nget a\nclient list\nblpop q 0.01\necho done\n',
    /done/,
  ],
  'Redis subscriber': [redisPort, 'hello 3\nsubscribe c\npublish c sent\n', /sent/],
  'RPC read': [clientPort, rpc({ type: 'get', stale: false, keys: ['key'] }), /stored/],
  'RPC write': [clientPort, rpc({ type: 'register' }, { type: 'keep-alive', session: 1e9 }), /\xc2$/],
  'RPC watch': [clientPort, rpc({ type: 'watch', prefix: 'key', from: 1 }), /stored/],
  'HTTP read': [httpPort, http('GET', '/v1/keys/key'), /stored/],
  'HTTP write': [
    httpPort,
    http('POST', '/v1/batch', '{"operations":[{"op":"delete","key":"x"}]}'),
    /versions/,
  ],
  'HTTP list': [httpPort, http('GET', '/v1/keys?prefix=key&values=text'), /stored/],
  'HTTP watch': [httpPort, http('GET', '/v1/changes?prefix=key&from=1&values=text'), /stored/],
  'HTTP lock that times out': [httpPort, http('POST', '/v1/locks/key', '{"wait":"50ms"}'), /TIMEOUT/],
  'HTTP administration': [httpPort, http('GET', '/v1/cluster'), /servers/],
  'gRPC write': [etcdPort, grpc('etcdserverpb.KV', 'Put', { key: Buffer.from('other') }), STATUS],
  'gRPC range over several turns': [
    etcdPort,
    grpc('etcdserverpb.KV', 'Range', { ...many, keys_only: true, limit: 1_100 }),
    STATUS,
  ],
  'gRPC hash': [etcdPort, grpc('etcdserverpb.Maintenance', 'HashKV', {}), STATUS],
  'gRPC watch': [
    etcdPort,
    grpc('etcdserverpb.Watch', 'Watch', { create_request: { key, start_revision: 2 } }),
    /stored/,
  ],
  'gRPC administration': [etcdPort, grpc('etcdserverpb.Maintenance', 'Defragment', {}), STATUS],
  'gRPC snapshot': [etcdPort, grpc('etcdserverpb.Maintenance', 'Snapshot', {}), /clusterId/],
  'etcd JSON': [etcdPort, http('POST', '/v3/kv/range', '{"key":"a2V5"}'), /kvs/],
  LogPort: [
    logPort,
    Buffer.concat([logPortHello({ kind: 'admin' }), packFrame({ ask: 'status' })]),
    /stateHash/,
  ],
};

/** Resolves when the response is complete, or the server has closed the connection. */
async function play(port: number, request: string | Buffer, end: RegExp): Promise<'answered' | 'closed'> {
  using client = await RawSocket.connect(port);
  const outcome = await new Promise<'answered' | 'closed'>((resolve) => {
    client.socket.on('data', () => end.test(client.text) && resolve('answered'));
    client.socket.on('end', () => resolve('closed')).on('close', () => resolve('closed'));
    void client.send(request);
  });
  isArmed = false;
  return outcome;
}

before(async () => {
  Error.stackTraceLimit = 100;
  trackBackups();
  await plantEverywhere();
  const own = {
    id: 0,
    hostname: '127.0.0.1',
    clientPort,
    logPort,
    httpPort,
    etcdPort,
    memcachedPort,
    redisPort,
  };
  server = await startServer({
    config: parseConfig(JSON.stringify({ path: directory, servers: [own] }), join(directory, 'config.json')),
    serverId: 0,
    rebuild: false,
    logger: { ...silentLogger, error: (fields) => void logged.push(fields) },
    onFatal: (error) => assert.fail(error),
  });
  await until(
    'the server has a leader',
    async () => server.status().role === 'leader' && server.status().upgrade === '',
  );
  const sets = Array.from({ length: 1_200 }, (_, i) => `set many/${i} 0 1\r\nx\r\n`).join('');
  const large = `set large 0 100000\r\n${'x'.repeat(100_000)}\r\n`;
  await play(clientPort, `set key 0 6\r\nstored\r\n${sets}${large}get key\r\n`, /stored/);
});

after(async () => {
  await server.stop();
  rmSync(directory, { recursive: true, force: true });
});

for (const [name, scenario] of Object.entries(scenarios)) {
  test(
    `${name}: an exception anywhere in the handler closes only its connection`,
    { timeout: 60_000 },
    async () => {
      spared = new Set();
      for (;;) {
        await until('the earlier backups are closed', async () => openBackups.size === 0);
        [isArmed, thrownIn] = [true, null];
        const outcome = await play(...scenario);
        if (thrownIn === null) {
          assert.equal(outcome, 'answered');
          break;
        }
        spared.add(thrownIn);
      }
      assert.ok(spared.size > 0, 'exceptions were injected');
      assert.equal(await readMetric(httpPort, 'kvraft_handler_exceptions_total'), thrown);
      assert.match(JSON.stringify(logged[0]), /"stack":"TypeError: planted in/);
      await until(
        'no bytes count as in flight',
        async () => (await readMetric(httpPort, 'kvraft_client_bytes')) === 0,
      );
    },
  );
}

test("exceptions in a port's periodic work are counted, and the work continues", async () => {
  spared = new Set();
  for (let count = 0; count < 2; count++) {
    isArmed = true;
    await until('a timer calls the protocol layer', async () => !isArmed);
  }
  assert.equal(await readMetric(httpPort, 'kvraft_handler_exceptions_total'), thrown);
});

test('damage is not treated as a bug of one connection', () => {
  const guard = new Guard(new ExceptionLog(nodeClock, silentLogger).report, () => assert.fail('closed'));
  for (const code of ['STORE_DAMAGED', 'LOG_DAMAGED'] as const)
    assert.throws(() => guard.fail(new KvraftError(code, 'damaged')), { code });
});
