import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isLocalAddress } from './loopback.ts';

test('only a known loopback address is local', () => {
  for (const address of ['127.0.0.1', '127.0.1.7', '::1', '::ffff:127.0.0.1'])
    assert.ok(isLocalAddress(address), address);
  for (const address of ['10.0.0.1', '::ffff:10.0.0.1', 'fd00::1', '', undefined])
    assert.ok(!isLocalAddress(address), address);
});
