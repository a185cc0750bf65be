import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ManualClock, startServer } from '#test/support/replication/net/transport.js';
import { PeerPort } from './peer-port.ts';
import { peerRequests } from './peer-requests.ts';

test('a membership change reaches a leader that gave no status, after all other servers', async (t) => {
  const asked: number[] = [];
  const ids = [0, 1, 2];
  const serve = async (serverId: number): Promise<PeerPort> => {
    const { address } = await startServer(t, {
      serverId,
      clock: new ManualClock(),
      onAdmin(_, respond) {
        asked.push(serverId);
        respond(serverId === 0 ? { state: 'removed', voters: [0, 2] } : { state: 'no-leader' });
      },
    });
    return new PeerPort(serverId, address);
  };
  const places = ids.map((id) => ({ id, at: { host: '127.0.0.1', logPort: 1 + id, clients: [] } }));
  const rows = ids.map((id) =>
    id === 0
      ? { id, up: false, reason: 'silent' }
      : { id, up: true, voters: ids, places, commitIndex: 1, refusal: '' },
  );
  const peers = {
    rows,
    servers: await Promise.all(ids.map(serve)),
    files: { tls: null, secret: null },
    onLine: () => undefined,
  };
  await peerRequests['cluster-change'](peers as never, {
    change: { kind: 'remove', server: 1 },
    isTrial: false,
  });
  assert.deepEqual(asked, [2, 1, 0]);
});
