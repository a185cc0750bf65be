/** Replacing the connections of a server that has withdrawn a key. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { netLimits } from './net-limits.ts';
import {
  establishedCount,
  heartbeat,
  ManualClock,
  startServer,
  until,
  type TestServer,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };

/** Two connected servers. Each has its own clock. */
async function startPair(t: TestContext) {
  const clock = new ManualClock();
  const own = await startServer(t, { serverId: 0, clock });
  const other = await startServer(t, { serverId: 1, clock: new ManualClock() });
  for (const { transport } of [own, other])
    transport.setPeers(new Map([own, other].map(({ serverId, address }) => [serverId, [address]])));
  await until(() => [own, other].every((server) => establishedCount(server) === 3));
  return { own, other, clock };
}

const hasLostConnection = ({ log }: TestServer): boolean =>
  log.some(({ level, text }) => level === 'info' && text.startsWith('lost the connection'));

test('messages flow in both directions until the new connections are ready', options, async (t) => {
  const { own, other } = await startPair(t);
  const exchange = async (): Promise<void> => {
    const count = own.received.length + 1;
    assert.ok(own.transport.send(other.member, heartbeat(own.member, other.member, count)));
    assert.ok(other.transport.send(own.member, heartbeat(other.member, own.member, count)));
    await until(() => own.received.length === count && other.received.length === count);
  };
  own.transport.renew();
  await exchange();
  await until(() => own.connections.length === 2 && other.connections.length === 2);
  await exchange();
  assert.deepEqual([own, other].map(hasLostConnection), [false, false]);
});

test('a renewal during a renewal replaces that connection too', options, async (t) => {
  const { own } = await startPair(t);
  own.transport.renew();
  own.transport.renew();
  await until(() => own.connections.length === 3);
  assert.equal(hasLostConnection(own), false);
});

test('a peer that is no longer accepted loses its connections in both directions', options, async (t) => {
  const { own, other } = await startPair(t);
  own.refuses = () => 'its key was withdrawn';
  own.transport.renew();
  await until(() => !own.transport.connected(1) && !other.transport.connected(0));
});

test('the connections of a peer that ignores the request are closed after a while', options, async (t) => {
  const { own, other, clock } = await startPair(t);
  const { OutgoingLink } = await import('./tcp-outgoing-link.ts');
  const renew = t.mock.method(OutgoingLink.prototype, 'renew', () => undefined);
  own.transport.renew();
  await until(() => renew.mock.callCount() === 4);
  assert.equal(other.transport.connected(0), true);
  clock.advance((netLimits.renewalTicksMax + 1) * netLimits.tickMs);
  await until(() => hasLostConnection(other));
});
