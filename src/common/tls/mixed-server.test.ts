import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import { test } from 'node:test';
import { ManualClock } from '#test/support/server/protocols/text/connection.js';
import { silentLogger } from '../../base/logger.ts';
import { handshakeMsMax } from './handshakes.ts';
import { createMixedServer } from './mixed-server.ts';

test('a TLS client is not taken for a plaintext client after the server was blocked', async (t) => {
  const clock = new ManualClock();
  const secure = createServer();
  const handshakes = { clock, logger: silentLogger, wantsCertificate: false, begin: () => () => undefined };
  const server = createMixedServer({}, handshakes, secure, () => assert.fail('served as plaintext'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  t.after(() => {
    client.destroy();
    socket.destroy();
    server.close();
  });
  // The start of a ClientHello.
  client.write(Buffer.from('160301020001', 'hex'));
  clock.advance(2 * handshakeMsMax);
  await once(secure, 'connection');
});
