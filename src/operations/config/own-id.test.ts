import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ownId } from './own-id.ts';

const at = (...hostnames: string[]): { id: number; hostname: string }[] =>
  hostnames.map((hostname, id) => ({ id, hostname }));
const local = at('localhost', 'localhost', 'localhost');

test('the server ID is derived from KVRAFT_ID or the host name', () => {
  assert.equal(ownId('server', local, {}, 'kvraft-2'), 2);
  assert.equal(ownId('server', local, {}, 'kvraft-2.kvraft.default.svc.cluster.local'), 2);
  assert.equal(
    ownId('server', at('kv-1.example', 'kv-2.example'), {}, 'KV-1'),
    0,
    'a matching Hostname takes precedence',
  );
  assert.equal(ownId('server', at('10.0.0.1', '10.0.0.2'), {}, 'kv-1'), 1);
  assert.equal(ownId('server', local, { KVRAFT_ID: '0' }, 'kvraft-2'), 0);
  assert.equal(ownId('server', at('localhost'), {}, 'laptop'), 0, 'the configuration has only one server');
});

test('an ambiguous or invalid server ID is rejected', () => {
  for (const machine of ['laptop', '3f2a9c81b7e4', 'kvraft2', 'localhost', 'a-123456'])
    assert.throws(
      () => ownId('server', local, {}, machine),
      /^KvraftError: specify the server ID: .* has 0, 1, 2$/,
    );
  assert.throws(() => ownId('monitor', at('localhost'), {}, 'kvraft-1'), {
    code: 'INVALID_ARGUMENT',
    message: 'specify the monitor ID: the host name kvraft-1 matches no ID in the configuration, which has 0',
  });
  assert.throws(
    () => ownId('server', local, { KVRAFT_ID: 'kvraft-2' }),
    /KVRAFT_ID: "kvraft-2" is not a number/,
  );
});
