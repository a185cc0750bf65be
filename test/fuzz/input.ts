import assert from 'node:assert/strict';
import { KvraftError } from '#dist/common/errors.js';
import { credentialsLines } from '#dist/common/input/credentials.js';
import { checkSource, type LoadFormat } from '#dist/api/export/load-formats.js';
import type { LineBytes } from '#dist/api/export/load-line.js';
import { parseBytes } from '#dist/common/input/parse-bytes.js';
import { parseDuration } from '#dist/common/input/parse-duration.js';
import { decodePem } from '#dist/common/input/pem.js';
import { decodeLeniently } from '#dist/common/input/text.js';
import type { Prng } from '#dist/base/prng.js';
import { parseConfig } from '#dist/server/config/config.js';
import { chunks, mutate, pick, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';

const WORDS = [
  '"',
  '\\',
  '[',
  ']',
  '{',
  '}',
  ',',
  ':',
  ' ',
  '\r',
  '\n',
  '\0',
  'ü',
  '\u0a22',
  '\u5d0a',
  '😀',
  '\ufeff',
  '0',
  '-',
];

const OTHER_FILES = [
  '{"path": "a", // b\n"auditLog": {"file": "c", "reads": ["d"]}, "requestTimeoutMs": "1s",\n"servers": [{"Id": 0, "ClientPort": 1, "LogPort": 2, "listen": ["rpc:3"]}]}',
  '# a\na:1 kvraft_a_b\n* ada a password\n',
  '-----BEGIN CERTIFICATE-----\nQUJD\nREVG\n-----END CERTIFICATE-----\n',
  '1h30m',
  '1.5 GiB',
];

type Pair = readonly [key: string, value: string];

export const inputProtocol: FuzzProtocol = {
  name: 'input',
  about:
    'load files yield their entries in every format, layout and encoding; damaged files of any kind fail with their name',
  async run(prng) {
    const word = (): string => repeat(prng.below(6), () => pick(prng, WORDS)).join('');
    const pairs = repeat(prng.below(5), (): Pair => [word(), word()]);
    const format = pick(prng, ['kvraft', 'consul', 'etcd'] as const);
    const text = loadFile(prng, pairs, format);
    assert.deepEqual(await load(prng, encode(prng, text), format), pairs);

    // A damaged array that still loads must have the entries that `JSON.parse` finds.
    const damaged = Buffer.from(
      mutate(prng, JSON.stringify(pairs.map(([key, value]) => ({ key, value }))), WORDS),
    ).toString();
    const loaded = await refusable(() => load(prng, encode(prng, damaged)));
    const parsed = parseArray(damaged);
    if (loaded !== null && parsed !== null)
      assert.deepEqual(
        loaded,
        parsed.map(({ key, value }) => [key, value]),
      );
    await refusable(() => load(prng, damage(prng, text)));

    const bytes = damage(prng, pick(prng, OTHER_FILES));
    await refusable(() => parseConfig(decodeLeniently('file', bytes), 'file'));
    await refusable(() => [...credentialsLines('file', decodeLeniently('file', bytes))]);
    await refusable(() => decodePem('file', bytes));
    for (const parse of [parseDuration, parseBytes])
      assert.ok(Number.isSafeInteger(parse(bytes.toString()) ?? 0));
  },
};

function loadFile(prng: Prng, pairs: readonly Pair[], format: LoadFormat): string {
  const base64 = (text: string): string => Buffer.from(text).toString('base64');
  const entries = pairs.map(([key, value]) => {
    if (format === 'etcd') return { key: base64(key), mod_revision: 1, value: base64(value) || undefined };
    return format === 'consul' ? { key, flags: 0, value: base64(value) } : { key, value };
  });
  const values = pick<readonly object[]>(prng, [
    entries,
    [entries],
    format === 'etcd' ? [{ header: {}, kvs: entries }] : entries,
  ]);
  const indent = pick(prng, ['', '\t', '  ']);
  const text = values.map((value) => JSON.stringify(value, null, indent)).join('\n');
  return text.replaceAll('\n', pick(prng, ['\n', '\r\n', ' \n\n']));
}

function encode(prng: Prng, text: string): Buffer {
  const marked = `\ufeff${text}`;
  const utf16 = (): Buffer => Buffer.from(marked, 'utf16le');
  return pick(prng, [Buffer.from(text), Buffer.from(marked), utf16(), utf16().swap16()]);
}

const damage = (prng: Prng, text: string): Buffer =>
  prng.chance(0.5)
    ? encode(prng, mutate(prng, text, WORDS))
    : Buffer.from(mutate(prng, encode(prng, text).toString('latin1'), WORDS), 'latin1');

/** Also checks that reading can resume after any entry. */
async function load(prng: Prng, file: Buffer, format?: LoadFormat): Promise<Pair[]> {
  async function* read(offset: number): AsyncGenerator<Buffer> {
    yield* chunks(prng, file.subarray(offset));
  }
  const source = await checkSource({ name: 'file', read }, format);
  const entries = await all(source.entries());
  const at = prng.below(entries.length + 1);
  assert.deepEqual(await all(source.entries(entries[at - 1]?.line)), entries.slice(at));
  return entries.flatMap(({ operation }): Pair[] =>
    operation?.op === 'put' ? [[textOf(operation.key), textOf(operation.value)]] : [],
  );
}

async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const list: T[] = [];
  for await (const item of items) list.push(item);
  return list;
}

const textOf = (bytes: LineBytes): string =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes.base64, 'base64').toString();

function parseArray(text: string): readonly Readonly<Record<string, unknown>>[] | null {
  try {
    const value: unknown = JSON.parse(text);
    return Array.isArray(value) ? value : null;
  } catch {
    return null;
  }
}

/** Returns null if the input is refused with an error that names the file. */
async function refusable<T>(parse: () => T | Promise<T>): Promise<T | null> {
  try {
    return await parse();
  } catch (error) {
    if (error instanceof KvraftError && error.message.startsWith('file:')) return null;
    throw error;
  }
}
