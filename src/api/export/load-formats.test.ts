import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkSource, type CheckedSource, type LoadFormat } from './load-formats.ts';
import type { LineBytes } from './load-line.ts';
import { savedForms, unsupportedForms } from '#test/support/common/input/saved-forms.js';

function check(file: string | Buffer, format?: LoadFormat): Promise<CheckedSource> {
  const bytes = Buffer.from(file);
  async function* read(offset: number): AsyncGenerator<Buffer> {
    for (let at = offset; at < bytes.length; at += 101) yield bytes.subarray(at, at + 101);
  }
  return checkSource({ name: 'f', read }, format);
}

const textOf = (bytes: LineBytes): string =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes.base64, 'base64').toString();

async function load(file: string | Buffer, format?: LoadFormat): Promise<string[][]> {
  const pairs: string[][] = [];
  for await (const { operation } of (await check(file, format)).entries())
    if (operation?.op === 'put') pairs.push([textOf(operation.key), textOf(operation.value)]);
  return pairs;
}

const pairs: [string, string][] = [
  [' Müller ', 'a\r\n"]}\\'],
  ['empty', ''],
  ['k', 'test'],
];
const base64 = (text: string): string => Buffer.from(text).toString('base64');
const own = pairs.map(([key, value]) => ({ key, value }));
const consul = pairs.map(([key, value]) => ({ key, flags: 0, value: base64(value) }));
const kvs = pairs.map(([key, value]) => ({
  key: base64(key),
  create_revision: 2,
  mod_revision: 2,
  version: 1,
  ...(value !== '' && { value: base64(value) }),
}));
const dump = { header: { revision: 4 }, kvs, count: 3 };
const compact = (...values: unknown[]): string =>
  values.map((value) => `${JSON.stringify(value)}\n`).join('');
const indented = (...values: unknown[]): string =>
  values.map((value) => `${JSON.stringify(value, null, '\t')}\n`).join('');

const files = {
  'JSON Lines': compact(...own),
  'indented objects': indented(...own),
  'an array on one line': compact(own),
  'an indented array with a trailing comma': indented(own).replace(/\n]/, ',\n]'),
  'a Consul export': indented(consul),
  'concatenated Consul exports': compact(consul.slice(0, 1), [], consul.slice(1)),
  'an etcd dump': compact(dump),
  'an etcd dump with sorted fields': indented({ count: 3, header: {}, kvs }),
  'the entries of an etcd dump as lines': compact(...kvs),
};

for (const [kind, text] of Object.entries(files)) {
  test(`${kind}: every way of saving the file gives the same keys, or an error with the cause`, async () => {
    for (const [form, bytes] of savedForms(text)) assert.deepEqual(await load(bytes), pairs, form);
    for (const [message, bytes] of unsupportedForms(text)) await assert.rejects(load(bytes), { message });
    const line = text.split('\n').findIndex((each) => each.includes('ü')) + 1;
    if (line > 0)
      await assert.rejects(load(Buffer.from(text, 'latin1')), {
        message: new RegExp(`^f:${line}: invalid UTF-8`),
      });
  });
}

test('the output of etcdctl 3.5 loads, with warnings about leases and missing keys', async () => {
  const header = '"header":{"cluster_id":14841639068965178418,"revision":4,"raft_term":2}';
  const entry =
    '{"key":"bC/DqQ==","create_revision":4,"mod_revision":4,"version":1,"value":"eA==","lease":7587899834756146693}';
  const file = `{${header},"kvs":[${entry}],"more":true,"count":3}\n`;
  assert.deepEqual(await load(file), [['l/é', 'x']]);
  assert.match((await check(file)).warnings.join('\n'), /only the first keys.*\n.*\(1\) will not expire/);
  assert.deepEqual((await check(compact(dump))).warnings, []);
  for (const empty of [`{${header}}`, '[]', '\r\n', ''])
    assert.deepEqual((await check(empty)).warnings, ['f has no entries']);
});

test('a file that only resembles a Consul export needs a format', async () => {
  const reordered = consul.map(({ key, flags, value }) => ({ key, value, flags }));
  const literal = consul.map(({ key, value }) => [key, value]);
  for (const file of [compact(...consul), indented(...consul), compact(reordered)]) {
    await assert.rejects(load(file), { message: /^f:1: .*Consul export; specify the format/ });
    assert.deepEqual(await load(file, 'consul'), pairs);
    assert.deepEqual(await load(file, 'kvraft'), literal);
  }
  const edited = compact([...consul, { key: 'added', flags: 0, value: 'plain text' }]);
  await assert.rejects(load(edited), /specify the format/);
  await assert.rejects(load(edited, 'consul'), /"value" must be base64, got "plain text"/);
  assert.deepEqual(await load(compact(...reordered)), literal, 'the field order of kvraft export');
});

test('an invalid file is refused with the line and the cause', async () => {
  const entry = '{"key": "k", "value": "v"}';
  const cases: [string, RegExp][] = [
    ['REDIS0011', /^f:1: this is an RDB file/],
    [`[\n${entry}\n${entry}]`, /^f:3: not JSON: expected "," or "]", but found "{"/],
    [`[\n${entry},\n`, /^f:3: not JSON: expected a value, but the file ends/],
    [`[\n${entry},,]`, /^f:2: not JSON: expected a value, but found ","/],
    ['[\n{"key":\n"k"', /^f:2: not JSON: the file ends inside/],
    ['[{\n"key": "k\n"}]', /^f:2: not JSON: a string is not closed/],
    [`[${entry}]\nend`, /^f:2: not JSON: expected "\["/],
    [`[${entry},\n5]`, /^f:2: not an object/],
    ['{\n"greeting": "hello"\n}', /^f:1: unknown field "greeting"; an entry looks like/],
    ['{"header": {},\n"events": []}', /^f:2: unknown field "events" in an etcd response/],
    [compact({ kvs: [kvs[1]] }), /^f:1: no key has a value.*--keys-only/],
    [compact([{ ...consul[0], flags: 2 ** 61 }]), /flags of " Müller " need more than 32 bits/],
    [
      compact([consul[0], { ...consul[0], flags: null }]),
      /"flags" must be an unsigned 32-bit integer, got null/,
    ],
    [compact([consul[0], { ...consul[0], namespace: 'b' }]), /several namespaces/],
    ['kvraft backup 1\n', /^f:1: the file is a backup: use kvraft restore/],
  ];
  for (const [file, message] of cases)
    await assert.rejects(load(file), { code: 'INVALID_ARGUMENT', message }, file);
  assert.deepEqual(await load(compact({ kvs: [kvs[1]] }), 'etcd'), [['empty', '']]);
});
