import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { until } from '../support/processes.ts';
import { root } from '../support/root.ts';
import { unpack } from './stored/archive.ts';
import type { SavedFolders } from './stored/saved.ts';
import { ServedFolders } from './stored/served.ts';

test('a server that waits for its migration says so, and makes no client doubt its credentials', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'kvraft-released-'));
  const archive = join(root, 'test', 'released', '5', 'stored', 'cluster-of-three');
  const { config } = JSON.parse(readFileSync(`${archive}.json`, 'utf8')) as SavedFolders;
  unpack(`${archive}.tar.br`, directory.path);
  await using cluster = await ServedFolders.start(directory.path, config, [0]);
  await until('the server waits', async () => /migration .* needs a leader/.test(cluster.status(0).waiting));
  assert.ok(cluster.status(0).keys > 0, 'it does not look empty');
  assert.equal(cluster.status(0).migrating, true);

  const ports = cluster.ports(0);
  const socket = connect(ports.redis, '127.0.0.1');
  for (const command of ['PING', 'HELLO 3', 'INFO', 'AUTH secret', 'GET a', 'SET a b']) {
    socket.write(`${command}\r\n`);
    const [reply] = (await once(socket, 'data')) as [Buffer];
    assert.match(reply.toString(), /^-LOADING this server is migrating/, command);
  }
  socket.destroy();
  for (const [method, query] of [
    ['PUT', ''],
    ['GET', '?stale=true'],
  ] as const) {
    const { status } = await fetch(`http://127.0.0.1:${ports.http}/v1/keys/a${query}`, { method });
    assert.equal(status, 503, method);
  }
});
