import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { EMPTY_FRAME, FRAME_HEADER_BYTES, packFrame, type FrameSeal } from '../../common/frame.ts';
import { pack } from '../../common/msgpack.ts';
import { askAdmin } from './admin-client.ts';
import {
  NO_OFFER,
  offerOf,
  sealsOf,
  secretKey,
  type ClusterSecret,
  type SecretKey,
  type Seals,
} from './cluster-secret.ts';
import { decodeAnswer, encodeChallenge, encodeHello, encodeRefusal } from './handshake.ts';
import { netLimits } from './net-limits.ts';
import { MessageEncoder } from './peer-codec.ts';
import type { OnAdmin } from './tcp-incoming.ts';
import {
  append,
  heartbeat,
  identityOf,
  listenProxy,
  listenRaw,
  ManualClock,
  orderOf,
  processFrameOf,
  RawPeer,
  establishedCount,
  startServer,
  until,
  type TestServer,
  type TestServerOptions,
} from '#test/support/replication/net/transport.js';

const options = { timeout: 20_000 };
const OLD = secretKey('the old secret of this cluster, long enough');
const NEW = secretKey('the new secret of this cluster, long enough');
const required = (...keys: readonly SecretKey[]): ClusterSecret => ({
  current: () => keys,
  isRequired: true,
});
const accepted = (...keys: readonly SecretKey[]): ClusterSecret => ({
  ...required(...keys),
  isRequired: false,
});

const payloadOf = (frame: Buffer): Buffer => frame.subarray(FRAME_HEADER_BYTES);
const greeting = { kind: 'control', identity: identityOf(1), expectServer: 0 } as const;

/** Starts two servers that are configured as each other's peers, each with an optional secret. */
async function startPair(
  t: TestContext,
  secrets: readonly (ClusterSecret | null)[],
  clock = new ManualClock(),
): Promise<[TestServer, TestServer]> {
  const start = (serverId: number): Promise<TestServer> => {
    const secret = secrets[serverId] ?? null;
    return startServer(t, { serverId, clock, ...(secret !== null && { secret }) });
  };
  const [a, b] = [await start(0), await start(1)];
  a.transport.setPeers(new Map([[1, [{ ...b.address, secret: secrets[0] ?? null }]]]));
  b.transport.setPeers(new Map([[0, [{ ...a.address, secret: secrets[1] ?? null }]]]));
  return [a, b];
}

/** Starts a server whose only peer, server 1, never responds. Records the admin requests that it receives. */
async function startLone(
  t: TestContext,
  more: Partial<TestServerOptions> = {},
): Promise<{ server: TestServer; asked: unknown[]; clock: ManualClock }> {
  const clock = new ManualClock();
  const asked: unknown[] = [];
  const onAdmin: OnAdmin = (request, respond) => {
    asked.push(request);
    respond(request);
  };
  const server = await startServer(t, { serverId: 0, clock, onAdmin, secret: required(OLD), ...more });
  const silentPeer = await listenRaw(t, () => undefined);
  server.transport.setPeers(new Map([[1, [silentPeer.address]]]));
  return { server, asked, clock };
}

const reasonFor = ({ payloads }: RawPeer): string => {
  const answer = decodeAnswer(payloads[0] ?? Buffer.alloc(0));
  return answer.kind === 'refused' ? answer.reason : answer.kind;
};

for (const [what, secrets] of Object.entries({
  'the same secret': [required(OLD), required(OLD)],
  'a secret that one of them is rotating': [required(OLD), required(NEW, OLD)],
  'a secret that both are rotating, at different steps': [required(NEW, OLD), required(OLD, NEW)],
  'an optional secret on one side and none on the other': [accepted(OLD), null],
  'a secret that only one of them requires': [required(OLD), accepted(OLD)],
  'two different optional secrets': [accepted(OLD), accepted(NEW)],
})) {
  test(`servers can communicate with ${what}`, options, async (t) => {
    const [a, b] = await startPair(t, secrets);
    await until(() => establishedCount(a) === 3 && establishedCount(b) === 3);
    for (const round of [1, 2, 3]) {
      a.send(
        b.member,
        heartbeat(a.member, b.member, round),
        append(a.member, b.member, round, Buffer.alloc(300_000)),
      );
      b.send(a.member, heartbeat(b.member, a.member, round));
    }
    await until(() => b.received.length === 6 && a.received.length === 3);
    assert.deepEqual(orderOf(b, 0, 'AppendEntries'), [1, 2, 3]);
    assert.deepEqual(orderOf(a, 1, 'Heartbeat'), [1, 2, 3]);
  });
}

test('heartbeats work on authenticated connections', options, async (t) => {
  const clock = new ManualClock();
  const [a, b] = await startPair(t, [required(OLD), required(OLD)], clock);
  await until(() => establishedCount(a) === 3 && establishedCount(b) === 3);
  const { counters } = b.transport;
  const enough = counters.bytesReceived + 10 * EMPTY_FRAME.length;
  // The next heartbeat is sent only after the previous reply, which takes a few event-loop iterations.
  for (let turns = 0; counters.bytesReceived < enough; turns++) {
    if (turns % 20 === 0) clock.advance(netLimits.tickMs);
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.deepEqual([a.disconnections, b.disconnections], [[], []]);
});

for (const [what, secrets, reasons] of [
  [
    'a different secret',
    [required(OLD), required(NEW)],
    [/the cluster secrets differ/, /the cluster secrets differ/],
  ],
  [
    'no secret',
    [required(OLD), null],
    [/does not have the required cluster secret/, /rejected this server: the cluster secret is required/],
  ],
] as const)
  test(`a peer with ${what} is rejected, and both sides log the reason`, options, async (t) => {
    const [a, b] = await startPair(t, secrets);
    const says = (server: TestServer, reason: RegExp): boolean =>
      server.warnings.some((text) => reason.test(text));
    await until(() => says(a, reasons[0]) && says(b, reasons[1]));
    assert.deepEqual([a.connections, b.connections, a.received], [[], [], []]);
  });

test(
  'a peer without the secret cannot vote, append, join, transfer a snapshot or send admin requests',
  options,
  async (t) => {
    const { server, asked } = await startLone(t);
    const messages = [
      {
        type: 'RequestVote',
        from: 65_537,
        to: 0,
        term: 9,
        preVote: false,
        transfer: true,
        lastLogIndex: 99,
        lastLogTerm: 9,
      },
      append(1, 0, 1),
      { type: 'Join' },
      { type: 'Forward', proposal: 1, data: Buffer.of(1) },
      { type: 'SnapshotAck', transfer: 1, next: 0, failed: false },
    ] as const;
    const spoken = Buffer.concat(messages.flatMap((message) => new MessageEncoder().encode(message)));
    const hellos = [
      encodeHello(greeting),
      encodeHello({ ...greeting, kind: 'bulk' }, offerOf([NEW])),
      // This peer knows the name of the key, but not the key itself.
      encodeHello(greeting, offerOf([{ ...NEW, name: OLD.name }])),
      encodeHello({ kind: 'admin' }),
      encodeHello({ kind: 'admin' }, offerOf([{ ...NEW, name: OLD.name }])),
    ];
    for (const hello of hellos) {
      const peer = await RawPeer.dial(t, server.address);
      peer.socket.write(Buffer.concat([hello, spoken, packFrame({ ask: 'remove', server: 0 })]));
      await until(() => peer.closed);
      assert.match(reasonFor(peer), /cluster secret is required|cluster secrets differ|challenge/);
    }
    assert.deepEqual([server.received, asked], [[], []]);
  },
);

const ownHello = (): Buffer => encodeHello(greeting, offerOf([OLD]));

/** Sends a hello on a raw socket. The returned seals are derived as if the connection had started with `said`. */
async function greet(
  t: TestContext,
  server: TestServer,
  hello = ownHello(),
  said = hello,
): Promise<{ peer: RawPeer; seals: Seals }> {
  const peer = await RawPeer.dial(t, server.address);
  peer.socket.write(hello);
  await until(() => peer.payloads.length === 1);
  const seals = sealsOf(OLD, payloadOf(said), peer.payloads[0]!);
  peer.decoder.seal = seals.called;
  return { peer, seals };
}

const sealed = (seal: FrameSeal, frame: Buffer): Buffer => Buffer.concat([frame, seal.next([frame])]);

/** The proof and the process, which complete the handshake of server 1. */
const lastFrames = ({ caller }: Seals): Buffer =>
  Buffer.concat([EMPTY_FRAME, processFrameOf(identityOf(1))].map((frame) => sealed(caller, frame)));

test(
  'the identity claimed by an unauthenticated peer is ignored and displaces no connection',
  options,
  async (t) => {
    const { server } = await startLone(t);
    const judged: unknown[] = [];
    server.refuses = (peer) => {
      judged.push(peer);
      return null;
    };
    const member = await greet(t, server);
    member.peer.socket.write(lastFrames(member.seals));
    await until(() => member.peer.payloads.length === 3);
    const stranger = await greet(t, server);
    stranger.peer.socket.write(Buffer.concat([EMPTY_FRAME, Buffer.alloc(16)]));
    await until(() => stranger.peer.closed);
    assert.deepEqual([judged.length, member.peer.closed], [1, false]);
  },
);

test('a replayed handshake is rejected', options, async (t) => {
  const { server } = await startLone(t);
  const hello = ownHello();
  const { peer, seals } = await greet(t, server, hello);
  const proof = sealed(seals.caller, EMPTY_FRAME);
  peer.socket.write(proof);
  await until(() => peer.payloads.length === 2);
  const again = await greet(t, server, hello);
  again.peer.socket.write(proof);
  await until(() => again.peer.closed);
  assert.equal(peer.closed, false);
});

test('a proof is bound to the caller, the callee and the direction', options, async (t) => {
  const { server } = await startLone(t);
  const offer = offerOf([OLD]);
  const hello = encodeHello(greeting, offer);
  const others = [
    { ...greeting, identity: identityOf(1, 1) },
    { ...greeting, identity: { ...identityOf(1), clusterId: 'f'.repeat(32) } },
    { ...greeting, expectServer: 2 },
    { ...greeting, kind: 'bulk' as const },
  ].map((other) => encodeHello(other, offer));
  for (const said of [...others, hello]) {
    const { peer, seals } = await greet(t, server, hello, said);
    peer.socket.write(sealed(said === hello ? seals.called : seals.caller, EMPTY_FRAME));
    await until(() => peer.closed);
  }
  assert.equal(server.transport.counters.strangers, others.length + 1);
});

test('a server rejects its own hello when a proxy reflects it', options, async (t) => {
  const { server } = await startLone(t);
  const between = await listenProxy(t, server.address);
  server.transport.setPeers(new Map([[1, [{ ...between, secret: required(OLD) }]]]));
  const refusal = 'dialed server 1, but reached server 0';
  await until(() => server.warnings.some((text) => text.includes(refusal)));
  assert.deepEqual([server.connections, server.received], [[], []]);
});

test('a proxy cannot modify an admin request', options, async (t) => {
  const { server, asked } = await startLone(t);
  const forged = packFrame({ ask: 'remove' });
  const between = await listenProxy(t, server.address, (chunk) =>
    chunk.includes('status') ? Buffer.concat([forged, chunk.subarray(-16)]) : chunk,
  );
  const address = { ...between, secret: required(OLD), timeoutMs: 15_000 };
  await assert.rejects(askAdmin(address, { ask: 'status' }), { code: 'UNREACHABLE', outcome: 'unknown' });
  assert.deepEqual(asked, []);
  assert.equal(await askAdmin(address, 'how are you'), 'how are you');
});

test('modified, repeated, omitted or injected frames close the connection', options, async (t) => {
  const { server } = await startLone(t);
  const beat = (round: number): Buffer => Buffer.concat(new MessageEncoder().encode(heartbeat(1, 0, round)));
  const spoilt: ((first: Buffer, second: Buffer, third: Buffer) => Buffer[])[] = [
    (first, _, third) => [first, third],
    (first, second) => [first, first, second],
    (first, second, third) => [first, third, second],
    (first) => [first, beat(9)],
    (first, second) => [first, Buffer.concat([beat(9), second.subarray(-16)])],
  ];
  for (const spoil of spoilt) {
    server.received.length = 0;
    const { peer, seals } = await greet(t, server);
    peer.socket.write(lastFrames(seals));
    const [first, second, third] = [1, 2, 3].map((round) => sealed(seals.caller, beat(round)));
    // Pad the input, because a frame without a seal looks incomplete and the server would wait for more.
    peer.socket.write(Buffer.concat([...spoil(first!, second!, third!), Buffer.alloc(16)]));
    await until(() => peer.closed);
    assert.deepEqual(orderOf(server, 1, 'Heartbeat'), [1]);
  }
});

test('a peer that does not authenticate in time is disconnected', options, async (t) => {
  const { server, clock } = await startLone(t);
  const { peer } = await greet(t, server);
  // A peer that announces a large frame before it authenticates is disconnected at once.
  const { peer: hasty } = await greet(t, server);
  const head = Buffer.alloc(FRAME_HEADER_BYTES);
  head.writeUInt32LE(netLimits.helloBytesMax + 1);
  hasty.socket.write(head);
  await until(() => hasty.closed);
  assert.equal(peer.closed, false);
  clock.advance((netLimits.handshakeTicksMax + 1) * netLimits.tickMs);
  await until(() => peer.closed);
});

test('the admin client and the server authenticate each other with the secret', options, async (t) => {
  const { server } = await startLone(t);
  const ask = (secret: ClusterSecret | null, address = server.address): Promise<unknown> =>
    askAdmin({ ...address, secret, timeoutMs: 15_000 }, 'how are you');
  assert.equal(await ask(required(OLD)), 'how are you');
  assert.equal(await ask(accepted(NEW, OLD)), 'how are you');
  await assert.rejects(ask(null), {
    code: 'UNREACHABLE',
    message: /handshake rejected: the cluster secret is required/,
  });
  await assert.rejects(ask(required(NEW)), {
    code: 'UNREACHABLE',
    message: /the cluster secrets differ/,
  });
  const open = await startServer(t, {
    serverId: 0,
    clock: new ManualClock(),
    onAdmin: (request, respond) => respond(request),
  });
  assert.equal(await ask(accepted(OLD), open.address), 'how are you');
  await assert.rejects(ask(required(OLD), open.address), {
    code: 'PROTOCOL',
    message: /does not have the required cluster secret/,
  });
});

test(
  'an admin client does not retry without its secret at a server that is too old for one',
  options,
  async (t) => {
    const old = await listenRaw(t, ({ socket }) => socket.write(encodeRefusal('it speaks version 3', 2)));
    await assert.rejects(
      askAdmin({ ...old.address, secret: accepted(OLD), timeoutMs: 15_000 }, 'how are you'),
      {
        code: 'PROTOCOL',
        message: /too old: upgrade it to 0\.6\.0 or later/,
      },
    );
    assert.equal(old.connections.length, 1);
  },
);

test('the secret is never sent, and hellos and seals never repeat', options, async () => {
  const text = 'the old secret of this cluster, long enough';
  const [first, second] = [1, 2].map(() => encodeHello(greeting, offerOf([secretKey(text)])));
  assert.ok(!first!.includes(text));
  assert.notDeepEqual(first, second);
  const challenge = encodeChallenge(OLD.name, Buffer.alloc(32));
  const { caller, called } = sealsOf(OLD, payloadOf(first!), payloadOf(challenge));
  const seals = [caller, caller, called, called].map((seal) => seal.next([EMPTY_FRAME]).toString('hex'));
  assert.equal(new Set(seals).size, 4);
  assert.deepEqual(offerOf([]), NO_OFFER);
  assert.ok(pack(offerOf([OLD]).keys, 0).length < 20);
});

test('a seal is an HMAC of the frame number and the frame, for frames of any length', () => {
  const hello = ownHello();
  const challenge = encodeChallenge(OLD.name, Buffer.alloc(32, 1));
  const { caller } = sealsOf(OLD, payloadOf(hello), payloadOf(challenge));
  const said = [Buffer.from('kvraft caller'), payloadOf(hello), payloadOf(challenge)];
  const key = createHmac('sha256', OLD.key).update(Buffer.concat(said)).digest();
  for (const [number, bytes] of [8, 9, 100, 16_383, 16_384, 16_385, 300_000].entries()) {
    const frame = Buffer.alloc(bytes, number + 1);
    const expected = createHmac('sha256', key)
      .update(Buffer.from([0, 0, 0, 0, 0, 0, 0, number]))
      .update(frame);
    const seal = caller.next([frame.subarray(0, 5), frame.subarray(5)]);
    assert.deepEqual(seal, expected.digest().subarray(0, 16), `${bytes} bytes`);
  }
});
