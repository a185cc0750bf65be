import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_FLAGS } from './node-flags.ts';
import { reexecServer, type OwnProcess } from './node-settings.ts';

/** Returns the arguments with which the process re-executes itself, or null if it does not. */
function argumentsOf(command: string, own: Partial<OwnProcess> = {}): readonly string[] | null {
  let given: readonly string[] | null = null;
  reexecServer({
    platform: 'linux',
    execPath: '/bin/node',
    execArgv: [],
    argv: ['/bin/node', '/bin/kvraft', ...command.split(' ')],
    execve: (file, args) => {
      assert.equal(file, '/bin/node');
      given = args;
    },
    ...own,
  });
  return given;
}

test('a server started by plain Node.js re-executes itself once with the server flags', () => {
  const settled = ['/bin/node', ...NODE_FLAGS, '/bin/kvraft', 'server', '0'];
  assert.deepEqual(argumentsOf('server 0'), settled);
  assert.equal(argumentsOf('server 0', { execArgv: NODE_FLAGS }), null);
});

test('short commands, children with an IPC channel and Windows processes do not re-execute', () => {
  assert.equal(argumentsOf('get server'), null);
  assert.equal(argumentsOf('server 0', { send: () => true }), null);
  assert.equal(argumentsOf('server 0', { platform: 'win32' }), null);
});
