import assert from 'node:assert/strict';
import { RdbError } from '#dist/api/redis/rdb/format.js';
import type { RdbItem, ValueType } from '#dist/api/redis/rdb/items.js';
import { formatId, scoreText, type Row } from '#dist/api/collections/read.js';
import type { Prng } from '#dist/base/prng.js';
import { fileOf, itemsOf, magicOf, payloadOf, payloadOfRows, recordOf, SAMPLES } from '../support/rdb.ts';
import { checkSaved } from '../support/state/kv.ts';
import { Redis } from '../support/state/redis/redis.ts';
import { chunks, mutate, pick, repeat } from './choices.ts';
import type { FuzzProtocol } from './fuzz.ts';

const BYTES = '\0\x01\x02\x07\x1a\x1b\x1c\x40\x7f\x80\x81\xc0\xc3\xe0\xf0\xf2\xf3\xf4\xf7\xfe\xff'.split('');
const FOOTER_BYTES = 10;

/** Commands that rely on the invariants of each type. */
const USES = [
  'xautoclaim k g0 new 0 0',
  'xinfo stream k full',
  'xgroup delconsumer k g1 c0',
  'xadd k * f v',
  'zpopmin k 3',
  'spop k',
  'rpop k',
  'hgetall k',
];

export const rdbProtocol: FuzzProtocol = {
  name: 'rdb',
  about:
    'values survive the RDB codec, RESTORE and DUMP in any chunks; damaged ones are refused without a trace, or are consistent',
  run(prng) {
    const type = pick(prng, ['string', 'list', 'set', 'hash', 'zset', 'stream', 'stream', 'stream'] as const);
    const rows = randomRows(prng, type);
    const written = payloadOfRows(type, rows).slice(0, -FOOTER_BYTES);
    assert.deepEqual(rowsIn(itemsOf(chunks(prng, fileOf(recordOf(written))))), rows);
    const redis = new Redis();
    assert.ok(restores(redis, written));
    for (let left = 8; left > 0; left--) {
      const [body, , version] = prng.chance(0.5) ? [written] : pick(prng, Object.values(SAMPLES));
      const damaged = damage(prng, body);
      restores(redis, damaged, version);
      const file = fileOf(recordOf(damaged), magicOf(version));
      assert.deepEqual(outcomeOf(chunks(prng, file)), outcomeOf([file]));
    }
    checkSaved(redis.opened);
  },
};

/** Replacing one byte keeps the lengths valid, and so reaches the later checks. */
function damage(prng: Prng, body: string): string {
  const at = prng.below(body.length);
  return prng.chance(0.3)
    ? mutate(prng, body, BYTES)
    : body.slice(0, at) + pick(prng, BYTES) + body.slice(at + 1);
}

function outcomeOf(file: Iterable<Buffer>): RdbItem[] | string {
  try {
    return itemsOf(file);
  } catch (error) {
    if (error instanceof RdbError) return error.message;
    throw error;
  }
}

const rowsIn = (items: readonly RdbItem[]): Row[] =>
  items.flatMap((item) => (item.kind === 'key' ? item.rows : []));

/** The sorted rows of a value, without the differences that capping large numbers makes. */
const contentOf = (body: string, version?: number): string[] =>
  rowsIn(itemsOf([fileOf(recordOf(body), magicOf(version))]))
    .map((row) => JSON.stringify(row).replaceAll(/"\d{16,}"/g, 'large'))
    .sort();

function restores(redis: Redis, body: string, version?: number): boolean {
  const before = redis.call('dump', 'k');
  const reply = redis.call('restore', 'k', 0, payloadOf(body, version), 'replace');
  const after = redis.call('dump', 'k') as string;
  if (reply instanceof Error) {
    assert.match(reply.message, /^ERR Bad data format/);
    assert.equal(after, before);
    return false;
  }
  assert.deepEqual(contentOf(after.slice(0, -FOOTER_BYTES)), contentOf(body, version));
  assert.ok(Array.isArray(redis.block(USES)));
  return true;
}

const randomText = (prng: Prng): string =>
  pick(prng, BYTES).repeat(prng.chance(0.02) ? pick(prng, [63, 64, 125, 126, 4_095, 4_096]) : prng.below(4));

function randomRows(prng: Prng, type: ValueType): Row[] {
  const count = type === 'string' ? 1 : 1 + prng.below(prng.chance(0.03) ? 300 : 5);
  if (type === 'stream') return streamRows(prng, count - 1);
  return repeat(count, (at) => {
    const member = randomText(prng) + at;
    if (type === 'zset')
      return [member, scoreText(pick(prng, [0, -Infinity, Infinity, 5e-324, prng.float()]))];
    return type === 'hash' ? [member, randomText(prng)] : [member];
  });
}

function streamRows(prng: Prng, count: number): Row[] {
  let id = pick(prng, [0n, 2n ** 127n - 2n]);
  const ids = repeat(count, () => formatId((id += pick(prng, [1n, 2n ** 63n, 2n ** 64n - 1n, 2n ** 100n]))));
  const fields = (): string[] =>
    repeat(1 + prng.below(2), () => [pick(prng, ['f', 'g']), randomText(prng)]).flat();
  const number = (): string => String(prng.below(100_000));
  const rows = ids.filter(() => prng.chance(0.8)).map((each) => ['entry', each, ...fields()]);
  rows.push(['stream', formatId(id), String(count), pick(prng, ['0-0', ...ids])]);
  for (const group of repeat(prng.below(3), (at) => `g${at}`)) {
    rows.push(['group', group, pick(prng, ['0-0', ...ids]), String(prng.below(4) - 1)]);
    for (let consumer = prng.below(3); consumer < 2; consumer++) {
      rows.push(['consumer', group, `c${consumer}`, number(), pick(prng, ['-1', number()])]);
      for (const pending of ids.filter((_, at) => at % 3 === consumer))
        rows.push(['delivered', group, `c${consumer}`, pending, number(), number()]);
    }
  }
  return rows;
}
