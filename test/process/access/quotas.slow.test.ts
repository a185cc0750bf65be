import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Client, type QuotaInfo } from '#dist/client/index.js';
import { kvraftIn } from '../../support/command.ts';
import { ProcessCluster, until } from '../../support/processes.ts';

const addressesOf = ({ servers }: ProcessCluster): string[] =>
  servers.map(({ Hostname, ClientPort }) => `${Hostname}:${ClientPort}`);

const counted = (client: Client): Promise<QuotaInfo[]> =>
  until('all keys are counted', async () => {
    const quotas = await client.quotas.list();
    return quotas.every(({ isCounted }) => isCounted) && quotas;
  });

test('a quota counts existing keys, is enforced on every server, and survives restarts', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await cluster.leader();
  const servers = addressesOf(cluster);
  const run = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await kvraftIn({ env: { KVRAFT_SERVERS: servers.join() } }, ...words);
    assert.equal(code, 0, `${words.join(' ')}: ${stderr}`);
    return stdout;
  };
  await using client = await connect({ servers });
  await Promise.all(Array.from({ length: 3_000 }, (_, i) => client.put(`a/${i}`, 'x')));

  await run('quota', 'set', 'a/', '--keys', '3001', '--bytes', '1MiB');
  const [quota] = await counted(client);
  assert.deepEqual(quota?.keys, { used: 3_000, max: 3_001 });
  assert.match(await run('quota', 'list'), /a\/ +3000 of 3001 +[\d.]+ KiB of 1 MiB/);

  await client.put('a/one more', 'x');
  const refusal = { code: 'QUOTA_EXCEEDED', outcome: 'not-applied', retryable: false };
  await assert.rejects(client.put('a/too many', 'x'), refusal);
  await assert.rejects(client.put('a/0', 'x'.repeat(1_048_576)), refusal);
  await client.put('b', 'x');

  for (const { Id } of cluster.servers) {
    await cluster.kill('SIGKILL', Id);
    cluster.start(Id);
    await cluster.leader();
  }
  await assert.rejects(client.put('a/too many', 'x'), refusal);
  await client.delete('a/one more');
  await client.put('a/now there is room', 'x');

  await run('quota', 'remove', 'a/');
  await client.put('a/too many', 'x');
  assert.deepEqual(await client.quotas.list(), []);
});
