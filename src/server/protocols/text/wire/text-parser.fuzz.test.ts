import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { parseChunks, smallLimits, type Parsed } from '#test/support/api/wire/parse.js';
import { TextParser } from './text-parser.ts';

const run = { seed: 20_251, numRuns: 400 };

/** Splits the input at these offsets. */
function cut(input: string, offsets: readonly number[]): string[] {
  const at = offsets.map((offset) => offset % (input.length + 1)).toSorted((a, b) => a - b);
  return [0, ...at].map((from, i) => input.slice(from, at[i] ?? input.length));
}

/** Some input and the requests that it should produce. */
interface Sample {
  readonly input: string;
  readonly requests: readonly Parsed[];
}

const error: Parsed = { kind: 'error', noreply: false, close: false };
const silent: Parsed = { kind: 'error', noreply: true, close: false };

const offsets = fc.array(fc.nat(2_000), { maxLength: 8, size: 'max' });
const text = (characters: string, minLength: number, maxLength: number): fc.Arbitrary<string> =>
  fc.string({ unit: fc.constantFrom(...characters.split('')), minLength, maxLength, size: 'max' });
const lineEnd = fc.constantFrom('\r\n', '\n');
const blank = fc.constantFrom(' ', '  ', '\t', ' \t ');
const key = text('abcxyz0123\xe4\xff!~', 1, smallLimits.keyBytesMax);

/** Values that would do harm if they were parsed as commands. */
const value = fc.oneof(
  text('\r\n\0 s3', 0, smallLimits.valueBytesMax),
  fc.constantFrom('delete evil\r\n', 'get evil\r\nget evil\r\n', '\r\nget evil\n', 'set evil 0 1\r\nx\r\n'),
);

const read: fc.Arbitrary<Sample> = fc
  .record({ kind: fc.constantFrom('get', 'getm'), key, blank, lineEnd })
  .map((r) => ({
    input: `${r.kind}${r.blank}${r.key}${r.lineEnd}`,
    requests: [{ kind: r.kind, key: r.key }],
  }));

const write: fc.Arbitrary<Sample> = fc
  .record({
    key,
    value,
    lineEnd,
    blank,
    exptimeS: fc.nat(1_000),
    version: fc.option(fc.nat()),
    noreply: fc.boolean(),
  })
  .map(({ key, value, lineEnd, blank, exptimeS, version, noreply }) => {
    const isCas = version !== null;
    const fields = [isCas ? 'cas' : 'set', key, exptimeS, ...(isCas ? [version] : []), value.length];
    const line = [...fields, ...(noreply ? ['noreply'] : [])].join(blank);
    const base = { key, exptimeS, value, noreply };
    return {
      input: `${line}${lineEnd}${value}${lineEnd}`,
      requests: [isCas ? { kind: 'cas', version, ...base } : { kind: 'set', ...base }],
    };
  });

/** A well-formed request whose value is too large to store but small enough to skip. */
const refused: fc.Arbitrary<Sample> = fc
  .record({ key, noreply: fc.boolean(), lineEnd, value: fc.constantFrom('get evil\r\n', 'delete evil\n\r') })
  .map(({ key, noreply, lineEnd, value }) => ({
    input: `set ${key} 0 ${value.length * 4}${noreply ? ' noreply' : ''}${lineEnd}${value.repeat(4)}${lineEnd}`,
    requests: [noreply ? silent : error],
  }));

const malformed: fc.Arbitrary<Sample> = fc
  .constantFrom('nonsense', 'get', 'set k', 'get a b', 'cas k 0 3', 'set k 0 -1', `g${'e'.repeat(80)}t`)
  .map((line) => ({ input: `${line}\r\n`, requests: [error] }));

const empty: fc.Arbitrary<Sample> = fc
  .constantFrom('\r\n', '\n', ' \n')
  .map((input) => ({ input, requests: [] }));

const stream = fc
  .array(fc.oneof(read, write, refused, malformed, empty), { maxLength: 8, size: 'max' })
  .map((chunks): Sample => ({
    input: chunks.map(({ input }) => input).join(''),
    requests: chunks.flatMap(({ requests }) => requests),
  }));

test('a stream parses the same at any chunk boundaries, and no value is parsed as commands', async () => {
  await fc.assert(
    fc.property(stream, offsets, ({ input, requests }, offsets) => {
      assert.deepEqual(parseChunks(cut(input, offsets)), requests);
    }),
    run,
  );
});

test('arbitrary bytes never throw, and parse the same in any chunks', async () => {
  const bytes = text('setgcadlnorpy 0123456789\r\n\t\0\xff', 0, 300);
  await fc.assert(
    fc.property(bytes, offsets, (input, offsets) => {
      assert.deepEqual(parseChunks(cut(input, offsets)), parseChunks([input]));
    }),
    run,
  );
});

test('a mutated stream never throws, parses the same in any chunks, and stays within the limits', async () => {
  const change = fc.record({ at: fc.nat(2_000), drop: fc.nat(3), insert: text('\r\n 09sx\0', 0, 3) });
  await fc.assert(
    fc.property(stream, fc.array(change, { maxLength: 3 }), offsets, ({ input }, changes, offsets) => {
      let mutated = input;
      for (const { at, drop, insert } of changes) {
        const from = at % (mutated.length + 1);
        mutated = mutated.slice(0, from) + insert + mutated.slice(from + drop);
      }
      const requests = parseChunks(cut(mutated, offsets));
      assert.deepEqual(requests, parseChunks([mutated]));
      for (const { key, value } of requests) {
        assert.ok(String(key ?? 'k').length <= smallLimits.keyBytesMax);
        assert.ok(String(value ?? '').length <= smallLimits.valueBytesMax);
      }
    }),
    run,
  );
});

test('a value of the wrong length closes the connection, and is never parsed as commands', async () => {
  const body = fc.constantFrom('get evil', 'delete evil', 'set evil 0 1', 'xxxxxxxxxxxxxxxxx');
  const wrong = fc.record({ before: stream, body, length: fc.nat(30), offsets });
  await fc.assert(
    fc.property(wrong, ({ before, body, length, offsets }) => {
      fc.pre(length !== body.length && (length < body.length || length > body.length + 2));
      const input = `${before.input}set k 0 ${length}\r\n${body}\r\nget evil\r\n`;
      const requests = parseChunks(cut(input, offsets));
      const after = requests.slice(before.requests.length);
      assert.ok(
        after.every(({ kind, key }) => kind === 'error' || key !== 'evil'),
        JSON.stringify(after),
      );
    }),
    run,
  );
});

test('random bytes cause no exception, even with the default limits', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 3_000, size: 'max' }), { maxLength: 5, size: 'max' }),
      (chunks) => {
        const parser = new TextParser();
        for (const chunk of chunks) parser.parse(Buffer.from(chunk), []);
      },
    ),
    { ...run, numRuns: 100 },
  );
});
