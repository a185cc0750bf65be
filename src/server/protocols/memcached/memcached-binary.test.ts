import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvraftError } from '../../../common/errors.ts';
import {
  numbers,
  packet,
  packets,
  type Packet,
} from '#test/support/server/protocols/memcached/wire/memcached-binary.js';
import { binaryStatus as status } from './wire/memcached-binary-requests.ts';
import { MemcachedBench } from '#test/support/server/protocols/memcached/memcached.js';

const unknown = new KvraftError('TIMEOUT', 'no majority', { outcome: 'unknown' });
const notApplied = new KvraftError('OVERLOADED', 'too much to do', { outcome: 'not-applied' });

const GET = 0x00;
const SET = 0x01;
const ADD = 0x02;
const REPLACE = 0x03;
const DELETE = 0x04;
const INCREMENT = 0x05;
const DECREMENT = 0x06;
const QUIT = 0x07;
const FLUSH = 0x08;
const GETQ = 0x09;
const NOOP = 0x0a;
const VERSION = 0x0b;
const GETK = 0x0c;
const GETKQ = 0x0d;
const APPEND = 0x0e;
const PREPEND = 0x0f;
const STAT = 0x10;
const SETQ = 0x11;
const DELETEQ = 0x14;
const INCREMENTQ = 0x15;
const QUITQ = 0x17;
const APPENDQ = 0x19;
const TOUCH = 0x1c;
const GAT = 0x1d;
const GATQ = 0x1e;
const GATK = 0x23;
const GATKQ = 0x24;
const SASL_AUTH = 0x21;

const never = numbers(0, 0);
const set = (key: string, value: string, more: Partial<Packet> = {}): string =>
  packet(SET, { key, value, extras: never, ...more });

class Bench extends MemcachedBench {
  /** Sends requests and returns the replies, without the human-readable text of errors. */
  says(...requests: readonly string[]): Partial<Packet>[] {
    return packets(this.ask(requests.join(''))).map((answer) => {
      const { magic, opcode, cas, opaque, ...fields } = answer;
      assert.equal(magic, 0x81);
      if (fields.status !== status.ok) return { opcode, status: fields.status, key: fields.key };
      const given = Object.entries({ opaque, cas, ...fields }).filter(([, value]) => Boolean(value));
      return { opcode, ...Object.fromEntries(given) };
    });
  }
}

test('a value is stored and read back with its flags and version', () => {
  const bench = new Bench();
  const asked = [
    set('a', 'one', { extras: numbers(0xdead_beef, 100), opaque: 0x8000_0001 }),
    ...[GET, GETK, GETQ, GETKQ].map((opcode) => packet(opcode, { key: 'a', opaque: 9 })),
  ];
  const found = { opaque: 9, cas: 1n, extras: numbers(0xdead_beef), value: 'one' };
  assert.deepEqual(bench.says(...asked), [
    { opcode: SET, opaque: 0x8000_0001, cas: 1n },
    { opcode: GET, ...found },
    { opcode: GETK, ...found, key: 'a' },
    { opcode: GETQ, ...found },
    { opcode: GETKQ, ...found, key: 'a' },
  ]);
  assert.equal(bench.service.get('a')?.expiresAtMs, bench.service.stampMs + 100_000);
});

test('quiet commands reply only with unexpected outcomes', () => {
  const bench = new Bench();
  const key = { key: 'k' };
  assert.deepEqual(
    bench.says(
      packet(GETQ, key),
      packet(GETKQ, key),
      packet(GATQ, { ...key, extras: numbers(0) }),
      packet(GATKQ, { ...key, extras: numbers(0) }),
      packet(DELETEQ, key),
      packet(SETQ, { ...key, extras: never, value: '1' }),
      packet(APPENDQ, { ...key, value: '2' }),
      packet(INCREMENTQ, { ...key, extras: numbers(1n, 0n, 0) }),
      packet(SETQ, { ...key, extras: never, value: '1', cas: 99n }),
      packet(DELETEQ, key),
      packet(NOOP),
    ),
    [
      { opcode: DELETEQ, status: status.notFound, key: '' },
      { opcode: SETQ, status: status.exists, key: '' },
      { opcode: NOOP },
    ],
  );
  assert.deepEqual(bench.says(packet(GET, key), packet(GETK, key)), [
    { opcode: GET, status: status.notFound, key: '' },
    { opcode: GETK, status: status.notFound, key: 'k' },
  ]);
});

test('a version in the request must match that of the key', () => {
  const bench = new Bench();
  const [first] = bench.says(set('k', '1'));
  const cas = first?.cas ?? 0n;
  const failed = (opcode: number, code: number = status.exists): Partial<Packet> => ({
    opcode,
    status: code,
    key: '',
  });
  const other = { key: 'k', cas: cas + 7n };
  assert.deepEqual(
    bench.says(
      set('k', '2', other),
      packet(REPLACE, { ...other, extras: never }),
      packet(APPEND, { ...other, value: 'x' }),
      packet(INCREMENT, { ...other, extras: numbers(1n, 0n, 0) }),
      packet(DELETE, other),
      set('none', '2', { cas }),
      packet(ADD, { key: 'k', extras: never }),
      packet(REPLACE, { key: 'none', extras: never }),
      packet(APPEND, { key: 'none' }),
      set('k', '2', { cas }),
      packet(DELETE, { key: 'k', cas: cas + 1n }),
    ),
    [
      ...[SET, REPLACE, APPEND, INCREMENT, DELETE].map((opcode) => failed(opcode)),
      failed(SET, status.notFound),
      failed(ADD),
      failed(REPLACE, status.notFound),
      failed(APPEND, status.notStored),
      { opcode: SET, cas: 2n },
      { opcode: DELETE },
    ],
  );
});

test('incr and decr create a missing key unless the client opts out', () => {
  const bench = new Bench();
  const count = (opcode: number, by: bigint, initial: bigint, exptime: number): string =>
    packet(opcode, { key: 'n', extras: numbers(by, initial, exptime) });
  const answers = bench.says(
    count(INCREMENT, 5n, 3n, -1),
    count(INCREMENT, 5n, 3n, 100),
    count(INCREMENT, 5n, 3n, -1),
    count(DECREMENT, 9n, 3n, 0),
    count(DECREMENT, 0n, 3n, 0),
    set('n', String(2n ** 64n - 1n)),
    count(INCREMENT, 3n, 0n, 0),
    set('n', 'text'),
    count(INCREMENT, 1n, 0n, 0),
  );
  assert.deepEqual(
    answers.map(({ value, status }) => value ?? status),
    [
      status.notFound,
      numbers(3n),
      numbers(8n),
      numbers(0n),
      numbers(0n),
      undefined,
      numbers(2n),
      undefined,
      status.notANumber,
    ],
  );
});

test('touch and gat change the time to live and keep the version', () => {
  const bench = new Bench();
  bench.says(set('k', 'v', { extras: numbers(7, 0) }));
  const touch = (opcode: number, exptime: number): string =>
    packet(opcode, { key: 'k', extras: numbers(exptime) });
  const found = { cas: 1n, extras: numbers(7) };
  assert.deepEqual(bench.says(touch(TOUCH, 100)), [{ opcode: TOUCH, ...found }]);
  assert.equal(bench.service.get('k')?.expiresAtMs, bench.service.stampMs + 100_000);
  assert.deepEqual(bench.says(touch(GAT, 0), touch(GATK, -1), touch(GATK, 0), touch(TOUCH, 0)), [
    { opcode: GAT, ...found, value: 'v' },
    { opcode: GATK, ...found, value: 'v', key: 'k' },
    { opcode: GATK, status: status.notFound, key: 'k' },
    { opcode: TOUCH, status: status.notFound, key: '' },
  ]);
});

test('append, prepend, flush, version, stat and unknown commands get the expected replies', () => {
  const bench = new Bench();
  const append = [packet(APPEND, { key: 'k', value: 'c' }), packet(PREPEND, { key: 'k', value: 'a' })];
  assert.equal(bench.says(set('k', 'b'), ...append, packet(GET, { key: 'k' })).at(-1)?.value, 'abc');
  assert.deepEqual(bench.says(packet(FLUSH, { extras: numbers(0) }), packet(GET, { key: 'k' })), [
    { opcode: FLUSH },
    { opcode: GET, status: status.notFound, key: '' },
  ]);
  assert.deepEqual(bench.says(packet(VERSION)), [{ opcode: VERSION, value: '1.6.18' }]);
  const stats = bench.says(packet(STAT));
  const valueOf = (name: string): string | undefined => stats.find(({ key }) => key === name)?.value;
  assert.deepEqual([valueOf('pid'), valueOf('cmd_set'), valueOf('cmd_flush')], ['7', '3', '1']);
  assert.deepEqual(stats.at(-1), { opcode: STAT }, 'an empty packet ends the statistics');
  assert.deepEqual(bench.says(packet(STAT, { key: 'items' }), packet(STAT, { key: 'nothing' })), [
    { opcode: STAT, key: 'items:1:number', value: '3' },
    { opcode: STAT },
    { opcode: STAT, status: status.notFound, key: '' },
  ]);
  assert.deepEqual(bench.says(packet(SASL_AUTH, { key: 'PLAIN', value: '\0me\0secret' })), [
    { opcode: SASL_AUTH, status: status.unknownCommand, key: '' },
  ]);
});

test('quit closes the connection after earlier requests, and replies unless it is quiet', () => {
  for (const opcode of [QUIT, QUITQ]) {
    const bench = new Bench();
    const answers = bench.says(packet(GETK, { key: 'k' }), packet(opcode), packet(NOOP));
    assert.equal(answers.length, opcode === QUIT ? 2 : 1);
    assert.equal(bench.stream.ended, true);
  }
});

test('requests that arrive together form one batch of writes and one read', () => {
  const bench = new Bench();
  bench.send(set('a', '1') + set('b', '2') + packet(GETQ, { key: 'a' }) + packet(NOOP));
  assert.deepEqual(bench.service.waitingWrites, [2]);
  assert.equal(packets(bench.settle()).length, 4);
  assert.equal(bench.stream.writes, 2);
});

test('a client can distinguish "not executed" from an unknown outcome, even for a quiet request', () => {
  const bench = new Bench();
  const setQuietly = packet(SETQ, { key: 'k', extras: never });
  const answers = (): unknown[] => packets(bench.settle()).map(({ status, value }) => [status, value]);
  bench.send(setQuietly);
  bench.service.failOne(notApplied);
  assert.deepEqual(answers(), [[status.temporary, 'Not executed (OVERLOADED)']]);
  bench.send(setQuietly);
  bench.service.failOne(new KvraftError('NO_SPACE', 'full', { outcome: 'not-applied' }));
  assert.deepEqual(answers(), [[status.outOfMemory, 'Out of memory']]);
  bench.send(packet(GETQ, { key: 'k' }));
  bench.service.failOne(notApplied);
  assert.deepEqual(answers(), [[status.temporary, 'Not executed (OVERLOADED)']]);
  bench.send(setQuietly + packet(DELETE, { key: 'k' }));
  bench.service.failOne(unknown);
  assert.deepEqual(
    answers().map((answer) => (answer as unknown[])[0]),
    [status.internal],
  );
  assert.equal(bench.stream.ended, true, 'no request may overtake one that can still execute');
});

test('the first byte selects the text or the binary protocol', () => {
  const text = new MemcachedBench();
  text.send('set ', '\x80 0 0 1\r\nx\r\n');
  assert.equal(text.settle(), 'STORED\r\n');
  const late = new MemcachedBench();
  late.connection.stop();
  assert.equal(late.stream.ended, true);
});
