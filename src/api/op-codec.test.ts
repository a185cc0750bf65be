import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decodeCommand, encodeCommand } from '../state/commands.ts';
import { decodeOp, decodeSentOp, encodeOp } from './op-codec.ts';
import { table } from './operations.ts';
import type { BatchCommand, Op } from './ops.ts';

const value = Buffer.from('v');
const put = { key: 'k', value, flags: 0, ttlMs: 0 };
const increment = { op: 'increment', key: 'k', by: 1n, down: false, initial: null, ttlMs: 0 } as const;
const visit = { op: 'visit', key: 'k', ttlMs: null, vivifyTtlMs: null, recacheMs: null } as const;

/** Every encoding of every operation. These are stored in logs and must never change. */
const stored: readonly (readonly [op: Op, hex: string])[] = [
  [{ op: 'set', ...put, key: 'k\xe9', flags: 128, ttlMs: -1, when: 'always' }, '9601c4026be9c40176cc80ff00'],
  [{ op: 'set', ...put, ttlMs: 60_000, when: 'absent', lease: 7 }, '9701c4016bc4017600cdea600107'],
  [{ op: 'set', ...put, when: 'present' }, '9601c4016bc40176000002'],
  [{ op: 'cas', ...put, version: 5 }, '9602c4016bc40176000005'],
  [{ op: 'cas', ...put, version: 5, lease: 7 }, '9702c4016bc4017600000507'],
  [{ op: 'cas', ...put, version: 5, orOlder: true }, '9802c4016bc4017600000500c3'],
  [{ op: 'cas', ...put, version: 5, lease: 7, orOlder: true }, '9802c4016bc4017600000507c3'],
  [{ op: 'delete', key: 'k', version: 0 }, '9203c4016b'],
  [{ op: 'delete', key: 'k', version: 300 }, '9303c4016bcd012c'],
  [{ op: 'append', key: 'k', value, when: 'always' }, '9304c4016bc40176'],
  [{ op: 'append', key: 'k', value, when: 'present' }, '9404c4016bc4017601'],
  [{ op: 'append', key: 'k', value, when: 'always', version: 5 }, '9504c4016bc401760005'],
  [{ op: 'prepend', key: 'k', value, when: 'always' }, '9305c4016bc40176'],
  [{ op: 'prepend', key: 'k', value, when: 'present', version: 5 }, '9505c4016bc401760105'],
  [increment, '9606c4016bd30000000000000001c2c000'],
  [
    { ...increment, by: 2n ** 64n - 1n, down: true, initial: 0n, ttlMs: 9 },
    '9606c4016bcfffffffffffffffffc3d3000000000000000009',
  ],
  [{ ...increment, version: 5 }, '9806c4016bd30000000000000001c2c00005c0'],
  [{ ...increment, newTtlMs: 9 }, '9806c4016bd30000000000000001c2c0000009'],
  [{ ...increment, version: 5, newTtlMs: 0 }, '9806c4016bd30000000000000001c2c0000500'],
  [{ op: 'touch', key: 'k', ttlMs: 9 }, '9307c4016b09'],
  [{ op: 'put-hash', key: 'k', value }, '9308c4016bc40176'],
  [{ op: 'check', key: 'k', version: 5 }, '9309c4016b05'],
  [{ op: 'check', key: 'k', version: null }, '9309c4016bc0'],
  [{ op: 'flush' }, '920ac0'],
  [{ op: 'flush', delayMs: 9 }, '930ac009'],
  [{ op: 'lease-grant', ttlMs: 9 }, '930bc009'],
  [{ op: 'lease-keep-alive', lease: 7 }, '930cc007'],
  [{ op: 'lease-revoke', lease: 7 }, '930dc007'],
  [visit, '9514c4016bc0c0c0'],
  [{ ...visit, ttlMs: 0, vivifyTtlMs: -1, recacheMs: 30 }, '9514c4016b00ff1e'],
  [{ op: 'invalidate', key: 'k', version: 0, ttlMs: null }, '9415c4016b00c0'],
  [{ op: 'invalidate', key: 'k', version: 5, ttlMs: 9 }, '9415c4016b0509'],
  [{ op: 'getset', key: 'k', value }, '930ec4016bc40176'],
  [{ op: 'lease-grant', ttlMs: 9, owner: 16 }, '940bc00910'],
  [
    { op: 'access', change: { action: 'switch', on: true } },
    `930fc0c41d${Buffer.from('{"action":"switch","on":true}').toString('hex')}`,
  ],
  [{ op: 'lease-open', ttlMs: 9, name: 2n ** 63n - 1n }, '9410c009d37fffffffffffffff'],
  [{ op: 'lease-open', ttlMs: 9, name: 2n ** 64n - 1n, owner: 16 }, '9510c009cfffffffffffffffff10'],
  [{ op: 'transaction', transaction: { conditions: [], ifHeld: [], otherwise: [] } }, '9311c0c40493909090'],
  [
    {
      op: 'redis',
      request: {
        ...{ database: 1, resp: 3, commands: [['x']], watched: [{ key: 'k', version: 2, existed: true }] },
        origin: { user: 'é', epochMs: 300, isLeader: false },
      },
    },
    '9312c0c410030102c3a9ac020101017801016b0201',
  ],
];

/** Wraps the operation in a fenced batch, which avoids the separate encoding of plain batches. */
const batchOf = (op: Op): BatchCommand => {
  const fence = { lock: 'l', token: 1 };
  return { command: 'batch', session: 1, number: 1, lowest: 1, atomic: false, ops: [op], fence };
};

test('the log encoding of each operation does not change', () => {
  for (const [op, hex] of stored) {
    const bytes = encodeCommand(batchOf(op));
    assert.equal(Buffer.from(bytes).toString('hex'), `9801010101c291${hex}c4016c01`, op.op);
    assert.deepEqual(decodeCommand(bytes), batchOf(op));
  }
  const names = new Set(stored.map(([{ op }]) => op));
  assert.deepEqual(
    table.filter(({ name }) => !names.has(name)),
    [],
    'every operation is listed in this test',
  );
});

test('a malformed access change or transaction decodes to null and stays malformed when it is encoded again', () => {
  const malformed: readonly (readonly [code: number, op: Op])[] = [
    [15, { op: 'access', change: null }],
    [17, { op: 'transaction', transaction: null }],
  ];
  for (const [code, op] of malformed) {
    assert.deepEqual(decodeOp([code, null, value]), op);
    assert.deepEqual(decodeOp(encodeOp(op)), op);
    assert.equal(decodeOp([code, null, null]), null);
  }
});

test('every operation has a unique code', () => {
  assert.equal(new Set(table.map(({ code }) => code)).size, table.length);
});

test('clients can send only public operations, and may use plain numbers where the log has bigints', () => {
  for (const [op] of stored) {
    const row = table.find(({ name }) => name === op.op);
    assert.deepEqual(decodeSentOp(encodeOp(op)), row?.isPublic ? op : null);
  }
  const plain = encodeOp(increment).map((field) => (typeof field === 'bigint' ? Number(field) : field));
  assert.deepEqual(decodeSentOp(plain), increment);
  assert.equal(decodeOp(plain), null);
});

test('a transaction from a client is decoded only if it is plain MessagePack of a limited size', () => {
  const decode = (hex: string): unknown => {
    const op = decodeSentOp([17, null, Buffer.from(hex, 'hex')]);
    return op?.op === 'transaction' && op.transaction !== null;
  };
  const nested = (depth: number): string =>
    `939091${'94049091'.repeat(depth - 1)}9403c40161c0c2${'90'.repeat(depth)}`;
  assert.equal(decode(nested(50)), true);
  assert.equal(decode(nested(51)), false);
  assert.equal(decode(`9390dd00010000${'9403c40161c0c2'.repeat(65_536)}90`), false);
});
