import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { NO_MEMBER } from '../raft/types.ts';
import { encodeWelcome } from './handshake.ts';
import { netLimits } from './net-limits.ts';
import { OutgoingLink } from './tcp-outgoing-link.ts';
import { dial, type Address } from './tcp-sockets.ts';
import {
  contextOf,
  holdLookups,
  identityOf,
  listenRaw,
  ManualClock,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };

/** Creates a link to server 1 that dials with the given function, which may be a fake. */
function makeLink(t: TestContext, address: Address, call: (address: Address) => Socket) {
  const clock = new ManualClock();
  const sockets: Socket[] = [];
  const closed = new Set<Socket>();
  const reported: string[] = [];
  const context = contextOf(clock, (to) => {
    const socket = call(to);
    socket.once('close', () => closed.add(socket));
    sockets.push(socket);
    return socket;
  });
  const link = new OutgoingLink(
    context,
    { serverId: 1, channel: 'control', address },
    {
      onEstablished: () => reported.push('established'),
      onLost: () => reported.push('lost'),
      hasOther: () => false,
      onRefusedByMachine: () => reported.push('refused'),
    },
  );
  t.after(() => link.close());
  return { clock, link, sockets, closed, reported };
}

const nowhere: Address = { host: '127.0.0.1', port: 1 };
/** A connection attempt that gets no response. */
const silence = (): Socket => new Socket();

test('an unanswered connection attempt times out and is retried', options, async (t) => {
  const { clock, link, sockets, closed } = makeLink(t, nowhere, silence);
  for (let i = 0; i < netLimits.connectTicksMax; i++) link.tick();
  assert.equal(sockets[0]?.destroyed, false);
  link.tick();
  await until(() => closed.size === 1);
  assert.equal(sockets.length, 1);
  clock.advance(netLimits.reconnectMsMin);
  assert.equal(sockets.length, 2);
});

test(
  'if DNS is slower than the connect timeout, the next attempt reuses the lookup and succeeds',
  options,
  async (t) => {
    const server = await listenRaw(t, (incoming) => incoming.socket.write(encodeWelcome(identityOf(1))));
    const lookups = holdLookups(t);
    const { clock, link, sockets, closed, reported } = makeLink(
      t,
      { ...server.address, host: 'peer.test' },
      dial,
    );
    for (let i = 0; i <= netLimits.connectTicksMax; i++) link.tick();
    await until(() => closed.size === 1);
    clock.advance(netLimits.reconnectMsMin);
    assert.deepEqual([sockets.length, lookups.length], [2, 1]);
    lookups[0]?.(server.address.host);
    await until(() => reported.length === 1);
    assert.deepEqual(reported, ['established']);
  },
);

test(
  'once the peer is known to be up, an old connection attempt is replaced but a fresh one is kept',
  options,
  async (t) => {
    const { clock, link, sockets, closed } = makeLink(t, nowhere, silence);
    link.hurry();
    assert.equal(sockets.length, 1);
    link.tick();
    link.hurry();
    assert.equal(sockets.length, 2);
    await until(() => closed.size === 1);
    clock.advance(10_000);
    assert.equal(sockets.length, 2, 'closing the replaced socket triggers no retry');
  },
);

test(
  'a long-lived connection is redialed at once, and a short-lived one after a delay',
  options,
  async (t) => {
    const server = await listenRaw(t, (incoming) => incoming.socket.write(encodeWelcome(identityOf(1))));
    const { clock, link, sockets, reported } = makeLink(t, server.address, dial);
    await until(() => reported.length === 1);
    clock.advance(netLimits.stableMsMin);
    server.connections[0]?.socket.destroy();
    await until(() => reported.length === 2);
    assert.equal(link.member, NO_MEMBER);
    clock.advance(0);
    assert.equal(sockets.length, 2);

    await until(() => reported.length === 3);
    server.connections[1]?.socket.destroy();
    await until(() => reported.length === 4);
    clock.advance(0);
    assert.equal(sockets.length, 2);
    clock.advance(netLimits.reconnectMsMin);
    assert.equal(sockets.length, 3);
    assert.deepEqual(reported, ['established', 'lost', 'established', 'lost']);
  },
);

test('a closed link emits no events and does not redial', options, async (t) => {
  const server = await listenRaw(t, (incoming) => incoming.socket.write(encodeWelcome(identityOf(1))));
  const { clock, link, sockets, closed, reported } = makeLink(t, server.address, dial);
  await until(() => reported.length === 1);
  link.close();
  await until(() => closed.size === 1);
  clock.advance(10_000);
  link.hurry();
  assert.deepEqual([reported, sockets.length], [['established'], 1]);
});
