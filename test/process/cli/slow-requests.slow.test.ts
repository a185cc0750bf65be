import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ExplainedRequest } from '#dist/server/cluster/slow-requests.js';
import { kvraft } from '../../support/command.ts';
import { ProcessCluster } from '../../support/processes.ts';

test('the latency breakdown of slow requests is shown, and unreachable servers are reported', async () => {
  await using cluster = await ProcessCluster.create(3);
  const run = (...args: string[]) => kvraft(...args, '--config', cluster.configFile);
  cluster.startAll();
  await cluster.up();
  await cluster.leader();
  assert.equal((await run('put', 'slow\tkey', '1', '--timeout', '25s')).code, 0);

  const { stdout: json } = await run('explain', '--json', '--limit', '1000');
  const { requests } = JSON.parse(json) as { requests: ExplainedRequest[] };
  const write = requests.find(({ key }) => key === 'slow\tkey');
  assert.equal(write?.operation, 'set');
  const names = write.steps.map(({ name }) => name);
  for (const name of ['queue', 'log', 'quorum', 'execution', 'reply'] as const)
    assert.ok(names.includes(name), name);

  // The trace is in the memory of the server that served the write, so kill another one.
  const killed = (write.server + 1) % 3;
  await cluster.kill('SIGKILL', killed);
  const { stdout, stderr } = await run('slow-requests', '--limit', '1000');
  assert.match(
    stdout,
    new RegExp(String.raw`s: set slow\\tkey, from .*rpc 127\.0\.0\.1\)?, at server ${write.server}, 2`),
  );
  // If the killed server was the leader, the trace has only the total time spent on it, without the individual steps.
  assert.match(stdout, /(majority|leader) +#/);
  assert.equal(stderr, `server ${killed} does not answer: its requests are not included\n`);
});
