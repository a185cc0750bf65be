/** Builds and parses RDB data for tests. */
import { Crc64 } from '#dist/api/redis/rdb/crc64.js';
import { RdbReader } from '#dist/api/redis/rdb/file-reader.js';
import type { RdbItem, ValueType } from '#dist/api/redis/rdb/items.js';
import { Output } from '#dist/api/redis/rdb/output.js';
import { encodePayload } from '#dist/api/redis/rdb/payload.js';
import { bytesOf, textOf } from '#dist/base/byte-strings.js';
import type { Row } from '#dist/api/collections/read.js';

export const length = (value: number | bigint): string => textOf(new Output().length(value).take());
export const string = (text: string): string => length(text.length) + text;
export const time = (ms: number): string => textOf(new Output().int64(BigInt(ms)).take());
export const listpack = (...elements: (string | number)[]): string =>
  textOf(new Output().listpack(elements).take());

const withChecksum = (text: string): string => text + textOf(new Crc64().update(bytesOf(text)).digest());

/** `body` is a type and a value. */
export const payloadOf = (body: string, version = 11): string =>
  withChecksum(body + String.fromCharCode(version, 0));

export const fileOf = (records: string, magic = 'REDIS0011'): Buffer =>
  bytesOf(withChecksum(`${magic}${records}\xff`));

/** The rows need not be consistent. */
export function payloadOfRows(type: ValueType, rows: readonly Row[]): string {
  const { length } = type === 'stream' ? rows.filter(([kind]) => kind === 'entry') : rows;
  return encodePayload({ type, length, bytes: 0, version: 11 }, rows);
}

/** A compressed string of 1 + 264 × `references` letters. */
export const compressedRun = (references: number): string =>
  `\xc3${length(2 + 3 * references)}${length(1 + 264 * references)}\0a${'\xe0\xff\0'.repeat(references)}`;

export function itemsOf(chunks: Iterable<Uint8Array>, nowMs = 0): RdbItem[] {
  const reader = new RdbReader(nowMs);
  const items = [...chunks].flatMap((chunk) => reader.push(chunk));
  reader.end();
  return items;
}

const ZIPLIST = string(
  ['\x15\0\0\0\x11\0\0\0\x04\0', '\0\x01a', '\x03\xf3', '\x02\xf1', '\x02\xfe\xfb', '\xff'].join(''),
);

/** A value in each encoding that the writer does not produce, with its rows in text, and the RDB version if it is not 11. */
export const SAMPLES: Readonly<Record<string, readonly [body: string, rows: string, version?: number]>> = {
  'an integer string': ['\0\xc1\x00\x80', '-32768'],
  'a compressed string': [`\0${compressedRun(1)}`, 'a'.repeat(265)],
  'scores in text': ['\x03\x02\x01a\x031.5\x01b\xff', 'a,1.5 b,-inf'],
  'a zipmap': [`\x09${string('\x02\x01a\x01\x02x??\x01b\0\0\xff')}`, 'a,x b,'],
  'a ziplist': [`\x0a${ZIPLIST}`, 'a 2 0 -5'],
  'an intset': [`\x0b${string('\x02\0\0\0\x02\0\0\0\xff\xff\0\x01')}`, '-1 256'],
  'a sorted set in a ziplist': [`\x0c${ZIPLIST}`, 'a,2 0,-5'],
  'a hash in a ziplist': [`\x0d${ZIPLIST}`, 'a,2 0,-5'],
  'a quicklist of ziplists': [`\x0e\x02${ZIPLIST}${ZIPLIST}`, 'a 2 0 -5 a 2 0 -5'],
  'a hash in a listpack': [`\x10${listpack('a', -300, 'b', 2 ** 40)}`, 'a,-300 b,1099511627776'],
  'a sorted set in a listpack': [`\x11${listpack('a', 1, 'b', 'inf')}`, 'a,1 b,inf'],
  'a quicklist with a plain node': [`\x12\x02\x01\x01p\x02${listpack('a', 7)}`, 'p a 7'],
  'a set in a listpack': [`\x14${listpack('a', 'b')}`, 'a b'],
  'a hash of Valkey 9': [`\x16\x01\x01a\x01x${time(-1)}`, 'a,x', 80],
  'a hash of Redis 7.4': [`\x18${time(0)}\x01\0\x01a\x01x`, 'a,x', 12],
  'a listpack of Redis 7.4': [`\x19${time(0)}${listpack('a', 'x', 0)}`, 'a,x', 12],
  'a template with a listpack': [`\x1d\0${listpack('a', 'b')}${listpack(0, 'x', 'y')}`, 'a,x b,y', 15],
  'a template with an array': ['\x1f\x01\x01\x01a\x01x', 'a,x', 15],
};

/** Turns a type and a value into the record of a key. */
export const recordOf = (body: string, name = 'k'): string => body.slice(0, 1) + string(name) + body.slice(1);

export const magicOf = (version = 11): string => (version < 80 ? `REDIS00${version}` : `VALKEY0${version}`);
