import assert from 'node:assert/strict';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { Authority } from '#test/support/common/tls/authority.js';
import { openTls } from '../../common/tls/open-tls.ts';
import { decodeAnswer } from './handshake.ts';
import { netLimits } from './net-limits.ts';
import {
  heartbeat,
  identityOf,
  ManualClock,
  RawPeer,
  startServer,
  startServers,
  type TestServer,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 120_000 };
const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
after(() => rmSync(directory, { recursive: true, force: true }));
const authority = await Authority.create(directory);
const files = await authority.issue('server', { hosts: ['127.0.0.1'] });
const tls = await openTls(files);

test('servers connect over TLS, and notice at once when a peer stops', options, async (t) => {
  const clock = new ManualClock();
  const [a, b] = (await startServers(t, clock, 2, tls)) as [TestServer, TestServer];
  a.send(b.member, heartbeat(a.member, b.member));
  await until(() => b.received.length === 1);
  await b.close();
  await until(() => a.disconnections.length === 1);
  clock.advance(50);
  await until(() => a.disconnections.length === 2);
  assert.deepEqual(a.disconnections, [
    [1, false],
    [1, true],
  ]);
});

test('a peer without a server certificate is rejected and cannot affect the cluster', options, async (t) => {
  const clock = new ManualClock();
  const [a] = (await startServers(t, clock, 2, tls)) as [TestServer];
  const other = await Authority.create(join(directory, 'other'));
  const { address } = a;
  const strangers = {
    'does not use TLS': null,
    'presented no certificate': await openTls({ ca: files.ca }),
    'is not from a trusted CA': await openTls({
      ...(await other.issue('server', { hosts: ['127.0.0.1'] })),
      ca: files.ca,
    }),
    'has expired': await openTls(await authority.issue('old', { hosts: ['127.0.0.1'], expired: true })),
  };
  for (const [reason, tls] of Object.entries(strangers)) {
    const stranger = await RawPeer.greet(t, a, identityOf(1), 'control', { ...address, tls });
    await until(() => stranger.closed && a.warnings.some((text) => text.includes(reason)));
    assert.deepEqual(stranger.payloads, [], reason);
    clock.advance(netLimits.tickMs);
  }

  const client = await openTls(await authority.issue('client'));
  const stranger = await RawPeer.greet(t, a, identityOf(1), 'control', { ...address, tls: client });
  const answer = decodeAnswer(stranger.payloads[0] ?? Buffer.alloc(0));
  assert.match(answer.kind === 'refused' ? answer.reason : '', /subjectAltName matches no configured server/);
  assert.equal(a.transport.connected(1), true, 'the real server 1 is still connected');
});

test('stalled TLS handshakes time out and do not lock out a peer', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock, tls });
  const silent: RawPeer[] = [];
  for (let i = 0; i < netLimits.pendingHandshakesMax + 1; i++)
    silent.push(await RawPeer.dial(t, { ...a.address, tls: null }));
  await until(() => silent[0]?.closed === true);
  const b = await startServer(t, { serverId: 1, clock, tls }, [[0, a.address]]);
  a.transport.setPeers(new Map([[1, [b.address]]]));
  await until(() => a.transport.connected(1) && b.transport.connected(0));
  assert.equal(silent.at(-1)?.closed, false);
  clock.advance(10_000);
  await until(() => silent.every(({ closed }) => closed));
});

test('rejected clients that stay connected do not lock out a peer', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock, tls });
  const client = await openTls(await authority.issue('client'));
  const refusals = (): number => a.log.filter(({ text }) => text.startsWith('refused a connection')).length;
  for (let i = 1; i <= netLimits.pendingHandshakesMax; i++) {
    const { socket } = await RawPeer.dial(t, { ...a.address, tls: client });
    socket.once('secureConnect', () => socket.pause());
    await until(() => refusals() === i);
  }
  const b = await startServer(t, { serverId: 1, clock, tls }, [[0, a.address]]);
  a.transport.setPeers(new Map([[1, [b.address]]]));
  await until(() => b.transport.connected(0));
});
