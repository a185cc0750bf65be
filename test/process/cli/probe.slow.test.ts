import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { exitCodes } from '#dist/common/exit-codes.js';
import { readConfig, serverDirectory } from '#dist/server/config/config.js';
import { hasProgressedSince } from '#dist/server/host/progress-mark.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { openTls } from '#dist/common/tls/open-tls.js';
import { kvraft, kvraftIn } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

process.env['NODE_OPTIONS'] = `--import=${new URL('../../support/slow-values.js', import.meta.url).href}`;

test('probe distinguishes a ready server, a live server and a stopped server', async (context) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  context.after(() => rmSync(directory, { recursive: true }));
  const files = await (
    await Authority.create(directory)
  ).issue('server', { hosts: ['127.0.0.1', 'kvraft.invalid'] });
  const ports = await freePorts(2);
  await using cluster = await ProcessCluster.create(2, { tls: { ...files, clientCertAuth: true } }, (id) => ({
    HttpPort: ports[id],
  }));
  cluster.tls = await openTls(files);
  const probe = (...args: string[]) => kvraft('probe', '--config', cluster.configFile, ...args);
  cluster.startAll();
  await until('a probe finds the server ready', async () => (await probe('0')).code === exitCodes.done);

  const config = JSON.parse(readFileSync(cluster.configFile, 'utf8')) as { servers: object[] };
  const renamed = join(directory, 'config.json');
  for (const [Hostname, code] of [
    ['kvraft.invalid', exitCodes.done],
    ['uncertified.invalid', exitCodes.usage],
  ] as const) {
    writeFileSync(
      renamed,
      JSON.stringify({
        tls: { ...files, clientCertAuth: true },
        servers: [{ ...config.servers[0], Hostname }],
      }),
    );
    const local = await kvraft('probe', '0', '--local', '--live', '--config', renamed);
    assert.equal(local.code, code, `--local needs no DNS, but verifies ${Hostname}: ${local.stderr}`);
  }

  await cluster.kill('SIGKILL', 1);
  const unready = await until('the quorum is lost', async () => {
    const result = await probe('0');
    return result.code !== exitCodes.done && result;
  });
  assert.equal(unready.code, exitCodes.unreachable);
  assert.match(unready.stderr, /^kvraft: server 0 at 127\.0\.0\.1:\d+: .+\n$/);
  const live = await probe('0', '--live');
  assert.deepEqual([live.code, live.stdout, live.stderr], [exitCodes.done, 'live\n', '']);
  assert.equal((await probe('1', '--live')).code, exitCodes.unreachable);
});

test('probe defaults to the local server, and reports a server that is not configured', async () => {
  const [HttpPort = 0] = await freePorts(1);
  await using cluster = await ProcessCluster.create(1, {}, () => ({ HttpPort }));
  cluster.startAll();
  const probe = (id: string) =>
    kvraftIn({ env: { KVRAFT_ID: id, KVRAFT_CONFIG: cluster.configFile } }, 'probe');
  await until('the server is ready', async () => (await probe('0')).stdout === 'ready\n');
  const other = await probe('1');
  assert.equal(other.code, exitCodes.usage);
  assert.match(other.stderr, /there is no server 1 with an HttpPort/);
});

test('servers keep their readiness during a long entry, unless it hangs', async () => {
  const ports = await freePorts(3);
  await using cluster = await ProcessCluster.create(3, {}, (id) => ({ HttpPort: ports[id] }));
  cluster.startAll();
  const leader = await cluster.leader();
  const [follower, neverReady] = cluster.ids.filter((id) => id !== leader) as [number, number];
  const probe = async (id: number, ...args: string[]): Promise<boolean> =>
    (await kvraft('probe', String(id), '--config', cluster.configFile, ...args)).code === exitCodes.done;
  const run = (script: string): Promise<string> =>
    fetch(`http://127.0.0.1:${ports[leader]}/v1/redis`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ commands: [['eval', script, '0']] }),
    }).then((response) => response.text(), String);
  for (const id of [leader, follower]) await until('the server is ready', () => probe(id));
  await until('scripts run', async () => (await run('return 1')).includes('[1]'));

  const sinceMs = Date.now();
  // Only the leader is blocked, for a minute. The followers wait for it to confirm their reads.
  void run(`for i = 1, 30000 do redis.call('set', 'k' .. i, 'slow in ${cluster.pid(leader)}') end`);
  const directory = serverDirectory(readConfig(cluster.configFile, { environment: {} }), leader);
  await until('the leader is blocked', async () => hasProgressedSince(directory, 'live', sinceMs));
  await until('the follower knows of the stall', () => probe(follower));
  const results = await Promise.all([
    probe(leader, '--live'),
    probe(leader),
    probe(follower),
    probe(neverReady),
  ]);
  assert.deepEqual(results, [true, true, true, false]);

  cluster.signal('SIGSTOP', leader);
  assert.deepEqual(await Promise.all([probe(leader, '--live'), probe(leader)]), [false, false]);
  await cluster.kill('SIGKILL', leader);
});
