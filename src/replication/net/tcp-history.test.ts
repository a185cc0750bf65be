import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { RELEASE, releaseOf } from '../../common/releases.ts';
import type { PeerHistory } from './transport.ts';
import { identityOf, ManualClock, startServer, until } from '#test/support/replication/net/transport.js';

const options = { timeout: 60_000 };

const historyOf = (serverId: number): PeerHistory => ({
  terms: Array.from({ length: 256 }, (_, at) => [2 ** 52 - 256 + at, 2 ** 50 + at]),
  lastIndex: 2 ** 51 + serverId,
  leads: [serverId],
});

/** Starts server 0, and server 1, which dials it. The server `objector` rejects the other's history. */
async function startPair(t: TestContext, releases: readonly [number, number], objector: number, clone = -1) {
  const compared = new Map<number, PeerHistory>();
  const start = async (serverId: 0 | 1) => {
    const identity = { ...identityOf(serverId), release: releases[serverId], isClone: serverId === clone };
    const server = await startServer(t, { serverId, clock: new ManualClock(), identity });
    server.history = () => historyOf(serverId);
    server.compareHistory = (peer, history) => {
      compared.set(peer, history);
      return serverId === objector ? 'another history' : null;
    };
    return server;
  };
  const [acceptor, dialer] = [await start(0), await start(1)];
  acceptor.transport.setPeers(new Map([[1, [{ ...dialer.address, port: await closedPort() }]]]));
  dialer.transport.setPeers(new Map([[0, [acceptor.address]]]));
  return { dialer, compared };

  async function closedPort(): Promise<number> {
    const server = await startServer(t, { serverId: 2, clock: new ManualClock() });
    const { port } = server.address;
    await server.close();
    return port;
  }
}

for (const [objector, name] of ['acceptor', 'dialer'].entries()) {
  test(`both ends see the other's latest terms, and the ${name} can reject them`, options, async (t) => {
    const { dialer, compared } = await startPair(t, [RELEASE, RELEASE], objector);
    await until(() => dialer.warnings.some((text) => text.includes('another history')));
    assert.deepEqual(dialer.connections, []);
    for (const id of [0, 1])
      assert.deepEqual(compared.get(id), { ...historyOf(id), terms: historyOf(id).terms.slice(-128) });
  });
}

test("a clone's history is not compared", options, async (t) => {
  const { dialer, compared } = await startPair(t, [RELEASE, RELEASE], 1, 0);
  await until(() => dialer.warnings.length > 0);
  assert.ok(!compared.has(0));
});

test('no history is exchanged with an earlier build', options, async (t) => {
  const earlier = releaseOf('comparedHistories') - 1;
  for (const releases of [
    [RELEASE, earlier],
    [earlier, RELEASE],
  ] as const) {
    const { dialer, compared } = await startPair(t, releases, 0);
    await until(() => dialer.connections.length > 0);
    assert.equal(compared.size, 0);
  }
});
