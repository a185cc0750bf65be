import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { freePorts } from '#test/support/ports.js';
import { silenceFaults } from '../../common/tls/tls-faults.ts';
import { AdminClient } from './admin-client.ts';

test('a client without a certificate starts no TLS handshake at the peer port of a starting server', async (t) => {
  const [port = 0, logPort = 0] = await freePorts(2);
  const host = '127.0.0.1';
  const tls = { mode: 'require', expiresAtMs: null, connect: t.mock.fn() };
  const rowAfter = async (failure: string) => {
    const fail = () => Promise.reject(new Error(failure));
    const client = new AdminClient(
      { servers: [{ id: 1, hostname: host, logPort }], monitors: [] } as never,
      { tls, secret: null } as never,
      {
        ports: { tls, describe: fail, ask: fail },
        described: [{ status: { id: 0 }, clientAddresses: [{ id: 1, host, port }] }],
      } as never,
    );
    const { rows } = await client.status();
    assert.equal(tls.connect.mock.callCount(), 0);
    return JSON.stringify(rows[0]);
  };
  assert.equal(await rowAfter('ECONNREFUSED'), '{"id":1,"up":false}');
  const peerPort = createServer((socket) => socket.resume()).listen(logPort, host);
  t.after(() => peerPort.close());
  await once(peerPort, 'listening');
  assert.match(await rowAfter('ECONNREFUSED'), /it is running, but does not serve this client/);
  assert.match(await rowAfter(silenceFaults.secured), /the client certificate may be missing/);
});
