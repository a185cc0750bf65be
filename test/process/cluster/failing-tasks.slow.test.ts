/** The server runs in this process, so that the test can use up its file descriptors. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import type { ClusterState } from '#dist/api/http/cluster.js';
import { silentLogger } from '#dist/base/logger.js';
import { FailureLog } from '#dist/common/failure-log.js';
import { parseConfig } from '#dist/server/config/config.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import { Authority } from '../../support/common/tls/authority.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { ManualClock } from '../../support/replication/net/transport.ts';

const SECRET = 's'.repeat(32);

async function start(t: TestContext, prepare: (directory: string) => object | Promise<object>) {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const [ClientPort, LogPort, HttpPort] = await freePorts(3);
  const servers = [{ Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort, HttpPort }];
  const config = parseConfig(
    JSON.stringify({ servers, ...(await prepare(directory)) }),
    join(directory, 'config.json'),
  );
  const clock = new ManualClock();
  const logger = FailureLog.of(silentLogger, clock);
  const server = await startServer({ config, serverId: 0, logger, rebuild: false, onFatal: assert.ifError });
  t.after(async () => {
    await server.stop();
    rmSync(directory, { recursive: true });
  });
  await until('the server leads', async () => server.status().leaderId === 0);
  const url = `http://127.0.0.1:${HttpPort}`;
  const tasks = (): string =>
    (server.status().failures ?? [])
      .map(({ task }) => task)
      .toSorted()
      .join();
  const summaries = async (): Promise<string> => {
    const { problems } = (await (await fetch(`${url}/v1/cluster`)).json()) as ClusterState;
    return problems.map(({ summary }) => summary).join('\n');
  };
  return { server, directory, clock, url, tasks, summaries };
}

test('the status, the console and the metrics show failing tasks until they are fixed', async (t) => {
  const { directory, url, tasks, summaries } = await start(t, (directory) => {
    writeFileSync(join(directory, 'secret'), SECRET);
    return { clusterSecretFile: 'secret', auditLog: { file: 'audit/log', writes: [''] } };
  });
  const gauge = async (): Promise<string[]> =>
    (await (await fetch(`${url}/metrics`)).text()).match(/^kvraft_problem.*task-failing.*/gm) ?? [];
  writeFileSync(join(directory, 'secret'), 'hunter2');
  assert.ok((await fetch(`${url}/v1/keys/a`, { method: 'PUT', body: '1' })).ok);
  await until('both tasks fail', async () => tasks() === 'audit-log,secret-file');
  assert.match(await summaries(), /its cluster secret: .*32 characters.*\n.*audit log: .*ENOENT/);
  assert.doesNotMatch(await summaries(), /hunter2/);
  await until('the gauge is set', async () => (await gauge()).length > 0);
  assert.deepEqual(await gauge(), ['kvraft_problem{code="task-failing",severity="warning",server="0"} 1']);
  writeFileSync(join(directory, 'secret'), SECRET);
  mkdirSync(join(directory, 'audit'));
  await until('the gauge is cleared', async () => (await gauge()).length === 0);
  assert.equal(tasks(), '');
});

test('invalid TLS files and the handshakes that a client thread refuses are reported', async (t) => {
  let key = '';
  const { clock, url, tasks } = await start(t, async (directory) => {
    const tls = await (await Authority.create(directory)).issue('server', { hosts: ['127.0.0.1'] });
    key = tls.key;
    return { tls, clientThreads: 1 };
  });
  writeFileSync(key, '');
  await until('both tasks fail', async () => {
    clock.advance(5_000);
    await assert.rejects(fetch(url));
    return tasks() === 'tls-files,tls-handshake';
  });
});

test(
  'a server without file descriptors still reports that',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const { server, url, tasks, summaries } = await start(t, () => ({}));
    // A server exits if it cannot start the thread that writes its checkpoints.
    assert.ok((await fetch(`${url}/v1/keys/a`, { method: 'PUT', body: '1' })).ok);
    await until('that thread runs', async () => server.status().unflushedBytes === 0);
    execFileSync('prlimit', [`--pid=${process.pid}`, '--nofile=512:']);
    const leaked: number[] = [];
    try {
      await until('the server notices', async () => {
        if (tasks() === 'open-files') return true;
        assert.throws(
          () => {
            for (;;) leaked.push(openSync('/dev/null', 'r'));
          },
          { code: 'EMFILE' },
        );
        return false;
      });
      assert.match(await summaries(), /server 0 is out of file descriptors/);
    } finally {
      for (const descriptor of leaked) closeSync(descriptor);
    }
    await until('the server recovers', async () => tasks() === '');
  },
);
