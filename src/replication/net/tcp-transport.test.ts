import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import * as fc from 'fast-check';
import { memberId, serverOf, type AppendEntries, type Entry } from '../raft/types.ts';
import { netLimits } from './net-limits.ts';
import { channelOf, type PeerMessage } from './transport.ts';
import { anyMessage } from '#test/support/replication/net/peer-messages.js';
import {
  append,
  heartbeat,
  holdLookups,
  identityOf,
  listenProxy,
  listenRaw,
  ManualClock,
  orderOf,
  establishedCount,
  startServer,
  startServers,
  TestServer,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };
const MIB = 1024 * 1024;

/** Starts two servers and waits until they are connected. */
async function startPair(t: TestContext, clock = new ManualClock()): Promise<[TestServer, TestServer]> {
  const [a, b] = await startServers(t, clock, 2);
  assert.ok(a !== undefined && b !== undefined);
  return [a, b];
}

test('every kind of message arrives unaltered, in order on each channel', options, async (t) => {
  const [a, b] = await startPair(t);
  const messages = (await fc.sample(anyMessage, { seed: 5, numRuns: 300 })).map((message): PeerMessage => {
    return 'from' in message ? { ...message, from: a.member, to: b.member } : message;
  });
  a.send(b.member, ...messages);
  await until(() => b.received.length === messages.length);
  for (const channel of ['control', 'bulk'] as const) {
    assert.deepEqual(
      b.received.map(({ message }) => message).filter((message) => channelOf(message) === channel),
      messages.filter((message) => channelOf(message) === channel),
    );
  }
  assert.ok(b.received.every(({ from }) => from === a.member));
  assert.equal(a.transport.counters.messagesSent, messages.length);
  assert.equal(b.transport.counters.messagesReceived, messages.length);
});

test('all servers reach one another', options, async (t) => {
  const servers = await startServers(t, new ManualClock(), 3);
  for (const from of servers) {
    for (const to of servers) {
      if (from === to) continue;
      assert.equal(from.transport.connected(to.serverId), true);
      from.send(to.member, heartbeat(from.member, to.member));
    }
  }
  await until(() => servers.every((server) => server.received.length === 2));
  for (const server of servers) {
    const others = servers.filter((other) => other !== server).map((other) => other.member);
    assert.deepEqual(new Set(server.connections), new Set(others));
    assert.deepEqual(new Set(server.received.map(({ from }) => from)), new Set(others));
  }
});

test('a heartbeat is not queued behind log entries', options, async (t) => {
  const [a, b] = await startPair(t);
  for (let index = 1; index <= 3; index++)
    a.send(b.member, append(a.member, b.member, index, Buffer.alloc(16 * MIB)));
  a.send(b.member, heartbeat(a.member, b.member));
  await until(() => b.received.length === 4);
  assert.notEqual(b.received[3]?.message.type, 'Heartbeat');
  assert.deepEqual(orderOf(b, 0, 'AppendEntries'), [1, 2, 3]);
});

test(
  'a stopped peer is reported as lost, then as refusing connections, and gets messages again after a restart',
  options,
  async (t) => {
    const clock = new ManualClock();
    const [a, b] = await startPair(t, clock);
    const { port } = b.address;
    await b.close();
    await until(() => a.disconnections.length === 1);
    assert.deepEqual(a.disconnections, [[1, false]]);
    assert.equal(a.transport.connected(1), false);
    assert.equal(a.transport.send(b.member, heartbeat(a.member, b.member)), false);
    assert.equal(a.transport.counters.messagesDroppedUnconnected, 1);

    clock.advance(50);
    await until(() => a.disconnections.length === 2);
    assert.deepEqual(a.disconnections[1], [1, true]);
    const refusals = (): number => a.log.filter(({ text }) => text.includes('ECONNREFUSED')).length;
    for (let attempt = 1; attempt <= 5; attempt++) {
      const before = refusals();
      clock.advance(2_000);
      await until(() => refusals() >= before + 2);
    }
    assert.equal(a.disconnections.length, 2, 'reported once');
    const reported = a.log.filter(({ level, text }) => level === 'info' && text.includes('ECONNREFUSED'));
    assert.equal(reported.length, 1, 'logged once');

    const again = await startServer(t, { serverId: 1, clock, port }, [[0, a.address]]);
    clock.advance(2_000);
    await until(() => a.connections.length === 2);
    a.send(again.member, heartbeat(a.member, again.member, 7));
    await until(() => again.received.length === 1);
    assert.deepEqual(orderOf(again, 0, 'Heartbeat'), [7]);
  },
);

test('entries are not retained after their messages are sent', options, async (t) => {
  const [a, b] = await startPair(t);
  const sendWatched = (): WeakRef<Entry> => {
    const message = append(a.member, b.member, 1) as AppendEntries;
    a.send(b.member, message);
    return new WeakRef(message.entries[0]!);
  };
  const entry = sendWatched();
  await until(() => b.received.length === 1);
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  await until(() => {
    collect();
    return entry.deref() === undefined;
  });
});

test('a peer that connects is dialed back at once', options, async (t) => {
  const clock = new ManualClock();
  const [a, b] = await startPair(t, clock);
  const { port } = b.address;
  await b.close();
  await until(() => a.disconnections.length === 1);
  clock.advance(50);
  await until(() => a.disconnections.length === 2);
  // The clock no longer advances, so only the connection from server 1 can make server 0 redial.
  await startServer(t, { serverId: 1, clock, port }, [[0, a.address]]);
  await until(() => a.connections.length === 2 && a.transport.connected(1));
});

test(
  'messages for a former member are dropped, and its successor uses the new member id',
  options,
  async (t) => {
    const clock = new ManualClock();
    const [a, b] = await startPair(t, clock);
    const { port } = b.address;
    await b.close();
    const rebuilt = await startServer(t, { serverId: 1, clock, port, identity: identityOf(1, 1) }, [
      [0, a.address],
    ]);
    await until(() => a.connections.length === 2 && establishedCount(rebuilt) === 3);
    assert.equal(a.connections[1], memberId(1, 1));
    assert.equal(serverOf(rebuilt.member), 1);

    a.send(b.member, heartbeat(a.member, b.member, 1));
    a.send(rebuilt.member, heartbeat(a.member, rebuilt.member, 2));
    rebuilt.send(a.member, heartbeat(rebuilt.member, a.member, 3));
    await until(() => rebuilt.received.length > 0 && a.received.length > 0);
    assert.deepEqual(orderOf(rebuilt, 0, 'Heartbeat'), [2]);
    assert.deepEqual(a.received, [{ from: rebuilt.member, message: heartbeat(rebuilt.member, a.member, 3) }]);
    assert.equal(a.transport.counters.messagesDroppedUnconnected, 1);
  },
);

test('peers may be removed, added and given another address while running', options, async (t) => {
  const clock = new ManualClock();
  const [a, b] = await startPair(t, clock);
  const c = await startServer(t, { serverId: 2, clock }, [[0, a.address]]);

  a.transport.setPeers(new Map([[2, [c.address]]]));
  assert.equal(a.transport.connected(1), false);
  await until(() => a.connections.length === 2);
  assert.deepEqual(a.connections, [b.member, c.member]);
  await until(() => b.disconnections.length === 1);
  assert.deepEqual(a.disconnections, [], 'a peer removed by configuration is not reported as disconnected');
  a.send(b.member, heartbeat(a.member, b.member));
  assert.equal(a.transport.counters.messagesDroppedUnconnected, 1);

  const moved = await startServer(t, { serverId: 2, clock }, [[0, a.address]]);
  await c.close();
  a.transport.setPeers(new Map([[2, [moved.address]]]));
  await until(() => a.connections.length === 3);
  a.send(moved.member, heartbeat(a.member, moved.member, 9));
  await until(() => orderOf(moved, 0, 'Heartbeat').includes(9));
});

test(
  'while a server is being moved, each of its two incarnations receives its own messages',
  options,
  async (t) => {
    const clock = new ManualClock();
    const a = await startServer(t, { serverId: 0, clock });
    const old = await startServer(t, { serverId: 1, clock }, [[0, a.address]]);
    const next = await startServer(t, { serverId: 1, clock, identity: identityOf(1, 1) }, [[0, a.address]]);
    a.transport.setPeers(new Map([[1, [old.address, next.address]]]));
    await until(
      () => a.connections.length === 2 && establishedCount(old) === 3 && establishedCount(next) === 3,
    );
    for (const [at, { member }] of [old, next].entries()) a.send(member, heartbeat(a.member, member, at + 1));
    for (const incarnation of [old, next])
      incarnation.send(a.member, heartbeat(incarnation.member, a.member));
    await until(() => a.received.length === 2);
    await until(() => old.received.length === 1 && next.received.length === 1);
    assert.deepEqual([orderOf(old, 0, 'Heartbeat'), orderOf(next, 0, 'Heartbeat')], [[1], [2]]);
    await old.close();
    await until(() => a.disconnections.length === 1);
    assert.equal(a.transport.connected(1), true);
  },
);

test('two addresses of the same process settle on one connection', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const b = await startServer(t, { serverId: 1, clock }, [[0, a.address]]);
  // A real lookup runs on another thread, and could finish at any time.
  const lookups = holdLookups(t);
  const advance = async (ms: number): Promise<void> => {
    clock.advance(ms);
    for (let turn = 0; turn < 50; turn++) {
      for (const answer of lookups.splice(0)) answer(b.address.host);
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  a.transport.setPeers(new Map([[1, [b.address, { ...b.address, host: 'alias.test' }]]]));
  await until(() => establishedCount(a) >= 3 && a.transport.connected(1));
  for (let second = 0; second < 5; second++) await advance(1_000);
  const made = establishedCount(a);
  await advance(10_000);
  assert.equal(establishedCount(a), made);
  a.send(b.member, heartbeat(a.member, b.member, 7));
  await until(() => orderOf(b, 0, 'Heartbeat').includes(7));
});

test('a port in use is reported before the transport starts', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const b = new TestServer({ serverId: 1, clock, port: a.address.port });
  const error = await b.listen();
  assert.equal(error?.code, 'INVALID_CONFIG');
  assert.ok(error.retryable);
  assert.match(
    error.message,
    /cannot listen for other servers at 127\.0\.0\.1:\d+: .*EADDRINUSE.*: check the port for other servers/,
  );
  await b.close();
});

test('a closed transport neither sends nor receives messages', options, async (t) => {
  const clock = new ManualClock();
  const [a, b] = await startPair(t, clock);
  const { address } = a;
  b.send(a.member, heartbeat(b.member, a.member));
  await a.close();
  await until(() => b.disconnections.length === 1);
  clock.advance(10_000);
  a.send(b.member, heartbeat(a.member, b.member));
  assert.deepEqual([a.received, a.disconnections], [[], []]);
  assert.equal(a.transport.connected(1), false);
  const probe = await listenRaw(t, () => undefined);
  assert.notEqual(probe.address.port, address.port);
});

test(
  'a bulk connection whose keepalive is late stays open only while its data is acknowledged',
  options,
  async (t) => {
    const clock = new ManualClock();
    const [a, b] = [
      await startServer(t, { serverId: 0, clock }),
      await startServer(t, { serverId: 1, clock: new ManualClock() }),
    ];
    let isStalled = false;
    const proxy = await listenProxy(t, b.address, (chunk) => (isStalled ? Buffer.alloc(0) : chunk));
    b.transport.setPeers(new Map([[0, [a.address]]]));
    a.transport.setPeers(new Map([[1, [proxy]]]));
    const ack = { type: 'SnapshotAck', transfer: 1, next: 1, failed: false } as const;
    const canSend = (): boolean => a.transport.send(b.member, append(a.member, b.member, 1));
    await until(() => canSend() && b.transport.connected(0));
    isStalled = true;
    const passTimeout = async (message: PeerMessage): Promise<void> => {
      for (let tick = 0; tick < 2 * netLimits.silentTicksMax; tick++) {
        const count = a.received.length;
        b.send(a.member, message);
        await until(() => a.received.length > count);
        clock.advance(netLimits.tickMs);
      }
    };
    await passTimeout(ack);
    assert.ok(canSend());
    await passTimeout(heartbeat(b.member, a.member));
    assert.ok(!canSend());
  },
);
