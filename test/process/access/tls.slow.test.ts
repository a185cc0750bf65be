import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { text } from 'node:stream/consumers';
import type { IncomingMessage } from 'node:http';
import { connect, createServer } from 'kvraft';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { Command, kvraft } from '../../support/command.ts';
import { LedgerCluster } from '../../support/ledger-cluster.ts';
import { freePorts } from '../../support/ports.ts';
import { blocksOf, readDocument } from '../../support/printed-session.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));
const authority = await Authority.create(folder);
const files = await authority.issue('server', { hosts: ['127.0.0.1', 'localhost'] });
const { ca } = files;

test('a cluster serves every protocol over TLS, and keeps serving after its leader is killed', async () => {
  const [httpPort = 0, memcachedPort = 0, redisPort = 0] = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, { tls: files }, (id) =>
    id === 0 ? { HttpPort: httpPort, MemcachedPort: memcachedPort, RedisPort: redisPort } : {},
  );
  cluster.tls = await openTls(files);
  const config = ['--config', cluster.configFile];
  using launcher = new Command('cluster', ...config);
  await until('the launcher reports a leader', async () => launcher.stdout.includes('is the leader'));

  const servers = cluster.servers.map(({ Hostname: host, ClientPort: port }) => ({ host, port }));
  await using db = await connect({ servers, tls: { ca } });
  await db.put('key', 'by the client');
  const got = await kvraft('get', 'key', ...config);
  assert.deepEqual([got.stdout, got.stderr], ['by the client', '']);

  const read = async (path: string): Promise<string> => {
    const request = get({ host: '127.0.0.1', port: httpPort, path, ca: readFileSync(ca) });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    return text(response);
  };
  assert.equal(await read('/v1/keys/key'), 'by the client');
  assert.match(await read('/metrics'), /^kvraft_certificate_expiry_timestamp_seconds \d{10}$/m);

  // Probe as Kubernetes does: by IP address, without verifying the certificate.
  const documented = blocksOf(readDocument('http.md'), 'yaml').join('\n');
  const probes = [...documented.matchAll(/path: (\S+), port: 8100, scheme: HTTPS }/g)].map(
    ([, path]) => path,
  );
  assert.deepEqual(probes, ['/readyz', '/livez']);
  for (const path of probes) {
    const request = get({ host: '127.0.0.1', port: httpPort, path, rejectUnauthorized: false });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    assert.equal(response.statusCode, 200, path);
  }

  const memcached = (await openTls({ ca })).connect({ host: '127.0.0.1', port: memcachedPort });
  memcached.end('get key\r\n');
  assert.equal(await text(memcached), 'VALUE key 0 13\r\nby the client\r\nEND\r\n');

  const redis = (await openTls({ ca })).connect({ host: '127.0.0.1', port: redisPort });
  redis.end('set a 1\r\nget a\r\n');
  assert.equal(await text(redis), '+OK\r\n$1\r\n1\r\n');
  const caching = (await openTls({ ca })).connect({ host: '127.0.0.1', port: redisPort });
  caching.end('hello 3\r\nclient tracking on\r\nget a\r\nset a 2\r\n');
  assert.match(await text(caching), /invalidate\r\n\*1\r\n\$1\r\na\r\n$/);

  const tested = await kvraft('tester', ...config, '--only', 'basic/delete,order/half-closed');
  assert.match(tested.stdout, /2 passed/, tested.stdout + tested.stderr);

  const leader = await until('the status shows a leader', async () => {
    const { stdout } = await kvraft('status', ...config, '--json');
    const rows = (JSON.parse(stdout) as { servers: { role: string; pid: number }[] }).servers;
    return rows.find(({ role }) => role === 'leader');
  });
  process.kill(leader.pid, 'SIGKILL');
  await db.put('key', 'after the leader');
  launcher.process.kill('SIGTERM');
  await launcher.ended();
});

test('an embedded server requires client certificates, and misconfigured clients get a specific error', async () => {
  const [clientPort = 0, logPort = 0] = await freePorts(2);
  const config = {
    servers: [{ id: 0, clientPort, logPort }],
    tls: { ...files, clientCertAuth: true },
  };
  await using server = await createServer({ id: 0, config, dataDir: join(folder, 'embedded') });
  await using inside = await server.client();
  await inside.put('key', 'value');
  const servers = `localhost:${clientPort}`;
  const client = await authority.issue('client');
  await using db = await connect({ servers, tls: client });
  assert.equal((await db.get('key'))?.string(), 'value');
  const refused = { code: 'UNREACHABLE', retryable: false };
  await assert.rejects(connect({ servers, tls: { ca } }), {
    ...refused,
    message: /the peer requires a client certificate/,
  });
  await assert.rejects(connect({ servers, tls: {} }), {
    ...refused,
    message: /not from a trusted CA/,
  });
  const configFile = join(folder, 'plain.json');
  writeFileSync(configFile, JSON.stringify({ servers: config.servers }));
  const status = await kvraft('status', '--config', configFile);
  assert.match(status.stdout, /server 0 refused the connection: .* requires TLS/);
  const plain = connect({ servers, connectTimeout: 1_000 });
  await assert.rejects(plain, { code: 'UNREACHABLE', message: /may require TLS \(use the tls option/ });
});

test('replicas of a custom state machine communicate over TLS', async () => {
  await using cluster = await LedgerCluster.create({ tls: files });
  await cluster.replica(1).call('propose', 'a line');
  assert.deepEqual(await cluster.lines(), ['a line']);
});

test('the primary, backup and monitor communicate over TLS', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 }, { tls: files });
  cluster.tls = await openTls(files);
  await cluster.launch();
  const { primary, backup } = await cluster.monitors.inSync();
  assert.deepEqual(new Set([primary, backup]), new Set([0, 1]));
});
