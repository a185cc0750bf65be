/** The data on which the cycles run, and the values of their placeholders. */
import { hash } from 'node:crypto';
import type { Prng } from '#dist/base/prng.js';
import { commandsOf } from './cycles.ts';

export interface Size {
  /** The number of elements in each collection. */
  readonly elements: number;
  readonly valueBytes: number;
}

const STRINGS = 10_000;
const FILLED_AT_ONCE = 500;

const WRITER = `local count = redis.call('incr', KEYS[1]) if count == 1 then redis.call('expire', KEYS[1], 60) end return count`;
const READER = `return redis.call('get', KEYS[1])`;
const LIBRARY = `#!lua name=library
redis.register_function('write', function(KEYS) ${WRITER} end)
redis.register_function{function_name='read', callback=function(KEYS) ${READER} end, flags={'no-writes'}}`;

/** What DUMP returns for the string `10` in Redis 5, and every later version reads. */
const DUMP = '\x00\xc0\x0a\x09\x00\xbe\x6d\x06\x89\x5a\x28\x00\x0a';

/** A square of about 300 km. */
const placeOf = (prng: Prng): string[] => [10, 48].map((degrees) => (degrees + 3 * prng.float()).toFixed(5));

/** The commands that replace all data. */
export function* fill({ elements, valueBytes }: Size, prng: Prng): Generator<string[]> {
  const value = 'v'.repeat(valueBytes);
  yield ['FLUSHALL'];
  yield ['FUNCTION', 'LOAD', 'REPLACE', LIBRARY];
  for (const script of [WRITER, READER]) yield ['SCRIPT', 'LOAD', script];
  yield ['MSET', 'word:1', 'replication', 'word:2', 'application'];
  for (const chunk of chunksOf(STRINGS)) yield ['MSET', ...chunk.flatMap((at) => [`string:${at}`, value])];
  yield ['SETBIT', 'bits', String(elements), '1'];
  for (const chunk of chunksOf(elements)) {
    const each = (argsOf: (element: string, at: number) => string[]): string[] =>
      chunk.flatMap((at) => argsOf(`e${at}`, at));
    const names = each((element) => [element]);
    for (const key of ['hash', 'expiring']) yield ['HSET', key, ...each((element) => [element, value])];
    yield ['HEXPIRE', 'expiring', '86400', 'FIELDS', String(names.length), ...names];
    yield ['HSET', 'counters', ...each((element) => [element, '0'])];
    yield ['RPUSH', 'list', ...each(() => [value])];
    yield ['RPUSH', 'names', ...names];
    yield ['SADD', 'set', ...names];
    yield ['SADD', 'set2', ...each((_, at) => [`e${2 * at}`])];
    for (const key of ['zset', 'scores'])
      yield ['ZADD', key, ...each((element, at) => [String(at), element])];
    yield ['ZADD', 'words', ...each((element) => ['0', element])];
    yield ['PFADD', 'visitors', ...names];
    yield ['GEOADD', 'places', ...each((element) => [...placeOf(prng), element])];
    for (const at of chunk)
      for (const key of ['stream', 'log']) yield ['XADD', key, `1-${at}`, 'data', value];
  }
  yield ['XGROUP', 'CREATE', 'log', 'readers', '$'];
  for (const group of ['readers', 'acknowledgers']) yield ['XGROUP', 'CREATE', 'stream', group, '0'];
  for (const { length } of chunksOf(elements))
    yield ['XREADGROUP', 'GROUP', 'readers', 'me', 'COUNT', String(length), 'STREAMS', 'stream', '>'];
}

function* chunksOf(count: number): Generator<number[]> {
  for (let first = 0; first < count; first += FILLED_AT_ONCE)
    yield Array.from({ length: Math.min(FILLED_AT_ONCE, count - first) }, (_, at) => first + at);
}

const CONSTANTS = {
  writer: WRITER,
  reader: READER,
  writerSha: hash('sha1', WRITER),
  readerSha: hash('sha1', READER),
  dump: DUMP,
};

/** One run of a cycle. `name` is a key and an element that does not exist, and that no other connection uses. */
export function instanceOf(
  cycle: string,
  { elements, valueBytes }: Size,
  name: string,
  prng: Prng,
): string[][] {
  const [longitude, latitude] = placeOf(prng);
  const values: Readonly<Record<string, string | number | undefined>> = {
    ...CONSTANTS,
    new: name,
    key: `string:${prng.below(STRINGS)}`,
    key2: `string:${prng.below(STRINGS)}`,
    value: String(prng.below(1e6)).padEnd(valueBytes, 'v'),
    element: `e${prng.below(elements)}`,
    element2: `e${prng.below(elements)}`,
    index: prng.below(elements),
    random: prng.below(1e6),
    count: elements,
    last: elements - 1,
    longitude,
    latitude,
  };
  const resolve = (_: string, placeholder: string): string => {
    if (values[placeholder] === undefined) throw new Error(`unknown placeholder $${placeholder} in ${cycle}`);
    return String(values[placeholder]);
  };
  return commandsOf(cycle).map((args) => args.map((arg) => arg.replaceAll(/\$(\w+)/g, resolve)));
}
