import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectPlain, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'kvraft';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until, useProductionTimeouts } from '../../support/processes.ts';

useProductionTimeouts();

const host = '127.0.0.1';
const folder = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(folder, { recursive: true, force: true }));
const authority = await Authority.create(folder);
const files = await authority.issue('server', { hosts: [host] });
const clientFiles = await authority.issue('client');

type Mode = 'off' | 'allow' | 'prefer' | 'require';

/** Changes the configuration file as an operator would. `require` is the default, so it is left out. */
async function setMode(cluster: ProcessCluster, mode: Mode): Promise<void> {
  const config = JSON.parse(readFileSync(cluster.configFile, 'utf8')) as object;
  const tls =
    mode === 'off' ? undefined : { ...files, clientCertAuth: true, ...(mode !== 'require' && { mode }) };
  writeFileSync(cluster.configFile, JSON.stringify({ ...config, tls }));
  cluster.tls = await openTls(tls ?? null);
}

const locationOf = (cluster: ProcessCluster, usesTls: boolean) => ({
  servers: cluster.servers.map(({ ClientPort: port }) => ({ host, port })),
  ...(usesTls && { tls: clientFiles }),
});

/** Increments a counter until it is stopped. Stopping fails if a write failed, was lost or was applied twice. */
async function startWriter(cluster: ProcessCluster, usesTls: boolean, key: string) {
  const db = await connect({ ...locationOf(cluster, usesTls), timeout: 60_000 });
  let [count, isStopped] = [0, false];
  let failure: unknown = null;
  const writing = (async () => {
    while (!isStopped) {
      assert.equal(Number((await db.increment(key)).value), count + 1);
      count++;
      await sleep(10);
    }
  })().catch((error: unknown) => (failure = error));
  const stop = async (): Promise<void> => {
    isStopped = true;
    await writing;
    await db.close();
    assert.ifError(failure);
  };
  return {
    stop,
    [Symbol.asyncDispose]: stop,
    count: () => count,
    async progress(): Promise<void> {
      const before = count;
      await until('a write succeeds', async () => failure !== null || count > before);
      assert.ifError(failure);
    },
  };
}

/**
 * Follows docs/security.md from plaintext to TLS and back. `restarts` restart one member each and wait until it
 * has caught up. `check` runs after each rolling restart.
 */
async function switchOnAndOff(
  cluster: ProcessCluster,
  restarts: readonly (() => Promise<unknown>)[],
  check: (mode: Mode) => Promise<void>,
): Promise<void> {
  const roll = async (mode: Mode, writer: { progress(): Promise<void> }): Promise<void> => {
    await setMode(cluster, mode);
    for (const restart of restarts) {
      await restart();
      await writer.progress();
    }
  };
  await using before = await startWriter(cluster, false, 'before');
  await roll('allow', before);
  await check('allow');
  await roll('prefer', before);
  await using secure = await startWriter(cluster, true, 'secure');
  await before.stop();
  await check('prefer');
  await roll('require', secure);
  await check('require');
  await assert.rejects(connect({ ...locationOf(cluster, false), connectTimeout: 500 }), {
    code: 'UNREACHABLE',
  });

  await roll('prefer', secure);
  await using later = await startWriter(cluster, false, 'later');
  await secure.stop();
  await roll('allow', later);
  await roll('off', later);
  await later.stop();
  await check('off');

  await using db = await connect(locationOf(cluster, false));
  for (const [key, writer] of Object.entries({ before, secure, later }))
    assert.equal((await db.get(key))?.string(), String(writer.count()), key);
}

const http = (line: string, body = '', name = host): string =>
  `${line} HTTP/1.1\r\nHost: ${name}\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

test('a Raft cluster switches TLS on and off, one restart at a time, without a failed write', async () => {
  const ports = await freePorts(12);
  const portsOf = (id: number) => {
    const [HttpPort = 0, MemcachedPort = 0, RedisPort = 0, EtcdPort = 0] = ports.slice(4 * id);
    return { HttpPort, MemcachedPort, RedisPort, EtcdPort };
  };
  await using cluster = await ProcessCluster.create(3, {}, portsOf);
  const start = (id: number): void => {
    cluster.configure(id, { clientThreads: id === 0 ? 1 : 0 });
    cluster.start(id);
  };
  cluster.ids.forEach(start);
  await cluster.leader();
  const restarts = cluster.ids.map((id) => async () => {
    await cluster.kill('SIGTERM', id);
    start(id);
    const { commitIndex } = await until('the server responds', () => cluster.status(id));
    await until(
      'the server has caught up',
      async () => ((await cluster.status(id))?.lastApplied ?? 0) > commitIndex,
    );
  });

  const client = await openTls(clientFiles);
  const anonymous = await openTls({ ca: files.ca });
  const exchange = (socket: Socket, request: string): Promise<string> =>
    text(socket.end(request)).catch(() => '');
  const plain = (port: number, request: string): Promise<string> =>
    exchange(connectPlain({ host, port }), request);
  const secure = (port: number, request: string): Promise<string> =>
    exchange(client.connect({ host, port }), request);

  await switchOnAndOff(cluster, restarts, async (mode) => {
    // Only server 0 has a client thread.
    for (const id of [0, 1]) {
      const { HttpPort, MemcachedPort, RedisPort, EtcdPort } = portsOf(id);
      const members = http('POST /v3/cluster/member/list', '{}');
      const requests = (scheme: string) =>
        [
          [cluster.address(id).ClientPort, 'get before\r\n', /^VALUE/],
          [MemcachedPort, 'get before\r\n', /^VALUE/],
          [RedisPort, 'sentinel get-master-addr-by-name kvraft\r\n', /127\.0\.0\.1/],
          [HttpPort, http('GET /v1/keys/before'), /^HTTP\/1\.1 200/],
          [EtcdPort, members, new RegExp(`"clientURLs":\\["${scheme}://`)],
        ] as const;
      for (const [send, scheme, works] of [
        [plain, 'http', mode !== 'require'],
        [secure, 'https', mode !== 'off'],
      ] as const) {
        for (const [port, request, expected] of requests(scheme)) {
          const answer = await send(port, request);
          assert.equal(expected.test(answer), works, `${mode}, ${scheme}, ${request}: ${answer}`);
        }
      }
      if (mode === 'off' || mode === 'require') continue;
      assert.equal(await exchange(anonymous.connect({ host, port: RedisPort }), 'ping\r\n'), '');
      // Only TLS shows that a browser means this server.
      const foreign = http('GET /v1/keys/before', '', 'other.example');
      assert.match(await plain(HttpPort, foreign), /^HTTP\/1\.1 421/);
      assert.match(await secure(HttpPort, foreign), /^HTTP\/1\.1 200/);
      const metrics = await plain(HttpPort, http('GET /metrics'));
      assert.ok(metrics.includes(`\nkvraft_tls_mode{mode="${mode}"} 1\n`), metrics);
      assert.match(metrics, /^kvraft_tls_mode_accepted_total\{transport="plaintext"\} [1-9]/m);
      assert.ok(cluster.logs.get(id)?.includes('all ports accept plaintext connections'));
    }
    const { stdout } = await kvraft('status', '--config', cluster.configFile);
    if (mode === 'off' || mode === 'require') assert.doesNotMatch(stdout, /TLS/);
    else {
      assert.ok(stdout.includes(`tls.mode is ${mode} on all members`), stdout);
      assert.match(
        stdout,
        /clients of server 0: plaintext \d+ open, last connected \d+ s ago from .*; TLS \d+ open/,
      );
    }
    if (mode !== 'require') return;
    const { tls } = cluster;
    cluster.tls = null;
    for (const id of cluster.ids) assert.equal(await cluster.status(id), null);
    cluster.tls = tls;
  });
  await cluster.converged();
});

test('a primary, a backup and their monitor switch TLS on and off without a failed write', async () => {
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 });
  await cluster.launch();
  const restartMonitor = async (): Promise<void> => {
    await cluster.monitors.kill(0);
    cluster.monitors.start(0);
    await cluster.monitors.inSync();
  };
  const restarts = cluster.ids.map((id) => async () => {
    const { view } = await cluster.monitors.inSync();
    await cluster.kill('SIGTERM', id);
    cluster.start(id);
    await until('the server responds', () => cluster.status(id));
    await until('the server is the backup again', async () => {
      const [own, service] = [await cluster.status(id), await cluster.monitors.service()];
      return own?.role === 'backup' && own.term > view && service?.view === own.term && service.inSync;
    });
  });
  await switchOnAndOff(cluster, [restartMonitor, ...restarts], async (mode) => {
    assert.equal((await cluster.monitors.status(0))?.tls?.mode ?? 'off', mode);
  });
});
