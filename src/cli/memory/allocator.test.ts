import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import {
  foreignEnvironment,
  GLIBC_TUNABLES,
  reexecServer,
  SERVER_OPTION,
  serverEnvironment,
  type OwnProcess,
} from './allocator.ts';

const before = process.env['GLIBC_TUNABLES'];
afterEach(() => {
  if (before === undefined) delete process.env['GLIBC_TUNABLES'];
  else process.env['GLIBC_TUNABLES'] = before;
});

test("the user's GLIBC_TUNABLES overrides the default, and external programs do not inherit the default", () => {
  delete process.env['GLIBC_TUNABLES'];
  assert.equal(serverEnvironment()['GLIBC_TUNABLES'], GLIBC_TUNABLES);
  assert.equal(foreignEnvironment()['GLIBC_TUNABLES'], undefined);
  process.env['GLIBC_TUNABLES'] = GLIBC_TUNABLES;
  assert.equal(foreignEnvironment()['GLIBC_TUNABLES'], undefined);
  assert.equal(foreignEnvironment()['PATH'], process.env['PATH']);
  process.env['GLIBC_TUNABLES'] = 'glibc.malloc.check=1';
  assert.equal(serverEnvironment()['GLIBC_TUNABLES'], 'glibc.malloc.check=1');
  assert.equal(foreignEnvironment()['GLIBC_TUNABLES'], 'glibc.malloc.check=1');
});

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
  const settled = ['/bin/node', SERVER_OPTION, '/bin/kvraft', 'server', '0'];
  assert.deepEqual(argumentsOf('server 0'), settled);
  assert.equal(argumentsOf('server 0', { env: { GLIBC_TUNABLES: '' } }), null);
});

test('short commands, processes with options or an IPC channel, and other systems do not re-execute', () => {
  assert.equal(argumentsOf('get server'), null);
  assert.equal(argumentsOf('server 0', { send: () => true }), null);
  assert.equal(argumentsOf('server 0', { execArgv: ['--inspect'] }), null);
  assert.equal(argumentsOf('server 0', { platform: 'darwin' }), null);
});
