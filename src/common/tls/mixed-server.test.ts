import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { socketPair } from '#test/support/socket-pair.js';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { silentLogger } from '../../base/logger.ts';
import { handshakeMsMax } from './handshakes.ts';
import { createMixedServer } from './mixed-server.ts';

test('a TLS client is not taken for a plaintext client after the server was blocked', async (t) => {
  const clock = new ManualClock();
  const secure = createServer();
  const handshakes = { clock, logger: silentLogger, wantsCertificate: false, begin: () => () => undefined };
  const server = createMixedServer({}, handshakes, secure, () => assert.fail('served as plaintext'));
  const { client } = await socketPair(t, server);
  // The start of a ClientHello.
  client.write(Buffer.from('160301020001', 'hex'));
  clock.advance(2 * handshakeMsMax);
  await once(secure, 'connection');
});
