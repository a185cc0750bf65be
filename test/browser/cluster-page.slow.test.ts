import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Overview } from '#dist/server/cluster/overview.js';
import type { Series } from '#dist/api/http/series.js';
import type { ExplainedRequest } from '#dist/server/cluster/slow-requests.js';
import { startHttpCluster } from '../support/http-cluster.ts';
import { freePorts } from '../support/ports.ts';
import { until } from '../support/processes.ts';

test('any server reports the state of the whole cluster, with or without a leader', async () => {
  const ports = await freePorts(3);
  await using cluster = await startHttpCluster(ports);
  const read = async <T>(server: number, path: string): Promise<T> => {
    const response = await fetch(`http://127.0.0.1:${ports[server]}/v1/cluster${path}`);
    assert.equal(response.status, 200, path);
    return (await response.json()) as T;
  };
  const page = (server: number): Promise<Overview> => read(server, '');
  const leader = await cluster.leader();
  const [asked = 0, lost = 0] = cluster.ids.filter((id) => id !== leader);

  const whole = await until('all servers are up and have measured their disks', async () => {
    const found = await page(asked);
    const isWell = found.servers.every(
      (server) => server.up && server.waiting === '' && server.diskFreeBytes != null,
    );
    return isWell && found.leaderId !== null && found;
  });
  assert.deepEqual(
    [whole.answeredBy, whole.leaderId, whole.bears, whole.servers.map(({ id }) => id)],
    [asked, leader, 'the cluster has 3 voters and tolerates 1 failure', [0, 1, 2]],
  );
  assert.ok(whole.servers.every((server) => server.up && (server.diskFreeBytes ?? 0) > 0));

  const put = await fetch(`http://127.0.0.1:${ports[asked]}/v1/keys/a%2Fb`, { method: 'PUT', body: '1' });
  assert.equal(put.status, 201);
  const { requests } = await until('the write is listed', async () => {
    const listed = await read<{ requests: readonly ExplainedRequest[] }>(asked, `/slow?server=${asked}`);
    return listed.requests.some(({ key }) => key === 'a%2Fb') && listed;
  });
  assert.ok(requests.every(({ server }) => server === asked));
  const { everyMs, series } = await read<Series>(asked, `/series?server=${leader}`);
  assert.equal(everyMs, 10_000);
  assert.ok(Array.isArray(series.writes));
  assert.equal((await fetch(`http://127.0.0.1:${ports[asked]}/v1/cluster/series?server=9`)).status, 404);

  await cluster.kill('SIGKILL', lost);
  const without = await until('the killed server is reported as down', async () => {
    const found = await page(asked);
    return found.servers.every(({ id, up }) => up === (id !== lost)) && found;
  });
  assert.equal(without.bears, '2 of 3 voters are up, so the cluster tolerates no failure');
  await cluster.kill('SIGKILL', leader);
  const alone = await until('no leader is known', async () => {
    const found = await page(asked);
    return found.leaderId === null && found.servers.filter(({ up }) => up).length === 1 && found;
  });
  assert.match(alone.bears, /^1 of 3 voters is up, but a quorum needs 2: /);
  const own = alone.servers.find(({ id }) => id === asked);
  assert.equal(own?.waiting, 'no leader: 2 of 3 voters must be running, but only 1 is');
});
