import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { FRAME_HEADER_BYTES, packFrame } from '../../common/frame.ts';
import { unpack } from '../../common/msgpack.ts';
import { needFor, OLDEST_RELEASE } from '../../common/releases.ts';
import { decodeAnswer, encodeHello, encodeRefusal, encodeWelcome, MAGIC } from './handshake.ts';
import {
  append,
  CLUSTER,
  heartbeat,
  identityOf,
  listenRaw,
  ManualClock,
  orderOf,
  processFrameOf,
  RawPeer,
  establishedCount,
  startServer,
  TestServer,
  until,
} from '#test/support/replication/net/transport.js';
import { MessageEncoder } from './peer-codec.ts';
import type { PeerMessage } from './transport.ts';

const options = { timeout: 20_000 };

const frameOf = (message: PeerMessage): Buffer => Buffer.concat(new MessageEncoder().encode(message));

/** Returns the refusal reason that a raw peer received, or else the kind of the response. */
function answerTo(peer: RawPeer): string {
  assert.ok(peer.payloads[0] !== undefined, 'there was an answer');
  const answer = decodeAnswer(peer.payloads[0]);
  return answer.kind === 'refused' ? answer.reason : answer.kind;
}

/** Starts server 0 with one peer, server 1, that never responds. */
async function startAlone(t: TestContext, clock = new ManualClock()): Promise<TestServer> {
  const silentPeer = await listenRaw(t, () => undefined);
  return startServer(t, { serverId: 0, clock }, [[1, silentPeer.address]]);
}

test('the admin hello of version 0.6.0 without a secret is answered in its version', options, async (t) => {
  const server = await startServer(t, { serverId: 0, clock: new ManualClock(), onAdmin: () => undefined });
  const peer = await RawPeer.dial(t, server.address);
  peer.socket.write(packFrame([MAGIC, 2, 'admin']));
  await until(() => peer.payloads.length === 1);
  assert.deepEqual(unpack(peer.payloads[0]!), [MAGIC, 2, 'welcome', CLUSTER, 0, identityOf(0).incarnation]);
});

const TOO_OLD = 'its version of kvraft is too old: upgrade it to 0.6.0 or later';
const outdated = (release: number) => ({ ...identityOf(1), release, needs: needFor(release) });
const helloOf = (release: number): Buffer =>
  encodeHello({ kind: 'control', identity: outdated(release), expectServer: 0 });

for (const [version, hello, answer] of [
  [
    '0.1.0',
    packFrame([MAGIC, 2, 'control', CLUSTER, 1, identityOf(1).incarnation, 0]),
    encodeRefusal('it speaks version 3', 2),
  ],
  ['0.4.0', helloOf(4), encodeWelcome(outdated(4))],
  ['0.5.0', helloOf(5), Buffer.concat([processFrameOf(outdated(5)), encodeWelcome(outdated(5))])],
] as const) {
  test(
    `a server of version ${version} that keeps dialing is refused with one warning`,
    options,
    async (t) => {
      const clock = new ManualClock();
      const server = await startAlone(t, clock);
      for (let attempt = 0; attempt < 3; attempt++) {
        const peer = await RawPeer.dial(t, server.address);
        peer.socket.write(hello);
        await until(() => peer.closed);
        assert.equal(answerTo(peer), TOO_OLD);
        clock.advance(2_000);
      }
      assert.deepEqual(server.warnings, [`refused server 1 from 127.0.0.1: ${TOO_OLD}`]);
    },
  );

  test(`a server of version ${version} that is dialed is refused with one warning`, options, async (t) => {
    const clock = new ManualClock();
    const old = await listenRaw(t, ({ socket }) => socket.once('data', () => socket.write(answer)));
    const server = await startServer(t, { serverId: 0, clock }, [[1, old.address]]);
    for (let attempt = 1; attempt <= 6; attempt++) {
      await until(() => server.log.filter(({ text }) => text.includes(TOO_OLD)).length === 2 * attempt);
      clock.advance(2_000);
    }
    assert.deepEqual(server.warnings, [
      `peer handshake failed: server 1 at 127.0.0.1:${old.address.port}: ${TOO_OLD}`,
    ]);
    assert.deepEqual(server.connections, []);
  });
}

test('a server of the oldest release is admitted', options, async (t) => {
  const peer = await RawPeer.greet(t, await startAlone(t), { ...identityOf(1), release: OLDEST_RELEASE });
  assert.equal(answerTo(peer), 'welcome');
});

test('each side warns about a refusal only once, regardless of retries', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const b = await startServer(t, { serverId: 1, clock });
  b.refuses = ({ clusterId }) => `it belongs to cluster ${clusterId}`;
  b.transport.setPeers(new Map([[0, [a.address]]]));
  a.transport.setPeers(new Map([[1, [b.address]]]));
  const attempts = (): number => b.log.filter(({ text }) => text.startsWith('refused server 0')).length;
  for (let attempt = 1; attempt <= 6; attempt++) {
    await until(() => attempts() >= 2 * attempt && b.log.length > 0);
    await until(
      () => a.log.filter(({ text }) => text.includes('rejected this server')).length >= 2 * attempt,
    );
    clock.advance(2_000);
  }
  const { port } = b.address;
  assert.deepEqual(a.warnings, [
    `peer handshake failed: server 1 at 127.0.0.1:${port}: ` +
      `the peer rejected this server: it belongs to cluster ${CLUSTER}`,
  ]);
  assert.deepEqual(
    b.warnings.filter((text) => text.startsWith('refused')),
    [`refused server 0 from 127.0.0.1: it belongs to cluster ${CLUSTER}`],
  );
  assert.deepEqual([a.connections, a.transport.connected(1)], [[], false]);
  const failing = (): string[] => a.failures.current.map(({ task, peer }) => `${task} ${peer}`);
  assert.deepEqual(failing(), ['peer-handshake 1', 'peer-connection 1']);

  b.refuses = () => null;
  clock.advance(2_000);
  await until(() => a.connections.length === 1);
  clock.advance(1_000);
  assert.deepEqual(failing(), []);
});

test('a refusal with a new reason is logged again', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const b = await startServer(t, { serverId: 1, clock }, [[0, a.address]]);
  b.refuses = () => 'one reason';
  a.transport.setPeers(new Map([[1, [b.address]]]));
  await until(() => a.warnings.length === 1);
  b.refuses = () => 'another reason';
  clock.advance(2_000);
  await until(() => a.warnings.length === 2);
  assert.match(a.warnings[1] ?? '', /another reason$/);
});

test('the dialing side can also reject a peer', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  a.refuses = () => 'not that one';
  const b = await startServer(t, { serverId: 1, clock }, [[0, a.address]]);
  a.transport.setPeers(new Map([[1, [b.address]]]));
  await until(() => a.warnings.some((text) => text.includes('peer handshake failed')));
  assert.equal(a.transport.connected(1), false);
  assert.deepEqual(a.connections, []);
});

test('a server that is dialed under the id of another server refuses the connection', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const c = await startServer(t, { serverId: 2, clock }, [[0, a.address]]);
  a.transport.setPeers(new Map([[1, [c.address]]]));
  const reported =
    /rejected this server: server 0 dialed server 1, but reached server 2: check the addresses/;
  await until(() => a.warnings.some((text) => reported.test(text)));
});

test('the dialer rejects a response from the wrong server', options, async (t) => {
  const clock = new ManualClock();
  const impostor = await listenRaw(t, (incoming) => incoming.socket.write(encodeWelcome(identityOf(2))));
  const a = await startServer(t, { serverId: 0, clock }, [[1, impostor.address]]);
  await until(() => a.warnings.length === 1);
  assert.match(a.warnings[0] ?? '', /dialed server 1, but server 2 responded/);
  assert.deepEqual(a.connections, []);
});

test('a server that is not in the configuration is refused', options, async (t) => {
  const a = await startServer(t, { serverId: 0, clock: new ManualClock() });
  const stranger = await RawPeer.greet(t, a, identityOf(5));
  assert.match(answerTo(stranger), /server 0 does not know server 5/);
  await until(() => stranger.closed);
  assert.equal(a.warnings.length, 1);
});

test('an unsupported protocol version is refused with an explanation', options, async (t) => {
  const clock = new ManualClock();
  const a = await startServer(t, { serverId: 0, clock });
  const peer = await RawPeer.dial(t, a.address);
  peer.socket.write(packFrame([MAGIC, 7, 'control', 'whatever comes then']));
  await until(() => peer.closed);
  assert.match(
    answerTo(peer),
    /uses protocol version 7, but this build uses version 3: run the same version/,
  );

  const newer = await listenRaw(t, (incoming) => incoming.socket.write(packFrame([MAGIC, 7, 'hi'])));
  const b = await startServer(t, { serverId: 1, clock }, [[0, newer.address]]);
  await until(() => b.warnings.length === 1);
  assert.match(b.warnings[0] ?? '', /uses protocol version 7/);
});

test(
  'a message whose sender or recipient does not match its connection closes the connection',
  options,
  async (t) => {
    const [a, b] = [await startAlone(t), identityOf(1)];
    for (const forged of [heartbeat(7, a.member), heartbeat(b.member, 7), append(7, a.member, 1)]) {
      const peer = await RawPeer.greet(t, a, b, 'bulk');
      peer.socket.write(Buffer.concat([frameOf(forged), frameOf(heartbeat(b.member, a.member))]));
      await until(() => peer.closed);
    }
    assert.deepEqual(a.received, []);
    assert.equal(a.transport.counters.protocolErrors, 3);
  },
);

test('a newer connection of the same server and channel replaces the older one', options, async (t) => {
  const a = await startAlone(t);
  const first = await RawPeer.greet(t, a, identityOf(1));
  const bulk = await RawPeer.greet(t, a, identityOf(1), 'bulk');
  const second = await RawPeer.greet(t, a, identityOf(1));
  await until(() => first.closed);
  const { member } = identityOf(1);
  second.socket.write(frameOf(heartbeat(member, a.member, 2)));
  await until(() => a.received.length === 1);
  bulk.socket.write(frameOf(append(member, a.member, 1)));
  await until(() => a.received.length === 2);
  assert.equal(answerTo(second), 'welcome');
  assert.deepEqual(orderOf(a, 1, 'Heartbeat'), [2]);
});

test('a removed server is disconnected', options, async (t) => {
  const a = await startAlone(t);
  const peer = await RawPeer.greet(t, a, identityOf(1));
  assert.equal(answerTo(peer), 'welcome');
  a.transport.setPeers(new Map());
  await until(() => peer.closed);
});

test('no connection is accepted before the transport starts', options, async (t) => {
  const clock = new ManualClock();
  const a = new TestServer({ serverId: 0, clock });
  t.after(() => a.close());
  assert.equal(await a.listen(), null);
  const early = await RawPeer.dial(t, a.address);
  early.socket.write(encodeHello({ kind: 'control', identity: identityOf(1), expectServer: 0 }));
  await until(() => early.closed);
  assert.deepEqual(early.payloads, []);

  a.transport.start(a);
  const silentPeer = await listenRaw(t, () => undefined);
  a.transport.setPeers(new Map([[1, [silentPeer.address]]]));
  assert.equal(answerTo(await RawPeer.greet(t, a, identityOf(1))), 'welcome');
});

test('a server that never answers a hello is redialed', options, async (t) => {
  const clock = new ManualClock();
  const hellos: number[] = [];
  const mute = await listenRaw(t, (incoming) =>
    incoming.socket.once('data', (chunk: Buffer) => hellos.push(chunk.length)),
  );
  const a = await startServer(t, { serverId: 0, clock }, [[1, mute.address]]);
  await until(() => hellos.length === 2);
  assert.ok(hellos.every((bytes) => bytes > FRAME_HEADER_BYTES));
  clock.advance(6_000);
  await until(() => mute.connections.every(({ closed }) => closed));
  await until(() => a.log.some(({ level, text }) => level === 'info' && text.includes('timed out')));
  clock.advance(2_000);
  await until(() => hellos.length === 4);
  assert.equal(establishedCount(a), 0);
});
