import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkOpenFiles, clientCapacity } from './open-files.ts';

const config = { connectionsMax: 20_000, clientThreads: 0 };

test('the connection limit is connectionsMax, or lower if the open-file limit requires it', () => {
  assert.equal(clientCapacity(config, Infinity).connectionsMax, 20_000);
  assert.match(clientCapacity(config, Infinity).fullMessage, /20000 are connected, and the connectionsMax/);
  const { connectionsMax, fullMessage } = clientCapacity(config, 1_024);
  assert.ok(connectionsMax > 500 && connectionsMax < 800, `${connectionsMax} clients`);
  assert.ok(
    clientCapacity({ ...config, clientThreads: 4 }, 1_024).connectionsMax < connectionsMax - 50,
    'client threads use descriptors',
  );
  assert.match(
    fullMessage,
    /open-file limit of this process is 1024: raise the open-file limit \(`ulimit -n`/,
  );
});

test('a server refuses to start if the open-file limit is too low', () => {
  assert.throws(() => checkOpenFiles(config, 64), {
    code: 'INVALID_CONFIG',
    message: /open-file limit of this process is 64, but a server needs 320: raise the open-file limit/,
  });
  checkOpenFiles(config, 320);
  assert.throws(() => checkOpenFiles({ ...config, clientThreads: 4 }, 320), /a server needs 352/);
  assert.ok(clientCapacity(config, 320).connectionsMax > 50);
});
