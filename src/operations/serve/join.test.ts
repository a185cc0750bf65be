import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { joinCluster } from './join.ts';

test('if the cluster may require TLS, the error names the variables that a server reads', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-join-'));
  t.after(() => rmSync(directory, { recursive: true }));
  // Like a TLS port, it closes the connection when it receives plain text.
  const server = createServer((socket) =>
    socket.on('error', () => undefined).once('data', () => socket.end()),
  );
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  await assert.rejects(
    joinCluster(1, `127.0.0.1:${port}`, { KVRAFT_PATH: directory }, async () => null),
    {
      code: 'UNREACHABLE',
      message: /may require TLS \(set KVRAFT_TLS_CERT, KVRAFT_TLS_KEY and KVRAFT_TLS_CA\)$/,
    },
  );
});
