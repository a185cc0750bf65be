import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { KvraftError } from '../../common/errors.ts';
import { FRAME_HEADER_BYTES, FrameDecoder } from '../../common/frame.ts';
import { publicOps } from '#test/support/state/op-arbitraries.js';
import { decodeAnswer, decodeHello, encodeHello, encodeRefusal, encodeWelcome } from './rpc-handshake.ts';
import { rpcLimits } from './rpc-limits.ts';
import { batchVerdicts, decodeReply, encodeReply, parseReply } from './rpc-replies.ts';
import { decodeRequest, encodeRequest, type RpcRequest } from './rpc-requests.ts';
import { soak } from '#test/support/full.js';

const run = { seed: 20_251, numRuns: soak ? 20_000 : 300 };

const uint = fc.oneof(fc.nat(300), fc.maxSafeInteger().map(Math.abs));
const id = uint.map((id) => Math.max(1, id));
const bytes = fc.uint8Array({ maxLength: 40 }).map((array) => Buffer.from(array));
const key = fc
  .uint8Array({ minLength: 1, maxLength: 20 })
  .map((array) => Buffer.from(array).toString('latin1'));
const text = fc.oneof(fc.constant(''), key);
const nullable = <T>(arbitrary: fc.Arbitrary<T>): fc.Arbitrary<T | null> =>
  fc.option(arbitrary, { nil: null });
/** Increments of up to 2^53 − 1 can be encoded. */
const by = uint.map(BigInt);
const op = publicOps({
  key,
  value: bytes,
  flags: fc.nat(),
  ttlMs: uint,
  version: uint,
  by,
  lease: uint,
});

const request: fc.Arbitrary<RpcRequest> = fc.oneof(
  fc.constantFrom(
    { type: 'register' as const },
    { type: 'status' as const },
    { type: 'ping' as const },
    { type: 'cancel' as const },
  ),
  fc.record({ type: fc.constantFrom('keep-alive' as const, 'end-session' as const), session: uint }),
  fc.record(
    {
      type: fc.constant('batch' as const),
      session: uint,
      number: uint,
      lowest: uint,
      atomic: fc.boolean(),
      ops: fc.array(op, { maxLength: 5 }),
      fence: nullable(fc.record({ lock: key, token: uint })),
      bringsBack: fc.boolean(),
    },
    { requiredKeys: ['type', 'session', 'number', 'lowest', 'atomic', 'ops', 'fence'] },
  ),
  fc.record({
    type: fc.constant('get' as const),
    stale: fc.boolean(),
    keys: fc.array(text, { maxLength: 5 }),
  }),
  fc.record({
    type: fc.constant('range' as const),
    stale: fc.boolean(),
    start: text,
    end: nullable(text),
    reverse: fc.boolean(),
    entriesMax: uint,
    keysOnly: fc.boolean(),
  }),
  fc.record({ type: fc.constant('range-next' as const), range: uint, entriesMax: uint }),
  fc.record({ type: fc.constant('range-close' as const), range: uint }),
  fc.record(
    { type: fc.constant('watch' as const), prefix: text, from: uint, scope: uint, previous: fc.boolean() },
    { requiredKeys: ['type', 'prefix', 'from', 'scope'] },
  ),
  fc.record({ type: fc.constant('login' as const), user: text, password: text }),
  fc.record({ type: fc.constant('login' as const), token: text }),
  fc.record({ type: fc.constant('set-name' as const), name: fc.string({ minLength: 1 }) }),
  fc.record({ type: fc.constant('access' as const), after: text }),
);

const payloadOf = (frame: Buffer): Buffer => frame.subarray(FRAME_HEADER_BYTES);

/** Converts the bytes in a decoded value to text, for comparison. */
const plain = (value: unknown): unknown =>
  JSON.parse(
    JSON.stringify(value, (_, field: unknown) => {
      if (typeof field === 'bigint') return `${field}n`;
      return field instanceof Uint8Array ? Buffer.from(field).toString('hex') : field;
    }).replaceAll(/\{"type":"Buffer","data":\[([\d,]*)\]\}/g, (_, list: string) =>
      JSON.stringify(Buffer.from(list === '' ? [] : list.split(',').map(Number)).toString('hex')),
    ),
  );

test('requests survive an encode and decode round trip', async () => {
  await fc.assert(
    fc.property(id, request, (id, request) => {
      assert.deepEqual(plain(decodeRequest(payloadOf(encodeRequest(id, request)))), plain({ id, request }));
    }),
    run,
  );
});

test('replies survive an encode and decode round trip', async () => {
  const record = fc.record({ version: uint, ttlMs: uint, flags: fc.nat(), value: bytes });
  const entries = fc.array(
    fc.tuple(text, record).map(([key, record]) => ({ key, ...record })),
    { maxLength: 3 },
  );
  const change = { version: uint, key: text, previous: nullable(record) };
  const event = fc.oneof(
    fc.record(
      { ...change, type: fc.constant('put' as const), record },
      { requiredKeys: ['version', 'key', 'type', 'record'] },
    ),
    fc.record(
      {
        ...change,
        type: fc.constantFrom('delete' as const, 'expire' as const, 'flush' as const),
        record: fc.constant(null),
      },
      { requiredKeys: ['version', 'key', 'type', 'record'] },
    ),
  );
  const result = fc.record({ status: fc.constantFrom('ok' as const, 'fenced' as const), version: uint });
  await fc.assert(
    fc.property(
      id,
      fc.array(nullable(record), { maxLength: 3 }),
      fc.record(
        { range: uint, version: uint, entries, isPartial: fc.boolean() },
        { requiredKeys: ['range', 'version', 'entries'] },
      ),
      fc.record({ next: uint, events: fc.array(event, { maxLength: 3 }) }),
      fc.constantFrom(...batchVerdicts),
      fc.array(result, { maxLength: 3 }),
      (id, records, range, watch, verdict, results) => {
        const check = (frame: Buffer, parse: keyof typeof parseReply, value: unknown): void => {
          const reply = decodeReply(payloadOf(frame));
          assert(reply.fields !== null && reply.id === id);
          assert.deepEqual(plain(parseReply[parse](reply.fields)), plain(value));
        };
        check(encodeReply.get(id, records), 'get', records);
        check(encodeReply.range(id, range), 'range', range);
        check(encodeReply.watch(id, watch), 'watch', watch);
        check(encodeReply.batch(id, verdict, results), 'batch', { verdict, results });
        check(encodeReply.ping(id, null), 'ping', null);
        check(encodeReply.keepAlive(id, true), 'keepAlive', true);
        check(encodeReply.register(id, 1, 2), 'register', { session: 1, ttlMs: 2 });
      },
    ),
    run,
  );
});

test('a snapshot has a draft only if its release is not final', () => {
  const final = { backup: 1, index: 2, term: 3, timeMs: 4, stampMs: 5, version: 6, release: 7 };
  for (const snapshot of [final, { ...final, draft: 8 }]) {
    const { fields } = decodeReply(payloadOf(encodeReply.snapshot(1, snapshot)));
    assert(fields !== null);
    assert.deepEqual(parseReply.snapshot(fields), snapshot);
  }
});

test('errors, refusals and statuses survive an encode and decode round trip', () => {
  const error = {
    code: 'TIMEOUT',
    message: 'why',
    outcome: 'unknown',
    retryable: true,
    leaderId: 3,
  } as const;
  for (const each of [error, { ...error, index: 4 }])
    assert.deepEqual(decodeReply(payloadOf(encodeReply.error(9, each))), {
      id: 9,
      fields: null,
      error: each,
    });
  const refusal = { code: 'OVERLOADED', message: 'full', retryable: true };
  assert.deepEqual(decodeAnswer(payloadOf(encodeRefusal(refusal))), { kind: 'refusal', refusal });
  const status = {
    clusterId: 'ab'.repeat(16),
    serverId: 1,
    leaderId: null,
    term: 2,
    commitIndex: 3,
    lastApplied: 3,
    version: 4,
    keys: 5,
    stateHash: 'f'.repeat(16),
    servers: [{ id: 1, host: 'h', port: 1 }],
  };
  const { fields } = decodeReply(payloadOf(encodeReply.status(1, status)));
  assert(fields !== null);
  assert.deepEqual(parseReply.status(fields), status);
});

test('only the version is decoded from a hello of another protocol version', () => {
  const hello = payloadOf(encodeHello({ version: 9, features: 0, clusterId: '' }));
  assert.equal(decodeHello(hello).version, 9);
});

/** Runs a decoder on arbitrary bytes. It must return a value or throw `PROTOCOL`. */
function harmless(decode: () => unknown): void {
  try {
    decode();
  } catch (error) {
    assert(error instanceof KvraftError && error.code === 'PROTOCOL', String(error));
  }
}

test('random bytes and mutated messages either decode or throw PROTOCOL', async () => {
  const welcome = encodeWelcome({
    features: 0,
    clusterId: 'ab'.repeat(16),
    serverId: 0,
    leaderId: null,
    servers: [{ id: 0, host: 'h', port: 1 }],
    keyBytesMax: 1,
    valueBytesMax: 1,
  });
  const messages = fc.oneof(
    fc.tuple(id, request).map(([id, request]) => payloadOf(encodeRequest(id, request))),
    fc.constantFrom(
      payloadOf(welcome),
      payloadOf(encodeHello({ version: 1, features: 0, clusterId: '' })),
      payloadOf(
        encodeReply.watch(1, { next: 2, events: [{ version: 1, type: 'delete', key: 'k', record: null }] }),
      ),
      payloadOf(encodeReply.range(1, { range: 0, version: 1, entries: [] })),
    ),
  );
  const harmed = fc
    .tuple(messages, fc.nat(), fc.uint8Array({ maxLength: 4 }), fc.nat(4))
    .map(([message, at, put, drop]) => {
      const offset = at % (message.length + 1);
      return Buffer.concat([message.subarray(0, offset), put, message.subarray(offset + drop)]);
    });
  const anything = fc.oneof(
    harmed,
    fc.uint8Array({ maxLength: 60 }).map((array) => Buffer.from(array)),
  );
  await fc.assert(
    fc.property(anything, (payload) => {
      harmless(() => decodeRequest(payload));
      harmless(() => decodeHello(payload));
      harmless(() => decodeAnswer(payload));
      for (const parse of Object.values(parseReply)) {
        harmless(() => {
          const { fields } = decodeReply(payload);
          if (fields !== null) parse(fields);
        });
      }
    }),
    { ...run, numRuns: run.numRuns * 4 },
  );
});

test('frames are decoded correctly at any chunk boundaries', async () => {
  await fc.assert(
    fc.property(
      fc.array(request, { minLength: 1, maxLength: 6 }),
      fc.array(fc.nat(), { maxLength: 8 }),
      (requests, cuts) => {
        const stream = Buffer.concat(requests.map((request, i) => encodeRequest(i + 1, request)));
        const offsets = [...cuts.map((cut) => cut % stream.length), stream.length].sort((a, b) => a - b);
        const decoder = new FrameDecoder(rpcLimits.frameBytesMax);
        const ids: number[] = [];
        let from = 0;
        for (const to of offsets) {
          decoder.push(Buffer.from(stream.subarray(from, to)));
          for (let payload = decoder.next(); payload !== null; payload = decoder.next()) {
            ids.push(decodeRequest(payload).id);
          }
          from = to;
        }
        assert.deepEqual(
          ids,
          requests.map((_, i) => i + 1),
        );
        assert.equal(decoder.announcedBytes, 0);
      },
    ),
    run,
  );
});
