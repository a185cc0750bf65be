import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test, type TestContext } from 'node:test';
import { Worker } from 'node:worker_threads';
import { packFrame } from '../../common/frame.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../common/tls/open-tls.ts';
import { secretKey } from './cluster-secret.ts';
import { netLimits } from './net-limits.ts';
import { MessageEncoder } from './peer-codec.ts';
import {
  establishedCount,
  heartbeat,
  identityOf,
  listenProxy,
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
async function startPeer(t: TestContext, options: Omit<Parameters<typeof startServer>[1], 'serverId'>) {
  const peer = await startServer(t, { ...options, serverId: 1 });
  peer.transport.setPeers(new Map([[0, [{ ...peer.address, tls: null }]]]));
  return peer;
}

/** Server 0 in a thread. It sends heartbeats 1 to 3 without letting its event loop run, each when the test lets it. */
const BLOCKED_SERVER = `
  const { workerData: { base, files, address, secretText, flag } } = require('node:worker_threads');
  (async () => {
    const load = (path) => import(new URL(path, base));
    const { startServer, establishedCount, heartbeat, until } = await load('../../test/support/replication/net/transport.js');
    const { nodeClock } = await load('../../base/node-clock.js');
    const { secretKey } = await load('./cluster-secret.js');
    const tls = files && await (await load('../../common/tls/open-tls.js')).openTls(files);
    const secret = { current: () => [secretKey(secretText)], isRequired: true };
    let aheadMs = 0;
    const clock = { ...nodeClock, monotonicMs: () => nodeClock.monotonicMs() + aheadMs };
    const server = await startServer({ after() {} }, { serverId: 0, clock }, [[1, { ...address, tls, secret }]]);
    await until(() => establishedCount(server) >= 3);
    for (const round of [1, 2, 3]) {
      const messages = [{ type: 'Stalled', elapsedMs: round }, heartbeat(0, 1, round)];
      server.transport.sendWhileBlocked(1, messages, { intervalMs: 1, forMs: 600000 });
      Atomics.wait(flag, 0, round - 1);
      aheadMs += 100;
    }
    await new Promise(setImmediate).then(() => new Promise(setImmediate));
    server.send(1, heartbeat(0, 1, 4));
  })();`;

for (const hasTls of [true, false]) {
  const name = `a blocked server renews its heartbeat ${hasTls ? 'with' : 'without'} TLS, and ends the repetition afterwards`;
  test(name, options, async (t) => {
    const secretText = 's'.repeat(32);
    const secret = { current: () => [secretKey(secretText)], isRequired: true };
    const clock = new ManualClock();
    const peer = await startPeer(t, { clock, secret, ...(hasTls && { tls }) });
    const flag = new Int32Array(new SharedArrayBuffer(4));
    const { host, port } = peer.address;
    const workerData = {
      base: import.meta.url,
      files: hasTls ? files : null,
      address: { host, port },
      secretText,
      flag,
    };
    const worker = new Worker(BLOCKED_SERVER, { eval: true, execArgv: [], workerData });
    t.after(() => worker.terminate());
    const count = (round: number): number =>
      orderOf(peer, 0, 'Heartbeat').filter((each) => each === round).length;
    for (const round of [1, 2, 3]) {
      await until(() => count(round) > 0);
      clock.advance(10);
      assert.equal(count(round), 11);
      assert.equal(peer.received.length, 12 * round, 'only the last message is repeated');
      Atomics.store(flag, 0, round);
      Atomics.notify(flag, 0);
    }
    // The end of the request travels on another connection than the last heartbeat.
    await until(() => count(4) > 0);
    await until(() => {
      const before = peer.received.length;
      clock.advance(1);
      return peer.received.length === before;
    });
    assert.ok(count(3) < 1_000, 'the repetition ended long before its time limit');
  });
}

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

test('without a standby connection, a blocked server uses its other connections', options, async (t) => {
  const peer = await startPeer(t, { clock: nodeClock });
  const proxy = await listenProxy(t, peer.address, (chunk) =>
    chunk.includes('standby') ? Buffer.alloc(0) : chunk,
  );
  const server = await startServer(t, { serverId: 0, clock: new ManualClock() }, [[1, proxy]]);
  await until(() => establishedCount(server) >= 2);
  server.transport.sendWhileBlocked(1, [heartbeat(0, 1)], { intervalMs: 1, forMs: 1_000 });
  await until(() => peer.received.length === 1);
  assert.equal(establishedCount(server), 2);
});
