import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longWork } from '../../../common/long-work.ts';
import { RELEASE } from '../../../common/releases.ts';
import { AccessScript } from '#test/support/state/access/access-script.js';
import { start } from '#test/support/server/protocols/http/http.js';

test('a request for a database that the cluster does not have is invalid', async (t) => {
  const { ask, service } = await start(t);
  const statusOf = async (db: number, command: string): Promise<number> => {
    const body = JSON.stringify({ db, commands: [[command, 'k']] });
    return (await ask('POST', '/v1/redis', { headers: { 'content-type': 'application/json' }, body })).status;
  };
  const statusesOf = async (db: number): Promise<number[]> => [
    await statusOf(db, 'INCR'),
    await statusOf(db, 'GET'),
  ];
  assert.deepEqual([...(await statusesOf(15)), ...(await statusesOf(16))], [200, 200, 400, 400]);
  new AccessScript(service.machine, RELEASE).change({
    action: 'set-settings',
    settings: { redisDatabases: 32 },
  });
  assert.deepEqual([...(await statusesOf(31)), ...(await statusesOf(32))], [200, 200, 400, 400]);
});

test('the pressure collector hears of each copy of a large body', async (t) => {
  const { ask } = await start(t);
  const { mock } = t.mock.method(longWork, 'beforeAllocation');
  const body = JSON.stringify({ commands: [['GET', 'k']] }).padEnd(300_000);
  const { status } = await ask('POST', '/v1/redis', {
    headers: { 'content-type': 'application/json' },
    body,
  });
  const copies = mock.calls.filter(({ arguments: [bytes] }) => bytes === body.length);
  // One as bytes, and one as text.
  assert.deepEqual([status, copies.length], [200, 2]);
});
