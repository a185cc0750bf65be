import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { Worker } from 'node:worker_threads';
import { packFrame } from '../../base/frame.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Authority } from '#test/support/base/tls/authority.js';
import { openTls } from '../../base/tls/open-tls.ts';
import { secretKey } from './cluster-secret.ts';
import { netLimits } from './net-limits.ts';
import { MessageEncoder } from './peer-codec.ts';
import {
  establishedCount,
  heartbeat,
  identityOf,
  ManualClock,
  orderOf,
  RawPeer,
  startServer,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 60_000 };
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
const files = await (await Authority.create(directory)).issue('server', { hosts: ['127.0.0.1'] });
const tls = await openTls(files);
const payload = Buffer.concat(new MessageEncoder().encode(heartbeat(0, 1, 7))).subarray(8);

/** Starts server 1, which accepts server 0. */
async function startPeer(
  t: TestContext,
  options: Omit<Parameters<typeof startServer>[1], 'serverId'>,
  release = 3,
) {
  const peer = await startServer(t, { ...options, serverId: 1, identity: { ...identityOf(1), release } });
  peer.transport.setPeers(new Map([[0, [{ ...peer.address, tls: null }]]]));
  return peer;
}

/** Server 0 in a thread. It uses its connection, sends a heartbeat and blocks until the test lets it continue. */
const BLOCKED_SERVER = `
  const { workerData: { base, files, address, secretText, flag } } = require('node:worker_threads');
  (async () => {
    const load = (path) => import(new URL(path, base));
    const { startServer, establishedCount, heartbeat, until } = await load('../../test/support/replication/net/transport.js');
    const { nodeClock: clock } = await load('../../base/node-clock.js');
    const { secretKey } = await load('./cluster-secret.js');
    const tls = await (await load('../../base/tls/open-tls.js')).openTls(files);
    const secret = { current: () => [secretKey(secretText)], isRequired: true };
    const server = await startServer({ after() {} }, { serverId: 0, clock }, [[1, { ...address, tls, secret }]]);
    await until(() => establishedCount(server) >= 3);
    for (const round of [1, 2]) {
      await new Promise(setImmediate).then(() => new Promise(setImmediate));
      server.send(1, heartbeat(0, 1));
      // Server 2 does not exist, so this only flushes the queue.
      server.transport.sendWhileBlocked(2, heartbeat(0, 2), {});
      server.transport.sendWhileBlocked(1, heartbeat(0, 1, round), { intervalMs: 1, forMs: 600000 });
      Atomics.wait(flag, 0, round - 1);
    }
    await new Promise(setImmediate).then(() => new Promise(setImmediate));
    server.send(1, heartbeat(0, 1, 3));
  })();`;

test(
  'heartbeats keep arriving over TLS while the sender is blocked, and stop afterwards',
  options,
  async (t) => {
    const secretText = 's'.repeat(32);
    const secret = { current: () => [secretKey(secretText)], isRequired: true };
    const clock = new ManualClock();
    const peer = await startPeer(t, { clock, tls, secret });
    const flag = new Int32Array(new SharedArrayBuffer(4));
    const { host, port } = peer.address;
    const workerData = { base: import.meta.url, files, address: { host, port }, secretText, flag };
    const worker = new Worker(BLOCKED_SERVER, { eval: true, execArgv: [], workerData });
    t.after(() => worker.terminate());
    const count = (round: number): number =>
      orderOf(peer, 0, 'Heartbeat').filter((each) => each === round).length;
    for (const round of [1, 2]) {
      await until(() => count(round) > 0);
      clock.advance(10);
      assert.equal(count(round), 11);
      Atomics.store(flag, 0, round);
      Atomics.notify(flag, 0);
    }
    // The end of the request travels on another connection than the last heartbeat.
    await until(() => count(3) > 0);
    await until(() => {
      const before = peer.received.length;
      clock.advance(1);
      return peer.received.length === before;
    });
    assert.ok(count(2) < 1_000, 'the repetition ended long before its time limit');
  },
);

test('a repetition ends at its time limit, or when the connection closes', options, async (t) => {
  const clock = new ManualClock();
  const peer = await startPeer(t, { clock });
  const caller = await RawPeer.greet(t, peer, identityOf(0), 'standby');
  caller.socket.write(packFrame([50, 200, payload]));
  await until(() => peer.received.length === 1);
  clock.advance(900);
  assert.equal(peer.received.length, 5);

  caller.socket.end(packFrame([50, 200, payload]));
  await until(() => peer.log.some(({ text }) => text.startsWith('closed the connection of server 0')));
  clock.advance(900);
  assert.equal(peer.received.length, 6);
});

test('an invalid repeat request closes the connection', options, async (t) => {
  const peer = await startPeer(t, { clock: new ManualClock() });
  const foreign = Buffer.concat(new MessageEncoder().encode(heartbeat(2, 1))).subarray(8);
  const requests = [
    ...[null, [], [50, 200], [50, 200, 'text'], [50, 200, payload, 1]],
    ...[0, -1, 0.5].map((intervalMs) => [intervalMs, 200, payload]),
    [50, netLimits.repeatMsMax + 1, payload],
    ...[Buffer.alloc(0), payload.subarray(1), foreign].map((message) => [50, 200, message]),
  ];
  for (const request of requests) {
    const caller = await RawPeer.greet(t, peer, identityOf(0), 'standby');
    caller.socket.write(packFrame(request));
    await until(() => caller.closed);
  }
  assert.deepEqual(peer.received, []);
});

test('there is no standby connection without TLS, or to a server of release 2', options, async (t) => {
  for (const [keys, release] of [
    [{}, 3],
    [{ tls }, 2],
  ] as const) {
    const peer = await startPeer(t, { clock: nodeClock, ...keys }, release);
    const clock = new ManualClock();
    const connect = t.mock.method(tls, 'connect');
    const server = await startServer(t, { serverId: 0, clock }, [[1, peer.address]]);
    await until(() => establishedCount(server) >= 2);
    server.transport.sendWhileBlocked(1, heartbeat(0, 1), { intervalMs: 1, forMs: 1_000 });
    await until(() => peer.received.length === 1);
    assert.equal(establishedCount(server), 2);
    assert.equal(connect.mock.callCount(), 'tls' in keys ? 2 : 0);
    connect.mock.restore();
  }
});
