/** The pause points and `settled` of real servers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Client } from 'kvraft/client';
import { kvraft } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const clientOf = (cluster: ProcessCluster, id: number): Promise<Client> =>
  connect({ servers: `127.0.0.1:${cluster.address(id).ClientPort}`, timeout: 30_000 });

test('servers wait at their pause points', async (t) => {
  await using cluster = await ProcessCluster.create({ size: 3, isPausable: true });
  const { id: leader } = await cluster.launch();
  const followers = cluster.ids.filter((id) => id !== leader);
  await using db = await clientOf(cluster, leader);

  await t.test('a cluster does not settle before its checkpoints', async () => {
    await using paused = await cluster.pause(followers[0]!, 'checkpoint');
    await db.put('key', 'value');
    await paused.reached();
    await until('the others have written theirs', async () =>
      (await cluster.statuses([leader, followers[1]!])).every((row) => row?.unflushedBytes === 0),
    );
    await assert.rejects(
      cluster.settled({ timeoutMs: 500 }),
      new RegExp(`server ${followers[0]} has yet to write a check`),
    );
    await paused.resume();
    assert.equal((await cluster.settled()).keys, 1);
  });

  await t.test('a key stays until its expiry continues', async () => {
    await using paused = await cluster.pause(leader, 'expiry');
    await db.put('brief', 'value', { ttl: 1 });
    await paused.reached();
    assert.equal((await cluster.converged()).keys, 2);
    await paused.resume();
    await until('the key has expired', async () => (await cluster.converged()).keys === 1);
  });

  await t.test('a write is not acknowledged until a majority has appended it', async () => {
    const { commitIndex } = await cluster.converged();
    await using paused = await cluster.pause(followers, 'append');
    const write = db.put('key', 'new');
    await paused.reached();
    assert.equal((await cluster.status(leader))?.commitIndex, commitIndex);
    await paused.resume();
    await write;
  });

  await t.test('the status shows a configuration change until it is applied', async () => {
    const [lost = 0, other = 0] = followers;
    await cluster.settled();
    await cluster.kill('SIGKILL', lost);
    await using paused = await cluster.pause(other, 'append');
    const removal = kvraft('member', 'remove', String(lost), '--config', cluster.configFile);
    await until('the change has begun', async () => (await cluster.status(leader))?.reconfiguring);
    await paused.resume();
    const { code, stderr } = await removal;
    assert.equal(code, 0, stderr);
    const { voters, reconfiguring } = await cluster.settled();
    assert.deepEqual([voters.length, reconfiguring], [2, undefined]);
  });
});

test('a server is pausable only on request', async () => {
  await using cluster = await ProcessCluster.create(1);
  await assert.rejects(cluster.pause(0, 'append'), /isPausable/);
});
