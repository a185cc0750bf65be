import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { foreignEnvironment, GLIBC_TUNABLES, serverEnvironment } from './server-environment.ts';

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
