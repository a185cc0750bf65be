/** A server is restarted with this version too early. `kvraft status` must say so, and its advice must work. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Problem } from '#dist/api/http/problems.js';
import { kvraft } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';
import { RELEASE_5, RELEASE_6, releasedBuild, whyNotBuildable } from '../../support/released.ts';
import { root } from '../../support/root.ts';

const skip = whyNotBuildable(RELEASE_5) || whyNotBuildable(RELEASE_6);

test('status leads from 0.5.0 to this version, past both early restarts', { skip }, async (t) => {
  const [release5, release6] = [await releasedBuild(RELEASE_5), await releasedBuild(RELEASE_6)];
  const cluster = await ProcessCluster.create(3);
  t.after(() => cluster[Symbol.asyncDispose]());
  const run = (...args: string[]) => kvraft(...args, '--config', cluster.configFile);
  const restart = async (id: number, build: string): Promise<void> => {
    await cluster.kill('SIGTERM', id);
    cluster.builds.set(id, build);
    cluster.start(id);
    await cluster.up();
  };
  /** Waits until there is only this problem, and returns the exit code. */
  const diagnosis = async (wanted: RegExp): Promise<number | null> => {
    const result = await until(`status reports only ${wanted}`, async () => {
      const each = await run('status', '--json');
      const { problems } = JSON.parse(each.stdout) as { problems: Problem[] };
      const lines = problems.map(({ code, summary, nextStep }) => `${code}: ${summary} => ${nextStep}`);
      return lines.length === 1 && wanted.test(lines.join()) && each;
    });
    return result.code;
  };
  const put = async (id: number, value: string): Promise<void> => {
    const client = await cluster.client(id);
    t.after(() => client.close());
    assert.match(await client.set('key', value), /^OK/);
  };

  for (const id of cluster.ids) cluster.builds.set(id, release5);
  cluster.startAll();
  await put(await cluster.leader(), 'first');

  await restart(0, root);
  assert.equal(
    await diagnosis(/^upgrade-blocked: server 1, server 2 .* 0\.6\.0 .* beginning with server 0/),
    1,
  );
  await put(1, 'beside 0.5.0');
  for (const id of cluster.ids) {
    await restart(id, release6);
    await cluster.converged();
  }
  assert.equal(await diagnosis(/^upgrade-unfinished: .* before you restart a server/), 0);

  const early = ((await cluster.leader()) + 1) % 3;
  await restart(early, root);
  assert.equal(await diagnosis(/^upgrade-blocked: no client is served .*`kvraft upgrade --finish/), 1);
  const waited = await run('status', '--wait', '7s');
  assert.match(waited.stderr, /^still waiting: no client is served by server \d/m);
  const finished = await run('upgrade', '--finish');
  assert.equal(finished.code, 0, finished.stderr);
  assert.match(finished.stdout, /the cluster version is 6/);
  assert.equal((await run('status', '--wait')).code, 0);
  const read = await kvraft('get', 'key', '--servers', `127.0.0.1:${cluster.address(early).ClientPort}`);
  assert.equal(read.stdout.trim(), 'beside 0.5.0');
  await put(early, 'migrated');

  await restart(early, release6);
  assert.equal((await run('status', '--wait')).code, 0, 'a rollback to 0.6.0 is still possible');
});
