import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reexecServer, type OwnProcess } from './node-settings.ts';

/** Returns the arguments with which the process re-executes itself, or null if it does not. */
function argumentsOf(command: string, own: Partial<OwnProcess> = {}): readonly string[] | null {
  let given: readonly string[] | null = null;
  reexecServer({
    platform: 'linux',
    execPath: '/bin/node',
    execArgv: [],
    env: {},
    argv: ['/bin/node', '/bin/kvraft', ...command.split(' ')],
    execve: (file, args) => {
      assert.equal(file, '/bin/node');
      given = args;
    },
    ...own,
  });
  return given;
}

test('a server started by plain Node.js re-executes itself once with the allocator settings', () => {
  const settled = ['/bin/node', '/bin/kvraft', 'server', '0'];
  assert.deepEqual(argumentsOf('server 0'), settled);
  assert.equal(argumentsOf('server 0', { env: { GLIBC_TUNABLES: '' } }), null);
});

test('short commands, processes with options or an IPC channel, and other systems do not re-execute', () => {
  assert.equal(argumentsOf('get server'), null);
  assert.equal(argumentsOf('server 0', { send: () => true }), null);
  assert.equal(argumentsOf('server 0', { execArgv: ['--inspect'] }), null);
  assert.equal(argumentsOf('server 0', { platform: 'darwin' }), null);
});
