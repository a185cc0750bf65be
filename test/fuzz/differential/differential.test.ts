import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { isEnum, messageIn, type Message } from '#dist/server/protocols/etcd/wire/message.js';
import { isFields, itemsOf, type Fields } from './codec.ts';
import { compare } from './compare.ts';
import { methods } from './endpoint.ts';
import { shrink } from './shrink.ts';
import { CI_SEEDS, drawSequence, showStep, type Step } from './steps.ts';
import { RevisionMap } from './translation.ts';

/** etcd would ignore a field that only kvraft has. */
const isExtension = (name: string): boolean => name.startsWith('kvraft_');

/** Adds the names of all fields and enum values of a message type. */
function addSchema(message: Message, names: Set<string>): void {
  for (const field of message.fields) {
    const name = `${message.name}.${field.name}`;
    if (names.has(name) || isExtension(field.name)) continue;
    names.add(name);
    if (isEnum(field.kind)) for (const value of field.kind.names) names.add(`${name}=${value}`);
    const inner = messageIn(field);
    if (inner !== null) addSchema(inner, names);
  }
}

function addDrawn(message: Message, fields: Fields, names: Set<string>): void {
  for (const [key, value] of Object.entries(fields)) {
    const field =
      message.fields.find(({ name }) => name === key) ?? assert.fail(`${message.name} has no ${key}`);
    for (const item of itemsOf(value)) {
      names.add(`${message.name}.${key}`);
      if (isEnum(field.kind)) names.add(`${message.name}.${key}=${item as string}`);
      const inner = messageIn(field);
      if (inner !== null && isFields(item) && !('kind' in item)) addDrawn(inner, item, names);
    }
  }
}

test('the seeds of CI draw every method, every field and every enum value', () => {
  const expected = new Set<string>();
  for (const [name, { request }] of methods) {
    expected.add(name);
    addSchema(request, expected);
  }
  const drawn = new Set<string>();
  for (let seed = 0; seed < CI_SEEDS; seed++) {
    for (const { method, request } of drawSequence(createPrng(seed), seed).steps) {
      drawn.add(method);
      const type = methods.get(method)?.request;
      if (type !== undefined) addDrawn(type, request as Fields, drawn);
    }
  }
  assert.deepEqual(
    [...expected].filter((name) => !drawn.has(name)),
    [],
  );
});

test('revisions may have gaps, but must keep their order and their identity', () => {
  const revisions = new RevisionMap();
  const paths = (etcd: bigint, kvraft: bigint): string[] =>
    compare({ kv: { mod_revision: etcd } }, { kv: { mod_revision: kvraft } }, revisions).map(
      ({ path }) => path,
    );
  assert.deepEqual([paths(2n, 4n), paths(4n, 9n), paths(2n, 4n)], [[], [], []]);
  for (const [etcd, kvraft] of [
    [2n, 5n],
    [3n, 4n],
    [3n, 9n],
    [5n, 9n],
    [-1n, 1n],
  ] as const)
    assert.deepEqual(paths(etcd, kvraft), ['kv.mod_revision'], `${etcd} and ${kvraft}`);
  assert.deepEqual(paths(3n, 7n), []);
  assert.deepEqual([revisions.lowest(3n), revisions.exact(3n), revisions.highest(3n)], [5n, 7n, 8n]);
});

test('a failing sequence shrinks to the steps and fields that matter', async () => {
  const { steps } = drawSequence(createPrng(7), 7);
  const put: Step = { method: 'Put', request: { key: 'x', value: '1', prev_kv: true }, user: 'bob' };
  const ops = [{ request_range: { key: 'a' } }, { request_range: { key: 'x', limit: 1n } }];
  const txn: Step = { method: 'Txn', request: { success: ops, failure: ops.slice(0, 1) } };
  const sequence = { isFresh: true, steps: steps.toSpliced(70, 0, txn).toSpliced(20, 0, put) };
  const shrunk = await shrink(sequence, async ({ steps }) =>
    /Put {key: "x".*Txn.*"x"/.test(steps.map(showStep).join()),
  );
  assert.equal(shrunk.isFresh, false);
  assert.deepEqual(shrunk.steps.map(showStep), [
    'Put {key: "x"}',
    'Txn {success: [{request_range: {key: "x"}}]}',
  ]);
});
