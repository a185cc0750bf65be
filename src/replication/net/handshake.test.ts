import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { KvraftError } from '../../common/errors.ts';
import { memberId } from '../raft/types.ts';
import { needFor, OLDEST_RELEASE } from '../../common/releases.ts';
import { FRAME_HEADER_BYTES } from '../../common/frame.ts';
import { NO_OFFER, type SecretOffer } from './cluster-secret.ts';
import {
  decodeAnswer,
  decodeHello,
  encodeChallenge,
  encodeHello,
  startsHello,
  encodeRefusal,
  encodeShortWelcome,
  encodeWelcome,
  MAGIC,
  otherVersionReason,
  PROTOCOL_VERSION,
  refusalOfHello,
  refusalOfWelcome,
  SHORT_VERSION,
  type Admission,
  type PeerHello,
} from './handshake.ts';
import { pack, unpack } from '../../common/msgpack.ts';
import { netLimits } from './net-limits.ts';
import type { PeerIdentity } from './transport.ts';
import { sample } from '#test/support/full.js';

const CLUSTER = '0123456789abcdef0123456789abcdef';

const identityOf = (serverId: number, clusterId = CLUSTER): PeerIdentity => ({
  clusterId,
  member: memberId(serverId, 1),
  incarnation: '00112233445566aa',
  release: OLDEST_RELEASE,
  needs: needFor(OLDEST_RELEASE),
});

const hello: PeerHello = {
  kind: 'control',
  identity: identityOf(2),
  expectServer: 1,
  offer: NO_OFFER,
};

const judge = (admit: Admission['admit'] = () => null): Admission => ({
  identity: () => identityOf(1),
  admit,
});
const knowsAll = (): boolean => true;

const payloadOf = (frame: Buffer): Buffer => frame.subarray(FRAME_HEADER_BYTES);
const isProtocolError = (error: unknown): boolean =>
  error instanceof KvraftError && error.code === 'PROTOCOL';

test('hellos survive an encoding round trip', () => {
  const founding = { ...hello, kind: 'bulk', identity: identityOf(2, '') } as const;
  for (const each of [hello, founding, { kind: 'admin', offer: null }] as const) {
    assert.deepEqual(decodeHello(payloadOf(encodeHello(each))), each);
  }
  const offer: SecretOffer = { keys: ['00112233445566aa', 'ffeeddccbbaa9988'], nonce: Buffer.alloc(32, 7) };
  for (const each of [hello, { kind: 'admin' }] as const) {
    const said = decodeHello(payloadOf(encodeHello(each, offer)));
    assert.deepEqual(said, { ...each, offer });
  }
});

test('an admin connection without a secret has the short handshake that version 0.6.0 sends and expects', () => {
  assert.deepEqual(unpack(payloadOf(encodeHello({ kind: 'admin' }))), [MAGIC, 2, 'admin']);
  const { clusterId, member, incarnation } = identityOf(2);
  const welcome = payloadOf(encodeShortWelcome(identityOf(2)));
  assert.deepEqual(unpack(welcome), [MAGIC, 2, 'welcome', clusterId, member, incarnation]);
  assert.deepEqual(decodeAnswer(welcome), { kind: 'short-welcome' });
});

test('a draft number travels in the release field', () => {
  const identity = { ...identityOf(1), release: 7, draft: 5, needs: { release: 6, version: '0.6.0' } };
  const payload = payloadOf(encodeWelcome(identity));
  assert.deepEqual(decodeAnswer(payload), { kind: 'welcome', identity });
  assert.deepEqual((unpack(payload) as unknown[]).slice(6), [0x5_0007, 6, '0.6.0', null]);
});

test('handshake responses survive an encoding round trip', () => {
  const identity = identityOf(1);
  assert.deepEqual(decodeAnswer(payloadOf(encodeWelcome(identity))), { kind: 'welcome', identity });
  assert.deepEqual(decodeAnswer(payloadOf(encodeRefusal('no'))), {
    kind: 'refused',
    reason: 'no',
    version: PROTOCOL_VERSION,
  });
  const key = '00112233445566aa';
  const challenge = decodeAnswer(payloadOf(encodeChallenge(key, Buffer.alloc(32))));
  assert.deepEqual(challenge, { kind: 'challenge', key });
});

test('a hello of an unknown version is recognized regardless of its other fields', () => {
  const other = pack([MAGIC, 7, 'something', { new: true }], 0);
  assert.deepEqual(decodeHello(other), { kind: 'other-version', version: 7 });
  assert.deepEqual(decodeAnswer(other), { kind: 'other-version', version: 7 });
  assert.match(
    otherVersionReason(7),
    /version 7, but this build uses version 3: run the same version of kvraft on all servers/,
  );
});

test('a refusal is decoded regardless of its version', () => {
  const reason = 'too old';
  assert.deepEqual(decodeAnswer(pack([MAGIC, 7, 'refused', reason], 0)), {
    kind: 'refused',
    reason,
    version: 7,
  });
});

test('a malformed hello throws a protocol error', () => {
  const { clusterId, member, incarnation } = hello.identity;
  const releases = [2, 1, '0.1.0'];
  const name = '00112233445566aa';
  const nonce = Buffer.alloc(32);
  const none = [[], Buffer.alloc(0)];
  const bad: unknown[] = [
    'GET / HTTP/1.1',
    [],
    [MAGIC],
    ['KVRQ', PROTOCOL_VERSION, 'admin'],
    [MAGIC, -1, 'admin'],
    [MAGIC, PROTOCOL_VERSION, 'unknown'],
    [MAGIC, PROTOCOL_VERSION, 'admin', 1],
    [MAGIC, PROTOCOL_VERSION, 'admin'],
    [MAGIC, PROTOCOL_VERSION, 'admin', [name], Buffer.alloc(31)],
    [MAGIC, PROTOCOL_VERSION, 'admin', [], nonce],
    [MAGIC, PROTOCOL_VERSION, 'admin', ['short'], nonce],
    [MAGIC, PROTOCOL_VERSION, 'admin', [name], nonce, 1],
    [MAGIC, SHORT_VERSION, 'admin', [name], nonce],
    [MAGIC, PROTOCOL_VERSION, 'control'],
    [MAGIC, PROTOCOL_VERSION, 'control', clusterId, member, incarnation, 1],
    [MAGIC, PROTOCOL_VERSION, 'control', clusterId, member, incarnation, ...releases, 1, ...none, 1],
    [MAGIC, SHORT_VERSION, 'control', clusterId, member],
    [MAGIC, PROTOCOL_VERSION, 'control', 'abc', member, incarnation, ...releases, 1, ...none],
    [
      MAGIC,
      PROTOCOL_VERSION,
      'control',
      clusterId.toUpperCase(),
      member,
      incarnation,
      ...releases,
      1,
      ...none,
    ],
    [MAGIC, PROTOCOL_VERSION, 'control', clusterId, -1, incarnation, ...releases, 1, ...none],
    [MAGIC, PROTOCOL_VERSION, 'control', clusterId, member, 'zz112233445566aa', ...releases, 1, ...none],
    [MAGIC, PROTOCOL_VERSION, 'control', clusterId, member, '', ...releases, 1, ...none],
  ];
  for (const value of bad) assert.throws(() => decodeHello(pack(value, 0)), isProtocolError);
});

test('a malformed handshake response throws a protocol error', () => {
  const bad: unknown[] = [
    [MAGIC, PROTOCOL_VERSION, 'control'],
    [MAGIC, PROTOCOL_VERSION, 'refused'],
    [MAGIC, PROTOCOL_VERSION, 'refused', 'x'.repeat(netLimits.reasonCharsMax + 1)],
    [MAGIC, PROTOCOL_VERSION, 'welcome'],
    [MAGIC, PROTOCOL_VERSION, 'challenge', '00112233445566aa'],
    [MAGIC, PROTOCOL_VERSION, 'challenge', '00112233445566aa', Buffer.alloc(31)],
  ];
  for (const value of bad) assert.throws(() => decodeAnswer(pack(value, 0)), isProtocolError);
});

test('random and mutated bytes never throw anything but the protocol error', async () => {
  const frames = [encodeHello(hello), encodeWelcome(identityOf(1)), encodeRefusal('because')].map(payloadOf);
  const mutated = fc
    .tuple(
      fc.constantFrom(...frames),
      fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 }),
    )
    .map(([frame, changes]) => {
      const bytes = Buffer.from(frame);
      for (const [at, byte] of changes) bytes[at % bytes.length] = byte;
      return bytes;
    });
  const random = fc.uint8Array({ maxLength: 100 }).map((bytes) => Buffer.from(bytes));
  let failures = 0;
  await fc.assert(
    fc.property(fc.oneof(mutated, random), (bytes) => {
      for (const decode of [decodeHello, decodeAnswer]) {
        try {
          decode(bytes);
        } catch (error) {
          failures++;
          if (!isProtocolError(error)) throw error;
        }
      }
    }),
    { seed: 3, numRuns: sample(2_000) },
  );
  assert.ok(failures > sample(1_000), 'most inputs are invalid');
});

test('a refusal reason is truncated, and its control characters are replaced', () => {
  const answer = decodeAnswer(payloadOf(encodeRefusal(`a\n\u001b[31mb${'x'.repeat(1_000)}`)));
  assert.ok(answer.kind === 'refused');
  assert.equal(answer.reason.length, netLimits.reasonCharsMax);
  assert.ok(answer.reason.startsWith('a??[31mb'));
});

test('a hello addressed to another server is refused with an explanation', () => {
  const reason = refusalOfHello({ ...hello, expectServer: 3 }, judge(), knowsAll);
  assert.match(reason ?? '', /server 2 dialed server 3, but reached server 1: check the addresses/);
});

test('a server that the configuration does not name is refused', () => {
  const reason = refusalOfHello(hello, judge(), (serverId) => serverId !== 2);
  assert.match(reason ?? '', /server 1 does not know server 2/);
});

test('the handler decides whether to admit a caller, even one that claims the local server id', () => {
  const asked: PeerIdentity[] = [];
  const strict = judge((peer) => {
    asked.push(peer);
    return 'not you';
  });
  assert.equal(refusalOfHello(hello, judge(), knowsAll), null);
  assert.equal(refusalOfHello(hello, strict, knowsAll), 'not you');
  const twin = { ...hello, identity: identityOf(1) };
  assert.equal(
    refusalOfHello(twin, strict, () => false),
    'not you',
  );
  assert.deepEqual(asked, [hello.identity, twin.identity]);
});

test('the caller verifies the server that responded', () => {
  assert.equal(refusalOfWelcome(identityOf(2), 2, judge()), null);
  assert.match(refusalOfWelcome(identityOf(3), 2, judge()) ?? '', /dialed server 2, but server 3 responded/);
  assert.equal(
    refusalOfWelcome(
      identityOf(2),
      2,
      judge(() => 'not you'),
    ),
    'not you',
  );
});

test('a hello differs from the first bytes of every Redis command', () => {
  assert.ok(startsHello(encodeHello({ kind: 'admin' })));
  for (const text of ['*2\r\n$4\r\nKVRP\r\n', 'SET key KVRP\r\n', 'PING\r\n', '*'])
    assert.ok(!startsHello(Buffer.from(text)), text);
});
