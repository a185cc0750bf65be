import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { limits } from '../../common/limits.ts';
import { OLDEST_RELEASE, RELEASE } from '../../common/releases.ts';
import { decodeCommand, encodeCommand } from '../commands.ts';
import { open, run, set } from '#test/support/state/kv.js';
import type { BatchCommand, Op } from '../../api/ops.ts';
import { decodePlainBatch, encodePlainBatch, PLAIN_BATCH } from './plain-batch.ts';
import { largeCase, sample } from '#test/support/full.js';

const uint = fc.oneof(fc.maxSafeNat(), fc.nat(300), fc.constant(Number.MAX_SAFE_INTEGER));
const bytes = (max: number): fc.Arbitrary<Buffer> =>
  fc.uint8Array({ maxLength: max }).map((bytes) => Buffer.from(bytes));
const key = fc
  .oneof(
    fc.uint8Array({ minLength: 1, maxLength: 40 }),
    fc.constant(new Uint8Array(limits.keyBytesCeiling).fill(0xff)),
  )
  .map((key) => Buffer.from(key).toString('latin1'));
const put = { key, value: bytes(200), flags: fc.nat(0xffff_ffff), ttlMs: uint };
const op: fc.Arbitrary<Op> = fc.oneof(
  fc.record({
    op: fc.constant('set' as const),
    ...put,
    when: fc.constantFrom('always', 'absent', 'present'),
  }),
  fc.record({ op: fc.constant('cas' as const), ...put, version: uint }),
  fc.record({ op: fc.constant('delete' as const), key, version: uint }),
  fc.record({
    op: fc.constant('append' as const),
    key,
    value: bytes(200),
    when: fc.constant('always' as const),
  }),
);
const batch: fc.Arbitrary<BatchCommand> = fc
  .record({
    session: uint,
    number: uint.map((number) => number || 1),
    back: uint,
    ops: fc.array(op, { maxLength: 5 }),
  })
  .map(({ session, number, back, ops }) => {
    return {
      command: 'batch',
      session,
      number,
      lowest: number - (back % number),
      atomic: false,
      ops: ops.map((op) => ({ ...op })),
    };
  });

function encode(command: BatchCommand): Buffer {
  const encoded = encodePlainBatch(command, RELEASE);
  assert(encoded !== null);
  return Buffer.from(encoded);
}

/** Wraps one operation in a batch. */
const one = (op: Op): BatchCommand => {
  return { command: 'batch', session: 1, number: 2, lowest: 2, atomic: false, ops: [op] };
};

test('a plain batch decodes to what was encoded, and its values are views of the bytes', async () => {
  const property = fc.property(batch, (command) => {
    const encoded = encode(command);
    const decoded = decodeCommand(encoded);
    assert.deepEqual(decoded, command);
    for (const op of decoded.ops) if ('value' in op) assert.equal(op.value.buffer, encoded.buffer);
  });
  await fc.assert(property, { seed: 1, numRuns: 500 });
});

test('the log encoding of a plain batch does not change', () => {
  const value = Buffer.from('v');
  const command: BatchCommand = {
    ...{ command: 'batch', session: 5, number: 300, lowest: 298, atomic: false },
    ops: [
      { op: 'set', key: 'k\xe9', value, flags: 128, ttlMs: 0, when: 'always' },
      { op: 'set', key: 'a', value, flags: 0, ttlMs: 60_000, when: 'absent' },
      { op: 'set', key: 'p', value: Buffer.alloc(0), flags: 0, ttlMs: 0, when: 'present' },
      { op: 'cas', key: 'c', value, flags: 0xffff_ffff, ttlMs: 0, version: Number.MAX_SAFE_INTEGER },
      { op: 'delete', key: 'd', version: 0 },
      { op: 'append', key: 'e', value, when: 'always' },
    ],
  };
  const stored = [
    ...['c1', '05', 'ac02', '02', '06'],
    ...['01', '02', '6be9', '8001', '00', '01', '76'],
    ...['02', '01', '61', '00', 'e0d403', '01', '76'],
    ...['03', '01', '70', '00', '00', '00'],
    ...['04', '01', '63', 'ffffffffffffff0f', 'ffffffff0f', '00', '01', '76'],
    ...['05', '01', '64', '00'],
    ...['06', '01', '65', '01', '76'],
  ].join('');
  assert.equal(encode(command).toString('hex'), stored);
  assert.deepEqual(decodeCommand(Buffer.from(stored, 'hex')), command);
});

test('a plain batch that is truncated or has trailing bytes is rejected', async () => {
  const property = fc.property(batch, (command) => {
    const encoded = encode(command);
    for (let length = 1; length < encoded.length; length++) {
      assert.equal(decodeCommand(encoded.subarray(0, length)), null, `cut to ${length} bytes`);
    }
    assert.equal(decodeCommand(Buffer.concat([encoded, Buffer.of(0)])), null);
  });
  await fc.assert(property, { seed: 2, numRuns: sample(100) });
});

/** A batch of key operations has exactly one encoding, so whatever decodes must encode back to the same bytes. */
function decodesToItselfOrNothing(bytes: Buffer): boolean {
  const decoded = decodePlainBatch(bytes, OLDEST_RELEASE);
  if (decoded === null) return false;
  assert(decoded.number >= 1 && decoded.lowest >= 1 && decoded.lowest <= decoded.number);
  for (const op of decoded.ops) {
    assert('key' in op && op.key.length > 0 && op.key.length <= limits.keyBytesCeiling);
    if ('flags' in op) assert(op.flags <= 0xffff_ffff);
    if ('ttlMs' in op) assert(Number.isSafeInteger(op.ttlMs));
  }
  assert.deepEqual(encode(decoded), bytes);
  return true;
}

test('flipping any bit yields either another valid batch or a rejection', largeCase, async () => {
  let others = 0;
  const property = fc.property(batch, (command) => {
    // The time of this test is quadratic in the size of the batch.
    const ops = command.ops.map((op) => ('key' in op ? { ...op, key: op.key.slice(0, 1_900) } : op));
    const encoded = encode({ ...command, ops });
    for (let bit = 8; bit < encoded.length * 8; bit++) {
      const flipped = Buffer.from(encoded);
      flipped[bit >> 3] = (flipped[bit >> 3] ?? 0) ^ (1 << (bit & 7));
      if (decodesToItselfOrNothing(flipped)) others++;
    }
  });
  await fc.assert(property, { seed: 3, numRuns: 8 });
  assert.ok(others > 0);
});

test('random bytes are either a valid batch or rejected', async () => {
  const property = fc.property(fc.uint8Array({ maxLength: 60 }), (rest) => {
    decodesToItselfOrNothing(Buffer.concat([Buffer.of(PLAIN_BATCH), rest]));
  });
  await fc.assert(property, { seed: 4, numRuns: 5_000 });
});

test('out-of-range or non-canonical numbers make a batch malformed', () => {
  const header = [PLAIN_BATCH, 1, 2, 0, 1];
  const remove = [5, 1, 0x6b, 0];
  const tooLong = [...Buffer.from('80808080808080808000', 'hex')];
  const inexact = [...Buffer.from('ffffffffffffff1f', 'hex')];
  const malformed: readonly (readonly number[])[] = [
    [PLAIN_BATCH],
    [PLAIN_BATCH, 1, 0, 0, 1, ...remove],
    [PLAIN_BATCH, 1, 2, 2, 1, ...remove],
    [PLAIN_BATCH, 1, 2, 0, 2, ...remove],
    [PLAIN_BATCH, 1, 2, 0, 0, ...remove],
    [PLAIN_BATCH, 1, 2, 0, ...inexact, ...remove],
    [PLAIN_BATCH, 0x81, 0, 2, 0, 1, ...remove],
    [PLAIN_BATCH, ...tooLong, 2, 0, 1, ...remove],
    [PLAIN_BATCH, ...inexact, 2, 0, 1, ...remove],
    [...header, 0, 1, 0x6b, 0],
    [...header, 7, 1, 0x6b, 0],
    [...header, 5, 0, 0],
    [...header, 5, 0x8a, 0x40, ...new Array<number>(limits.keyBytesCeiling + 1).fill(0x6b), 0],
    [...header, 1, 1, 0x6b, 0x80, 0x80, 0x80, 0x80, 0x10, 0, 1, 0x76],
    [...header, 1, 1, 0x6b, 0, 0, 2, 0x76],
    [...header, 1, 1, 0x6b, 0, 0, ...inexact],
  ];
  assert.notEqual(decodeCommand(Uint8Array.from([...header, ...remove])), null);
  const { machine } = open();
  for (const bytes of malformed) {
    const reply = machine.apply(Uint8Array.from(bytes), 0);
    assert.deepEqual(reply, { status: 'malformed' }, Buffer.from(bytes).toString('hex'));
  }
});

test('a batch that is not plain uses the MessagePack encoding, with the same effect', () => {
  const value = Buffer.from('v');
  const unusual: readonly Op[] = [
    { op: 'set', key: 'k', value, flags: 0, ttlMs: -1, when: 'always' },
    { op: 'set', key: 'k', value, flags: 0, ttlMs: 0, when: 'always', lease: 1 },
    { op: 'cas', key: 'k', value, flags: 0, ttlMs: 0, version: 1, orOlder: true },
    { op: 'append', key: 'k', value, when: 'present' },
    { op: 'append', key: 'k', value, when: 'always', version: 1 },
    { op: 'prepend', key: 'k', value, when: 'always' },
    { op: 'flush' },
  ];
  for (const op of unusual) {
    const command = one(op);
    assert.equal(encodePlainBatch(command, RELEASE), null, op.op);
    assert.deepEqual(decodeCommand(encodeCommand(command)), command);
  }
  assert.equal(encodePlainBatch({ ...one(set('k', 'v')), atomic: true }, RELEASE), null);
  assert.equal(encodePlainBatch({ ...one(set('k', 'v')), fence: { lock: 'l', token: 1 } }, RELEASE), null);

  const plain = open().machine;
  const mixed = open().machine;
  for (const machine of [plain, mixed]) run(machine, { command: 'register' }, 0);
  const done = run(plain, { ...one(set('k', 'v')), number: 1, lowest: 1 }, 0);
  const ops = [set('k', 'v'), { op: 'prepend', key: 'none', value, when: 'present' } as const];
  const both = run(mixed, { ...one(set('k', 'v')), number: 1, lowest: 1, ops }, 0);
  assert(done.status === 'ok' && both.status === 'ok');
  assert.deepEqual(done.results, both.results.slice(0, 1));
  assert.deepEqual(plain.get('k'), mixed.get('k'));
});

test('an invalid version is never encoded as a different, valid one', () => {
  for (const version of [0.5, NaN, -1, 2 ** 53]) {
    const ops = [{ op: 'delete', key: 'k', version } as const];
    assert.equal(
      encodePlainBatch({ command: 'batch', session: 1, number: 1, lowest: 1, atomic: false, ops }, RELEASE),
      null,
    );
  }
});

const text = fc.string({ unit: fc.nat(255).map((code) => String.fromCharCode(code)), maxLength: 20 });
const args = fc.array(fc.oneof(text, fc.constant('v'.repeat(20_000))), { maxLength: 4 });
const watchedKey = fc.record({ key: text, version: uint, existed: fc.boolean() }, { noNullPrototype: true });
/** Each field of the header has few values, so that neighbours often differ in none or in one of them. */
const redisOp: fc.Arbitrary<Op> = fc
  .tuple(fc.nat(12), args, fc.array(args, { maxLength: 2 }), fc.array(watchedKey, { maxLength: 2 }), text)
  .map(([variant, single, block, watched, tag]) => ({
    op: 'redis',
    request: {
      database: variant === 0 ? 300 : 0,
      resp: variant === 1 ? 3 : 2,
      origin: {
        user: variant === 2 ? 'zoë' : 'zoe',
        epochMs: variant === 3 ? 5 : 0,
        isLeader: variant === 4,
      },
      ...(variant === 5 ? { commands: block, watched } : { commands: [single], watched: undefined }),
      ...(variant === 6 && { tag }),
    },
  }));
const mixedBatch = fc
  .tuple(
    batch,
    fc.array(
      fc.oneof(
        { arbitrary: redisOp, weight: 4 },
        op.map((each) => ({ ...each })),
      ),
      { maxLength: 12 },
    ),
  )
  .map(([command, ops]) => ({ ...command, ops }));

test('Redis requests keep their own headers, and need cluster version 7', () => {
  const property = fc.property(mixedBatch, (command) => {
    const encoded = encode(command);
    assert.deepEqual(decodeCommand(encoded), command);
    assert.deepEqual(
      decodeCommand(Buffer.from(encodeCommand(command, OLDEST_RELEASE)), OLDEST_RELEASE),
      command,
    );
    const hasRedis = command.ops.some(({ op }) => op === 'redis');
    assert.equal(decodeCommand(encoded, OLDEST_RELEASE) === null, hasRedis);
  });
  fc.assert(property, { seed: 5, numRuns: 200 });
});

test('damage to a batch of Redis requests gives a batch or a rejection', () => {
  const property = fc.property(mixedBatch, fc.nat(), fc.nat(255), (command, at, byte) => {
    const encoded = encode(command);
    assert.equal(decodeCommand(encoded.subarray(0, at % encoded.length)), null);
    encoded[1 + (at % Math.min(200, encoded.length - 1))] = byte;
    assert.equal(decodeCommand(encoded)?.command ?? 'batch', 'batch');
  });
  fc.assert(property, { seed: 6, numRuns: 500 });
});

test('the log encoding of Redis requests does not change', () => {
  const origin = { user: 'u', epochMs: 0, isLeader: true };
  const ops = ['a', 'b'].map((key): Op => ({
    op: 'redis',
    request: { database: 3, resp: 2, commands: [['INCR', key]], watched: undefined, origin },
  }));
  const stored = [
    ...['c1', '01', '02', '00', '02'],
    ...['07', '05000000', '04', '03', '0175', '00', '09000000', '01', '02', '04494e4352', '0161'],
    ...['08', '09000000', '01', '02', '04494e4352', '0162'],
  ].join('');
  const command = { ...one(set('k', 'v')), ops };
  assert.equal(encode(command).toString('hex'), stored);
  assert.deepEqual(decodeCommand(Buffer.from(stored, 'hex')), command);
  assert.equal(
    decodeCommand(Buffer.from('c1010200010809000000010204494e43520162', 'hex')),
    null,
    'no header',
  );
});
