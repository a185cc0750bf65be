import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { nodeClock } from '../../base/node-clock.ts';
import { ignoreInput } from './socket-listener.ts';
import { SocketStream } from './socket-stream.ts';
import { Authority } from '#test/support/common/tls/authority.js';

test('the input of a paused TLS connection stays in its socket', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const { cert, key } = await (await Authority.create(directory)).issue('server');
  const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }).listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const client = connect({ port, host: '127.0.0.1', rejectUnauthorized: false }).setNoDelay();
  t.after(() => client.destroy());
  const [socket] = (await once(server, 'secureConnection')) as [TLSSocket];
  const stream = new SocketStream(
    socket.on('error', () => undefined),
    nodeClock,
  );
  let receivedBytes = 0;
  stream.serve({ ...ignoreInput, received: ({ length }) => (receivedBytes += length) }, () => undefined);
  for (const round of [1, 2, 3]) {
    stream.pause();
    await new Promise((resolve) => client.write(Buffer.alloc(10_000), resolve));
    for (const _ of [1, 2, 3]) await turn();
    assert.equal(socket.readableLength, 0);
    stream.resume();
    while (receivedBytes < round * 10_000) await once(socket, 'data');
  }
});
