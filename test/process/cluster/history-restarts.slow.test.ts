import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '#dist/client/index.js';
import { ProcessCluster } from '../../support/processes.ts';

const KEYS = 500;
const ROUNDS = 20;
const AT_ROUND = 5;

test('history survives killing all servers, and is transferred to a rebuilt server', async () => {
  await using cluster = await ProcessCluster.create(3);
  cluster.startAll();
  await cluster.leader();
  const portOf = (id: number): string => `127.0.0.1:${cluster.address(id).ClientPort}`;
  const db = await connect({ servers: [0, 1, 2].map(portOf) });
  const { version } = await db.put('first', 'old');
  for (let round = 0; round < ROUNDS; round++) {
    const value = `${round}|`.padEnd(2_000, 'x');
    await Promise.all(Array.from({ length: KEYS }, (_, i) => db.put(`key/${i}`, value)));
  }
  await db.put('first', 'new');
  await db.close();
  const check = async (id: number): Promise<void> => {
    await using one = await connect({ servers: [portOf(id)], learnServers: false });
    assert.equal((await one.get('first', { at: version }))?.string(), 'old');
    const rounds = [];
    for await (const entry of one.range({ prefix: 'key/', at: version + (AT_ROUND + 1) * KEYS }))
      rounds.push(entry.string().split('|')[0]);
    assert.deepEqual(rounds, Array<string>(KEYS).fill(`${AT_ROUND}`));
  };
  await cluster.kill('SIGKILL', 0, 1, 2);
  cluster.startAll();
  await cluster.leader();
  for (const id of [0, 1, 2]) await check(id);
  await cluster.kill('SIGKILL', 2);
  // A rebuild fails unless the others have a leader.
  await cluster.leader();
  cluster.startRebuild(2);
  await cluster.converged();
  await check(2);
});
