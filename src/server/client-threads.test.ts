import assert from 'node:assert/strict';
import { test } from 'node:test';
import { portSharing } from './listeners/threads/shared-ports.ts';
import { checkClientThreads, usualClientThreads } from './client-threads.ts';
import { coresOfQuota } from './process-limits.ts';

test('the default number of client threads follows the cores available to each server', () => {
  const usual = (hosts: readonly string[]): number[] =>
    [1, 2, 3, 4, 6, 8, 12, 64].map((cores) =>
      usualClientThreads(hosts, { system: 'linux', cores, filesMax: 1_024 }),
    );
  assert.deepEqual(usual(['a', 'b', 'c']), [0, 0, 1, 2, 3, 4, 4, 4]);
  assert.deepEqual(usual(['']), usual(['a', 'b', 'c']));
  assert.deepEqual(usual(['', 'localhost', '127.0.0.2']), [0, 0, 0, 0, 0, 0, 2, 4]);
  assert.deepEqual(usual(['a', 'a', 'b']), [0, 0, 0, 0, 1, 2, 3, 4]);
  assert.equal(usualClientThreads(['a'], { system: 'darwin', cores: 64, filesMax: Infinity }), 0);
  assert.equal(usualClientThreads(['a'], { system: 'linux', cores: 64, filesMax: 320 }), 0);
});

test('the CPU quota of a container is rounded up to whole cores', () => {
  const texts = ['50000 100000\n', '250000 100000\n', 'max 100000\n', ''];
  assert.deepEqual(texts.map(coresOfQuota), [1, 3, Infinity, Infinity]);
});

test('the port sharing method depends on Node.js and the OS; without one, only one client thread is allowed', () => {
  const versions = ['20.20.2', '22.11.0', '22.12.0', '23.0.0', '23.1.0', '26.1.0'];
  assert.deepEqual(
    versions.map((version) => portSharing(version, 'linux')),
    ['copy', 'copy', 'reuse', 'copy', 'reuse', 'reuse'],
  );
  assert.deepEqual([portSharing('26.1.0', 'darwin'), portSharing('26.1.0', 'win32')], ['copy', 'none']);
  checkClientThreads(1, 'none');
  checkClientThreads(5, 'copy');
  assert.throws(() => checkClientThreads(2, 'none'), { code: 'INVALID_CONFIG', message: /the maximum is 1/ });
});
