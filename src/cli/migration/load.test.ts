import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { limits } from '../../common/limits.ts';
import type { Client } from '../../client/index.ts';
import { startTestCluster, type TestCluster } from '../../verification/testing/index.ts';
import * as loading from '../../api/transfer/load.ts';
import { keyStoreOf } from '../../client/key-store.ts';
import { loadSource } from './line-reader.ts';
import { entryJson } from '../keys/output.ts';
import { largeCase } from '#test/support/full.js';

let directory: string;
let cluster: TestCluster;
let client: Client;
before(async () => {
  directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  cluster = await startTestCluster({ servers: 1 });
  client = await cluster.client();
});
after(async () => {
  await cluster.close();
  rmSync(directory, { recursive: true, force: true });
});

type LoadResult = loading.LoadResult;

async function loadFile(
  user: Client,
  file: { readonly path: string; readonly name: string },
  { signal, ...options }: Omit<loading.LoadOptions, 'repeat'> & { readonly signal: AbortSignal },
): Promise<LoadResult> {
  const checked = await loading.checkFile(loadSource(file), { signal, hash: createHash('sha256') });
  return loading.loadFile(keyStoreOf(user, signal), checked, { ...options, repeat: 'repeat it' });
}

function load(...lines: readonly object[]): Promise<LoadResult> {
  return loadUnder(new AbortController().signal, ...lines);
}

function loadUnder(signal: AbortSignal, ...lines: readonly object[]): Promise<LoadResult> {
  const path = join(directory, 'lines.jsonl');
  writeFileSync(path, lines.map((line) => `${JSON.stringify(line)}\n`).join(''));
  return loadFile(
    client,
    { path, name: 'lines.jsonl' },
    { again: false, signal, onProgress: () => undefined },
  );
}

test('exported keys are loaded with their flags, and leased keys get a TTL', async () => {
  const lease = await client.lease({ ttl: 60_000 });
  await client.put('backup/lock', '', { lease });
  await client.put('backup/packed', 'x', { flags: 2 ** 31 });
  const lines: object[] = [];
  for await (const entry of client.range({ prefix: 'backup/' })) lines.push(entryJson(entry));
  await client.put('backup/packed', 'changed');
  await load(...lines);
  await lease.revoke();
  const [lock, packed] = await client.getMany(['backup/lock', 'backup/packed']);
  assert.ok(typeof lock?.ttl === 'number', 'the key outlives its lease but has a TTL');
  assert.deepEqual([packed?.string(), packed?.flags, packed?.ttl], ['x', 2 ** 31, null]);
});

test('a batch with too many appends to a large value is split', largeCase, async () => {
  const value = 'x'.repeat(100_000);
  await client.put('log', value);
  const tails = Array.from({ length: 700 }, (_, i) => `${i};`);
  const lines = tails.map((tail) => ({ op: 'append', key: 'log', value: tail }));
  assert.equal((await load(...lines)).lines, 700);
  assert.equal((await client.get('log'))?.string(), value + tails.join(''));
});

test('keys and values above the limits for new writes can be loaded', async () => {
  const [key, value] = ['k'.repeat(limits.keyBytesMax + 1), 'x'.repeat(limits.valueBytesMax + 1)];
  await load({ key, value });
  assert.equal((await client.get(key))?.string(), value);
  await assert.rejects(client.put(key, 'x'), { code: 'TOO_LARGE' });
  await assert.rejects(client.put('k', value), { code: 'TOO_LARGE' });
  assert.deepEqual(await client.delete(key), { deleted: true });
});

test('deleting a key above the absolute size limit fails with TOO_LARGE', async () => {
  await assert.rejects(client.delete('k'.repeat(limits.keyBytesCeiling + 1)), { code: 'TOO_LARGE' });
});

test(
  'an oversized value is reported with its line number, after the preceding lines are loaded',
  largeCase,
  async () => {
    const long = 'x'.repeat(limits.valueBytesCeiling + 1);
    await assert.rejects(load({ key: 'short', value: 'x' }, { key: 'long', value: long }), {
      code: 'TOO_LARGE',
      message:
        /lines\.jsonl:2: a value of 16777217 bytes exceeds the limit of 16777216; .*loaded up to line 1$/,
    });
    assert.equal((await client.get('short'))?.string(), 'x');
  },
);

test('an interruption during validation fails with ABORTED', async () => {
  await assert.rejects(loadUnder(AbortSignal.abort(), { key: 'k', value: 'v' }), { code: 'ABORTED' });
});

function loadBytes(bytes: Buffer): Promise<LoadResult> {
  const path = join(directory, 'bytes.jsonl');
  writeFileSync(path, bytes);
  const { signal } = new AbortController();
  return loadFile(
    client,
    { path, name: 'bytes.jsonl' },
    { again: false, signal, onProgress: () => undefined },
  );
}

test('nothing is loaded from a file with an invalid encoding in a later batch', async () => {
  const good = '{"key":"early","value":"v"}\n'.repeat(600);
  for (const bad of ['"key":"M\xfcller"', '"key":"\\udc00"', '"keyBase64":"QUJDR"']) {
    await assert.rejects(loadBytes(Buffer.from(`${good}{${bad},"value":"v"}`, 'latin1')), {
      code: 'INVALID_ARGUMENT',
      message: /^bytes\.jsonl:601: .*; nothing was loaded$/,
    });
  }
  assert.equal(await client.get('early'), null);
});

test('files with a byte order mark and CRLF are loaded', async () => {
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await loadBytes(Buffer.from(`\ufeff{"key":"Müller","value":"${encoding}"}\r\n`, encoding));
    assert.equal((await client.get('Müller'))?.string(), encoding);
  }
});

test('a load of a one-line dump resumes after the last batch that was applied', largeCase, async () => {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const kvs = Array.from({ length: 1_200 }, (_, i) => ({
    key: base64(`dump/${i}`),
    mod_revision: 2,
    value: base64('v'),
  }));
  const path = join(directory, 'dump.json');
  writeFileSync(path, JSON.stringify({ header: {}, kvs, count: kvs.length }));
  const run = (onProgress: (bytes: number) => void, signal: AbortSignal): Promise<LoadResult> =>
    loadFile(client, { path, name: 'dump.json' }, { again: false, signal, onProgress });
  const stop = new AbortController();
  const interrupted = run((bytes) => void (bytes > 0 && stop.abort()), stop.signal);
  await assert.rejects(interrupted, { code: 'ABORTED', message: /loaded up to byte \d+$/ });
  await client.put('dump/499', 'changed');
  const { lines, format } = await run(() => undefined, new AbortController().signal);
  assert.deepEqual([lines, format], [700, 'etcd']);
  const entries = await client.getMany(['dump/0', 'dump/499', 'dump/500', 'dump/1199']);
  assert.deepEqual(
    entries.map((entry) => entry?.string()),
    ['v', 'changed', 'v', 'v'],
  );
});
