import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseConfig } from '../config/config.ts';
import { checkClientThreads, portSharing } from '../listeners/threads/shared-ports.ts';

test('a server has client threads only if its configuration asks for them', () => {
  const servers = [{ Id: 0, Hostname: 'a', ClientPort: 8000, LogPort: 9000 }];
  const threadsOf = (more: object): number =>
    parseConfig(JSON.stringify({ servers, ...more }), 'config.json').clientThreads;
  assert.deepEqual([{}, { clientThreads: 3 }].map(threadsOf), [0, 3]);
});

test('the port sharing method depends on the OS; without one, only one client thread is allowed', () => {
  assert.deepEqual(['linux', 'darwin', 'win32'].map(portSharing), ['reuse', 'copy', 'none']);
  checkClientThreads(1, 'none');
  checkClientThreads(5, 'copy');
  assert.throws(() => checkClientThreads(2, 'none'), { code: 'INVALID_CONFIG', message: /the maximum is 1/ });
});
