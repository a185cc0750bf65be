import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { test } from 'node:test';
import { freePorts } from '../../support/ports.ts';
import { blocksOf, readDocument, runCommands } from '../../support/printed-session.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

interface Served {
  readonly cluster: ProcessCluster;
  /** The HTTP port of each server. */
  readonly ports: readonly number[];
  readonly ask: (id: number, path: string, init?: RequestInit) => Promise<Response>;
}

async function serve(extra: object = {}): Promise<Served> {
  const ports = await freePorts(3);
  const cluster = await ProcessCluster.create(3, extra, (id) => ({ HttpPort: ports[id] }));
  cluster.startAll();
  await cluster.leader();
  const ask = (id: number, path: string, init?: RequestInit): Promise<Response> =>
    fetch(`http://127.0.0.1:${ports[id]}${path}`, init);
  for (const id of cluster.ids) await until(`server ${id} is ready`, () => isReady(ask, id));
  return { cluster, ports, ask };
}

const isReady = (ask: Served['ask'], id: number): Promise<boolean> =>
  ask(id, '/readyz').then(
    ({ ok }) => ok,
    () => false,
  );

/** Parses the Prometheus text format, and fails on an invalid line. */
function metricsIn(text: string): Map<string, number> {
  const values = new Map<string, number>();
  let family = '';
  for (const line of text.trimEnd().split('\n')) {
    const [, type] = /^# TYPE ([a-z_]+) (?:counter|gauge|histogram)$/.exec(line) ?? [];
    if (type !== undefined) family = type;
    if (line.startsWith('#')) continue;
    const [, name = '', value] =
      /^([a-z_]+(?:\{[a-z]+="[^"]+"(?:,[a-z]+="[^"]+")*\})?) (\d+(?:\.\d+)?(?:e-?\d+)?)$/.exec(line) ?? [];
    assert.ok(name.startsWith(family) && family !== '' && !values.has(name), line);
    values.set(name, Number(value));
  }
  return values;
}

test('every server serves keys over HTTP, also after a failover, and reports a lost quorum', async () => {
  // The failover must fit into the timeout, and each split vote takes up to six seconds.
  const { cluster, ask } = await serve({ requestTimeoutMs: 15_000 });
  await using _ = cluster;
  const leader = await cluster.leader();
  const [first = 0, last = 0] = cluster.ids.filter((id) => id !== leader);
  const written = await ask(first, '/v1/keys/k', { method: 'PUT', body: 'by a follower' });
  assert.equal(written.status, 201);
  for (const id of cluster.ids) assert.equal(await (await ask(id, '/v1/keys/k')).text(), 'by a follower');

  await cluster.kill('SIGKILL', leader);
  const headers = { 'If-Match': written.headers.get('etag') ?? '' };
  const swapped = await ask(first, '/v1/keys/k', { method: 'PUT', body: 'swapped', headers });
  assert.equal(swapped.status, 204, 'the write waits for the next leader, and is applied once');
  assert.equal(await (await ask(last, '/v1/keys/k')).text(), 'swapped');

  await cluster.kill('SIGKILL', last);
  await until(
    'the server reports that it is not ready',
    async () => (await ask(first, '/readyz')).status === 503,
  );
  assert.equal((await ask(first, '/livez')).status, 200);
  const [read, lost] = await Promise.all([
    ask(first, '/v1/keys/k'),
    ask(first, '/v1/keys/k', { method: 'PUT', body: 'lost?' }),
  ]);
  assert.deepEqual([read.status, await outcomeOf(read)], [503, 'not-applied']);
  assert.equal(lost.status, (await outcomeOf(lost)) === 'unknown' ? 504 : 503);
  assert.equal(await (await ask(first, '/v1/keys/k?consistency=stale')).text(), 'swapped');

  cluster.start(leader);
  await until('the server is ready again', () => isReady(ask, first));
});

const outcomeOf = async (response: Response): Promise<string> =>
  ((await response.json()) as { outcome: string }).outcome;

test('a server exposes Prometheus metrics, and the same status as kvraft status', async () => {
  const { cluster, ask } = await serve();
  await using _ = cluster;
  const leader = await cluster.leader();
  const follower = (leader + 1) % 3;
  for (const key of ['a', 'b']) await ask(follower, `/v1/keys/${key}`, { method: 'PUT', body: 'v' });
  const { keys, lastApplied } = await cluster.converged();

  const { pid, ...status } = (await (await ask(follower, '/status')).json()) as Record<string, unknown>;
  const asked = await cluster.status(follower);
  assert.deepEqual(Object.keys({ pid, ...status }).sort(), Object.keys({ ...asked, up: true }).sort());
  assert.deepEqual([pid, status['leaderId'], status['keys']], [asked?.pid, leader, 2]);

  const response = await ask(follower, '/metrics');
  assert.match(response.headers.get('content-type') ?? '', /^text\/plain; version=0\.0\.4/);
  const metrics = metricsIn(await response.text());
  const names = ['is_leader', 'has_leader', 'takes_changes', 'keys'];
  assert.deepEqual(
    names.map((name) => metrics.get(`kvraft_${name}`)),
    [0, 1, 1, keys],
  );
  // The two writes, and the registration of the server's own session.
  assert.ok((metrics.get('kvraft_proposal_duration_seconds_count') ?? 0) >= 3);
  assert.ok((metrics.get('kvraft_applied_index') ?? 0) >= lastApplied);
  for (const name of ['kvraft_log_sync_duration_seconds_sum', 'kvraft_store_disk_bytes']) {
    assert.ok((metrics.get(name) ?? 0) > 0, name);
  }
  // A follower can apply an entry before it has synced and acknowledged it.
  const leading = await until('the follower has no lag', async () => {
    const values = metricsIn(await (await ask(leader, '/metrics')).text());
    return values.get(`kvraft_follower_lag_entries{server="${follower}"}`) === 0 && values;
  });
  assert.equal(leading.get('kvraft_is_leader'), 1);
});

test('the primary and the backup both serve HTTP', async () => {
  const ports = await freePorts(2);
  await using cluster = await ProcessCluster.create({ size: 2, monitors: 1 }, {}, (id) => ({
    HttpPort: ports[id],
  }));
  await cluster.launch();
  for (const port of ports) {
    const url = `http://127.0.0.1:${port}`;
    await until('the server is ready', async () => (await fetch(`${url}/readyz`)).ok);
    assert.equal(
      (await fetch(`${url}/v1/keys/k`, { method: 'PUT', body: 'v' })).status,
      port === ports[0] ? 201 : 204,
    );
    assert.equal(metricsIn(await (await fetch(`${url}/metrics`)).text()).get('kvraft_has_leader'), 1);
  }
});

test('the commands in docs/http.md print the documented output', async () => {
  const { cluster, ports } = await serve();
  await using _ = cluster;
  const page = readDocument('http.md');
  await runCommands(blocksOf(page, 'console'), ports);
  for (const block of blocksOf(page, 'stream')) await runStream(block, ports);
});

/** Runs a streaming command until it has printed the documented output. */
async function runStream(block: string, [port = 0]: readonly number[]): Promise<void> {
  const [command = ''] = block.split('\n');
  const expected = block.slice(command.length + 1);
  const child = spawn('bash', ['-c', `exec ${command.slice(2).replace(':8100', `:${port}`)}`]);
  let printed = '';
  for await (const chunk of child.stdout) {
    printed += String(chunk);
    if (printed.length >= expected.length) break;
  }
  child.kill();
  assert.equal(printed, expected);
}
