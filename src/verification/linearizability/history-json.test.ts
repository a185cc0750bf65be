import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { History, ModelName } from './history.ts';
import { formatHistory, parseHistory } from './history-json.ts';
import { generateHistory } from '#test/support/verification/linearizability/generator.js';
import { textOfBytes } from './text.ts';
import { sample } from '#test/support/full.js';

const parse = (...lines: (object | string)[]): History =>
  parseHistory(
    Buffer.from(lines.map((line) => (typeof line === 'string' ? line : JSON.stringify(line))).join('\n')),
  );

const get = {
  client: 'a',
  kind: 'get',
  key: 'x',
  callMs: 1,
  returnMs: 2,
  outcome: 'ok',
  result: { value: 'v' },
};
const put = { client: 'a', kind: 'put', key: 'x', value: 'v', callMs: 1, returnMs: 2, outcome: 'ok' };

test('a line is an operation, empty lines are skipped, notes are allowed', () => {
  const { operations, header } = parse({ ...put, client: 7, note: { any: 'thing' } }, '', '  ', get);
  assert.deepEqual(header, {});
  assert.deepEqual(operations, [
    { ...put, client: '7', result: { status: 'ok' } },
    { ...get, result: { status: 'ok', value: 'v' } },
  ]);
});

test('the first line can be a header with settings for the whole history', () => {
  const fields = { model: 'versioned', clockToleranceMs: 5, versionScope: 'key' };
  assert.deepEqual(parse({ format: 'kvraft-history', formatVersion: 1, ...fields }).header, fields);
});

test('an operation without a response needs no return time', () => {
  const { client, kind, key, value, callMs } = put;
  assert.deepEqual(parse({ client, kind, key, value, callMs, outcome: 'unknown' }).operations, [
    { client, kind, key, value, callMs, returnMs: null, outcome: 'unknown' },
  ]);
});

test('histories of every model survive a round trip', () => {
  for (const model of ['register', 'append', 'versioned'] satisfies ModelName[]) {
    const history = generateHistory({
      seed: 3,
      model,
      clients: 4,
      keys: 3,
      operations: 300,
      unknownRate: 0.1,
    });
    assert.deepEqual(parseHistory(Buffer.from([...formatHistory(history)].join(''))), history);
  }
});

test('every kind of operation survives a round trip', () => {
  const shape = { model: 'versioned', allKinds: true, clients: 4, keys: 3, operations: 500 } as const;
  const history = generateHistory({ seed: 4, ...shape, unknownRate: 0.1 });
  assert.deepEqual(parseHistory(Buffer.from([...formatHistory(history)].join(''))), history);
});

const batch = {
  ...get,
  kind: 'batch',
  ops: [
    { kind: 'check', version: 1 },
    { kind: 'append', value: 'a' },
  ],
};

test('invalid operations and impossible results are rejected', () => {
  const append = { ...put, kind: 'append' };
  const increment = { ...put, kind: 'increment', value: undefined, by: 1 };
  const check = { ...put, kind: 'check', value: undefined };
  const refused: [object, RegExp][] = [
    [{ ...append, when: 'absent' }, /"when" must be one of always, present/],
    [{ ...append, result: { status: 'not-found' } }, /cannot have the status "not-found"/],
    [{ ...increment, by: undefined }, /needs "by"/],
    [{ ...increment, by: '18446744073709551616' }, /from 0 to 2\^64 - 1/],
    [{ ...increment, by: -1 }, /from 0 to 2\^64 - 1/],
    [{ ...increment, initial: 1, result: { status: 'not-found' } }, /cannot have the status "not-found"/],
    [{ ...increment, result: { status: 'version-mismatch' } }, /cannot have the status "version-mismatch"/],
    [check, /either "version" or "when"/],
    [{ ...check, version: 1, when: 'absent' }, /either "version" or "when"/],
    [{ ...check, when: 'absent', result: { version: 1 } }, /cannot have "result.version"/],
    [{ ...check, version: 1, result: { status: 'exists' } }, /cannot have the status "exists"/],
    [{ ...batch, ops: [], result: {} }, /1 to 1000 operations/],
    [{ ...batch, ops: [{ kind: 'get' }], result: {} }, /"kind" must be one of/],
    [{ ...batch, ops: [{ kind: 'touch', key: 'y' }], result: {} }, /unknown field "key"/],
    [{ ...batch, result: { status: 'not-applied' } }, /needs "result.results"/],
    [{ ...batch, result: { results: [{}] } }, /one result for each operation/],
    [
      { ...batch, result: { results: [{ status: 'not-found' }, {}] } },
      /inconsistent with the batch status "ok"/,
    ],
    [
      { ...batch, result: { status: 'not-applied', results: [{}, { status: 'not-applied' }] } },
      /inconsistent with the batch status "not-applied"/,
    ],
  ];
  for (const [line, message] of refused) assert.throws(() => parse(line), message, JSON.stringify(line));
  const undone = { status: 'not-applied', results: [{ status: 'not-found' }, { status: 'not-applied' }] };
  assert.equal(parse({ ...batch, result: undone }).operations[0]?.result?.results?.length, 2);
});

const transaction = {
  client: 'a',
  kind: 'transaction',
  conditions: [{ key: 'x', version: 3 }],
  ifHeld: [{ kind: 'set', key: 'y', value: '1' }],
  otherwise: [
    { kind: 'getm', key: 'x' },
    {
      kind: 'transaction',
      conditions: [{ key: 'z', when: 'absent' }],
      ifHeld: [{ kind: 'delete', key: 'y' }],
    },
  ],
  callMs: 1,
  returnMs: 2,
  outcome: 'ok',
  result: {
    held: false,
    results: [
      { value: 'v', version: 4 },
      { held: true, results: [{ version: 5 }] },
    ],
  },
};

test('a transaction takes its keys from its conditions and steps, and has a result for each executed step', () => {
  const history = parse(transaction);
  assert.equal(history.operations[0]?.key, 'x');
  assert.deepEqual(parseHistory(Buffer.from([...formatHistory(history)].join(''))), history);
  const { conditions } = transaction;
  const refused: [object, RegExp][] = [
    [{ key: 'x' }, /its keys belong in its conditions and steps/],
    [{ conditions: [], ifHeld: [], otherwise: [] }, /needs a condition or a step/],
    [{ conditions: [{ key: 'x' }] }, /either "version", "value" or "when"/],
    [{ conditions: [{ ...conditions[0], when: 'present' }] }, /either "version", "value" or "when"/],
    [{ ifHeld: [{ kind: 'append', key: 'y', value: '1' }] }, /"kind" must be one of/],
    [{ ifHeld: [{ kind: 'set', key: 'y', value: '1', when: 'absent' }] }, /unknown field "when"/],
    [{ result: {} }, /needs "result.held"/],
    [{ result: { held: true, results: [] } }, /one result for each step/],
  ];
  for (const [fields, message] of refused)
    assert.throws(() => parse({ ...transaction, ...fields }), message, JSON.stringify(fields));
});

test('any bytes survive as keys and values', async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), fc.uint8Array(), fc.string({ unit: 'binary' }), (key, value, client) => {
      const operation = { client: `c${client}`, kind: 'put', callMs: 0, returnMs: 1, outcome: 'ok' } as const;
      const texts = { key: textOfBytes(key), value: textOfBytes(value) };
      const history: History = {
        header: {},
        operations: [{ ...operation, ...texts, result: { status: 'ok' } }],
      };
      assert.deepEqual(parseHistory(Buffer.from([...formatHistory(history)].join(''))), history);
    }),
    { seed: 1, numRuns: sample(300) },
  );
});

test('base64 of valid UTF-8 parses to the same text', () => {
  const base64 = Buffer.from('é').toString('base64');
  assert.deepEqual(parse({ ...put, value: { base64 } }).operations, parse({ ...put, value: 'é' }).operations);
});

const faults: [name: string, line: object | string, message: RegExp][] = [
  ['invalid JSON', '{"client":', /line 2: not JSON/],
  ['not an object', '[1]', /line 2: the line must be an object/],
  ['unknown kind', { ...put, kind: 'incr' }, /line 2: "kind" must be one of put, append, prepend, get/],
  ['unknown field', { ...put, colour: 'red' }, /line 2: unknown field "colour" in a put/],
  ['field of another kind', { ...put, version: 3 }, /unknown field "version" in a put/],
  ['prototype', '{"__proto__":{"kind":"put"},"kind":"put","callMs":1}', /unknown field "__proto__"/],
  ['missing value', { ...put, value: undefined }, /a put needs "value"/],
  ['missing key', { ...put, key: undefined }, /"key" must be a string/],
  ['key that is a number', { ...put, key: 3 }, /"key" must be a string/],
  ['no client', { ...put, client: '' }, /"client" must be/],
  ['time that is text', { ...put, callMs: '1' }, /"callMs" must be a number of milliseconds/],
  [
    'infinite time',
    '{"client":"a","kind":"get","key":"x","callMs":1e999,"outcome":"unknown"}',
    /"callMs" must be/,
  ],
  ['return before call', { ...put, returnMs: 0.5 }, /"returnMs" must not be less than 1/],
  ['ok without return', { ...put, returnMs: null }, /needs "returnMs"/],
  ['unknown outcome', { ...put, outcome: 'maybe' }, /"outcome" must be one of ok, fail, unknown/],
  ['result of a failure', { ...put, outcome: 'fail', result: {} }, /only an "ok" operation/],
  ['read without value', { ...get, result: {} }, /needs "result.value"/],
  [
    'value of a missing key',
    { ...get, result: { status: 'not-found', value: 'v' } },
    /cannot have "result.value"/,
  ],
  ['impossible status', { ...put, result: { status: 'exists' } }, /this put cannot have the status "exists"/],
  [
    'set that exists',
    { ...put, kind: 'set', result: { status: 'exists' } },
    /cannot have the status "exists"/,
  ],
  ['getm without version', { ...get, kind: 'getm' }, /a getm needs "result.version"/],
  ['version of a put', { ...put, result: { version: 2 } }, /this put cannot have "result.version"/],
  ['ttl of a put', { ...put, result: { ttlMs: 2 } }, /"result.ttlMs" is only allowed for reads/],
  ['version 0', { ...put, kind: 'cas', version: 0 }, /a version must be an integer/],
  ['large version', { ...put, kind: 'cas', version: 2 ** 53 }, /a version must be an integer/],
  ['negative ttl', { ...put, kind: 'set', ttlMs: -1 }, /"ttlMs" must not be less than 0/],
  ['lone surrogate', { ...put, value: '\ud800' }, /"value" has a lone surrogate/],
  ['bad base64', { ...put, value: { base64: '=a' } }, /"value" is not base64/],
  ['second header', { format: 'kvraft-history', formatVersion: 1 }, /"kind" must be one of/],
];
for (const [name, line, message] of faults) {
  test(`rejected with the line number: ${name}`, () => {
    assert.throws(() => parse(get, line, get), { code: 'INVALID_ARGUMENT', message });
  });
}

test('rejected with the line number: a header of another format or version', () => {
  assert.throws(() => parse({ format: 'other' }), { message: /line 1: "format" must be/ });
  assert.throws(() => parse({ format: 'kvraft-history', formatVersion: 2 }), {
    message: /line 1: "formatVersion"/,
  });
});

test('rejected with the line number: invalid UTF-8', () => {
  const bytes = Buffer.concat([Buffer.from(`${JSON.stringify(put)}\n`), Buffer.of(0xff), Buffer.from('\n')]);
  assert.throws(() => parseHistory(bytes), { code: 'INVALID_ARGUMENT', message: 'line 2: not UTF-8' });
});
