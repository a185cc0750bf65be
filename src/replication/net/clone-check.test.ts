import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { EMPTY_FRAME } from '../../common/frame.ts';
import { secretKey } from './cluster-secret.ts';
import { encodeProcess, encodeRefusal, encodeWelcome, PROTOCOL_VERSION } from './handshake.ts';
import { netLimits } from './net-limits.ts';
import { FrameSender } from './tcp-frame-sender.ts';
import {
  establishedCount,
  heartbeat,
  identityOf,
  listenRaw,
  ManualClock,
  orderOf,
  type RawPeer,
  startServer,
  until,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 60_000 };
const secret = { current: () => [secretKey('secret')], isRequired: true };

/** Starts server 0. `startOne` starts a process of server 1, which dials it. Each process has its own clock. */
async function setUp(t: TestContext, more: object = {}) {
  const clock = new ManualClock();
  const judge = await startServer(t, { serverId: 0, clock, ...more });
  const startOne = (identity = identityOf(1), own = new ManualClock()) =>
    startServer(t, { serverId: 1, clock: own, identity, ...more }, [[0, judge.address]]);
  return { clock, judge, startOne };
}

for (const [name, incarnation, isClone] of [
  ['a clone', identityOf(1).incarnation, true],
  ['a second server with the same id', 'f'.repeat(16), undefined],
] as const) {
  test(`${name} is refused and reported, and the original keeps its connections`, options, async (t) => {
    const { clock, judge, startOne } = await setUp(t, { secret });
    const original = await startOne();
    judge.transport.setPeers(new Map([[1, [original.address]]]));
    await until(() => judge.transport.connected(1) && original.transport.connected(0));
    const second = await startOne({ ...identityOf(1), incarnation });
    await until(() => second.warnings.length + second.connections.length > 0);
    assert.deepEqual([second.connections, second.identity().isClone], [[], isClone]);
    original.send(0, heartbeat(1, 0, 7));
    await until(() => judge.received.length > 0);
    assert.deepEqual(original.disconnections, []);
    const { pid } = process;
    assert.deepEqual(judge.transport.refusedClones, [
      { id: 1, address: '127.0.0.1', pid, original: { address: `127.0.0.1:${original.address.port}`, pid } },
    ]);
    clock.advance(netLimits.cloneShownMs);
    assert.deepEqual(judge.transport.refusedClones, []);
  });
}

test('a clone that connects first is refused once the original is reached', options, async (t) => {
  const { judge, startOne } = await setUp(t);
  judge.transport.setPeers(new Map([[1, []]]));
  const clock = new ManualClock();
  const clone = await startOne(identityOf(1), clock);
  await until(() => establishedCount(clone) === 3);
  const original = await startServer(t, { serverId: 1, clock });
  original.transport.setPeers(new Map([[0, []]]));
  judge.transport.setPeers(new Map([[1, [original.address]]]));
  await until(() => clone.disconnections.length > 0);
  clock.advance(netLimits.reconnectMsMin);
  await until(() => clone.identity().isClone === true);
});

for (const ending of ['is reset', 'times out']) {
  test(`a restarted server is admitted as soon as its half-open connection ${ending}`, options, async (t) => {
    const { clock, judge, startOne } = await setUp(t);
    const { mock } = t.mock.method(FrameSender.prototype, 'confirm');
    const dead = await listenRaw(t, ({ socket }) => {
      if (establishedCount(judge) === 3) return;
      const frames = [
        encodeProcess({ id: 'd'.repeat(16), pid: 1 }, identityOf(1)),
        encodeWelcome(identityOf(1)),
      ];
      socket.once('data', () => socket.write(Buffer.concat(frames)));
    });
    judge.transport.setPeers(new Map([[1, [dead.address]]]));
    await until(() => establishedCount(judge) === 3);
    const control = dead.connections.find(({ payloads }) => payloads[0]?.includes('control')) as RawPeer;
    const keepalives = (): number => control.payloads.filter(({ length }) => length === 0).length;
    clock.advance(netLimits.tickMs * (ending === 'times out' ? 1 + netLimits.silentTicksMax : 1));
    await until(() => keepalives() === 1);
    const restarted = await startOne();
    await until(() => mock.callCount() === 2);
    if (ending === 'times out') clock.advance(netLimits.tickMs);
    else {
      // This reply left before the power failed.
      control.socket.write(EMPTY_FRAME);
      await until(() => keepalives() === 2);
      control.socket.resetAndDestroy();
    }
    await until(() => restarted.transport.connected(0));
    restarted.send(0, heartbeat(1, 0, 7));
    await until(() => orderOf(judge, 1, 'Heartbeat').includes(7));
    assert.deepEqual([restarted.warnings, judge.transport.refusedClones], [[], []]);
  });
}

test('a known clone is refused while its original is down, and refuses callers', options, async (t) => {
  const { judge, startOne } = await setUp(t);
  const clone = await startOne({ ...identityOf(1), isClone: true });
  judge.transport.setPeers(new Map([[1, [clone.address]]]));
  await until(() => judge.warnings.length === 2 && clone.warnings.length === 2);
  assert.deepEqual([judge.connections, clone.connections], [[], []]);
  assert.equal(judge.transport.refusedClones[0]?.original, null);
});

test('a peer without the secret cannot mark a server as a clone', options, async (t) => {
  const stranger = await listenRaw(t, ({ socket }) =>
    socket.write(encodeRefusal('no', PROTOCOL_VERSION, 'cloned')),
  );
  const server = await startServer(t, { serverId: 1, clock: new ManualClock() }, [
    [0, { ...stranger.address, secret }],
  ]);
  await until(() => server.warnings.length > 0);
  assert.equal(server.identity().isClone, undefined);
});

test('a process at an address that it has only announced makes no other one a clone', options, async (t) => {
  const { judge, startOne } = await setUp(t);
  const silent = await listenRaw(t, () => undefined);
  const copy = await startOne();
  judge.transport.setPeers(new Map([[1, [silent.address, copy.address]]]));
  await until(() => judge.transport.connected(1));
  const original = await startOne();
  await until(() => original.warnings.length > 0);
  assert.deepEqual([original.connections, original.identity().isClone], [[], undefined]);
});
