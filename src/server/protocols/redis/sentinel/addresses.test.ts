import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Endpoint, PortMode } from '../cluster-view.ts';
import { messageFor, SentinelEvent } from './events.ts';

function hostFor(
  localAddress: string,
  endpoint: Omit<Endpoint, 'port'>,
  mode: PortMode = 'sentinel',
  isUnnamed = false,
): string | undefined {
  const client = {
    principal: { peer: { localAddress } },
    setup: { cluster: { mode, isUnnamed } },
    libraryName: '',
    sinceMs: 0,
    topics: null,
  };
  const server = { id: 0, data: { ...endpoint, port: 1 }, sentinel: null };
  return messageFor(client, SentinelEvent.switchMaster('name', server, server))?.payload.split(' ')[3];
}

test('a remote client of a Sentinel port is not sent to its own machine, unless the configuration says so', () => {
  for (const host of ['localhost', '127.0.0.1', '::1', '0.0.0.0', '::'])
    assert.equal(hostFor('::ffff:192.0.2.1', { host }), '192.0.2.1');
  assert.equal(hostFor('192.0.2.1', { host: 'kv.test' }), 'kv.test');
  assert.equal(hostFor('127.0.0.1', { host: 'localhost' }), 'localhost');
  assert.equal(hostFor('192.0.2.1', { host: 'localhost', isAnnounced: true }), 'localhost');
  assert.equal(hostFor('192.0.2.1', { host: 'localhost' }, 'combined'), 'localhost');
});

test('a server without a host name announces the address that the client has used', () => {
  for (const mode of ['combined', 'sentinel'] as const) {
    for (const used of ['192.0.2.1', '127.0.0.5'])
      assert.equal(hostFor(used, { host: 'localhost' }, mode, true), used);
    assert.equal(hostFor('::1', { host: 'localhost' }, mode, true), 'localhost');
    assert.equal(hostFor('192.0.2.1', { host: 'kv.test' }, mode, true), 'kv.test');
    assert.equal(hostFor('192.0.2.1', { host: 'localhost', isAnnounced: true }, mode, true), 'localhost');
  }
});
