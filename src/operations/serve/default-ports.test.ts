import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refusedBySystem } from '../../common/errors.ts';
import { parseConfig } from '../../server/config/config.ts';
import { localServers } from '../../server/config/plain-config.ts';
import { startWithDefaultPorts } from './default-ports.ts';

test('a server starts without the default ports if others keep taking them first', async () => {
  const config = parseConfig(JSON.stringify({ servers: localServers(1) }), 'config.json');
  const listen = [{ protocol: 'http', port: 1 }] as const;
  const started = await startWithDefaultPorts({ config, serverId: 0, listen }, async (listeners) => {
    if (listeners.length === listen.length) return listeners;
    throw refusedBySystem('cannot listen', { code: 'EADDRINUSE' });
  });
  assert.deepEqual(started, listen);
});
