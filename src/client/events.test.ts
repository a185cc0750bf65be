import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, test } from 'node:test';
import { startTestCluster } from '../verification/testing/index.ts';
import type { ConnectedServer, KvraftError } from './index.ts';

const cluster = await startTestCluster({ servers: 3 });
after(() => cluster.close());

test('a client emits and logs connection and leader events', async () => {
  const lines: string[] = [];
  const connected: ConnectedServer[] = [];
  const log = (fields: { readonly server?: ConnectedServer }, message: string): void => {
    lines.push(message);
    if (fields.server !== undefined) connected.push(fields.server);
  };
  const db = await cluster.client({ logger: { debug: log, info: log, warn: log, error: log } });
  const leaders: (number | null)[] = [];
  db.on('leader', (id) => leaders.push(id));

  const server = connected.at(-1)?.id ?? -1;
  const earlier = connected.length;
  const events = Promise.all([once(db, 'disconnect'), once(db, 'connect')]);
  cluster.crash(server);
  await db.put('key', 'value');
  const [[error], [next]] = (await events) as [[KvraftError], [ConnectedServer]];
  assert.equal(error.code, 'UNREACHABLE');
  assert.notEqual(next.id, server);
  // The client may have moved on to the new leader since.
  assert.deepEqual(connected[earlier], next);
  cluster.restart(server);

  const leader = await cluster.leader();
  cluster.crash(leader);
  // The client learns of a new leader only while it has calls in flight.
  while (leaders.at(-1) !== (await cluster.leader())) await db.put('key', 'other');
  for (const line of ['connected', 'disconnected', 'leader changed']) assert.ok(lines.includes(line), line);
});

test('a client with only a watch reports that its server has no leader, and that it has one again', async (t) => {
  await using three = await startTestCluster({ servers: 3 });
  const leader = await three.leader();
  const db = await three.client();
  const watch = db.watch({ prefix: '' });
  t.after(() => watch[Symbol.asyncDispose]());
  await watch.started;
  const next = watch[Symbol.asyncIterator]().next();
  const others = [0, 1, 2].filter((id) => id !== leader);
  for (const id of others) three.crash(id);
  assert.deepEqual(await once(db, 'leader'), [null]);
  const found = once(db, 'leader');
  for (const id of others) three.restart(id);
  assert.notDeepEqual(await found, [null]);
  await db.put('key', 'value');
  assert.equal((await next).done, false);
});

test('an invalid logger is rejected', async () => {
  const logger = { log: () => undefined } as never;
  await assert.rejects(cluster.client({ logger }), {
    code: 'INVALID_ARGUMENT',
    message: /^logger must have/,
  });
});
