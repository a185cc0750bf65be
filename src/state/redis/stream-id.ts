/** The ids of stream entries. */
import { parseSortable32, sortable32 } from '../../api/redis/encoding.ts';
import { fail } from './arguments.ts';

/**
 * The milliseconds and the sequence number, as two big-endian 64-bit integers. This is the stored form, and it compares like the
 * numbers, so an id is converted only for arguments and replies.
 */
export type StreamId = string & { readonly brand: 'StreamId' };

export const ID_BYTES = 16;
const PART_BYTES = 8;

const PART_MIN = '\0'.repeat(PART_BYTES);
const PART_MAX = '\xff'.repeat(PART_BYTES);
export const ID_MIN = (PART_MIN + PART_MIN) as StreamId;
export const ID_MAX = (PART_MAX + PART_MAX) as StreamId;

/** A number with this many digits is exact. */
const EXACT_DIGITS_MAX = 15;

const encodePart = (value: number): string => sortable32(Math.floor(value / 2 ** 32)) + sortable32(value);

/** Returns null if the number does not fit into 64 bits. */
function parsePart(digits: string): string | null {
  if (digits.length <= EXACT_DIGITS_MAX) return encodePart(Number(digits));
  const value = BigInt(digits);
  const high = Number(value >> 32n);
  return high >= 2 ** 32 ? null : sortable32(high) + sortable32(Number(BigInt.asUintN(32, value)));
}

function partAt(id: StreamId, at: number): number | bigint {
  const high = parseSortable32(id, at);
  const low = parseSortable32(id, at + 4);
  return high < 2 ** 21 ? high * 2 ** 32 + low : (BigInt(high) << 32n) | BigInt(low);
}

export const formatId = (id: StreamId): string => `${partAt(id, 0)}-${partAt(id, PART_BYTES)}`;

/** The id at the end of a key. Of a damaged key that is too short, only whole 32-bit words count, because replicas must agree with release 6. */
export const idOfKey = (key: string): StreamId =>
  (key.length >= ID_BYTES
    ? key.slice(-ID_BYTES)
    : key.slice(key.length % 4).padStart(ID_BYTES, '\0')) as StreamId;

/** The first id of a millisecond. */
export const idAtTime = (ms: number): StreamId => (encodePart(ms) + PART_MIN) as StreamId;

export const haveSameTime = (a: StreamId, b: StreamId): boolean => a.startsWith(b.slice(0, PART_BYTES));

/** Adds 1 or −1. Returns null beyond `ID_MIN` and `ID_MAX`. */
function adjacentId(id: StreamId, step: 1 | -1): StreamId | null {
  const carried = step === 1 ? 255 : 0;
  let at = ID_BYTES - 1;
  while (at >= 0 && id.charCodeAt(at) === carried) at--;
  if (at < 0) return null;
  const head = id.slice(0, at) + String.fromCharCode(id.charCodeAt(at) + step);
  return head.padEnd(ID_BYTES, step === 1 ? '\0' : '\xff') as StreamId;
}

/** For `ID_MAX`, the result is a bound above all ids. */
export const nextId = (id: StreamId): StreamId => adjacentId(id, 1) ?? (`${ID_MAX}\0` as StreamId);

const INVALID_ID = 'Invalid stream ID specified as stream command argument';

const ID = /^\+?(\d+)(?:-\+?(\d+))?$/;

/** Returns null if the text is not an id. `sequence` is the default for its second part. */
export function parseId(text: string | undefined, sequence = PART_MIN): StreamId | null {
  const match = text !== undefined && text.length < 128 ? ID.exec(text) : null;
  if (match === null) return null;
  const high = parsePart(match[1] as string);
  const low = match[2] === undefined ? sequence : parsePart(match[2]);
  return high === null || low === null ? null : ((high + low) as StreamId);
}

export const strictId = (text: string | undefined): StreamId => parseId(text) ?? fail(INVALID_ID);

/** Also accepts `-` and `+` for the lowest and the highest id. */
export const looseId = (text: string | undefined, sequence = PART_MIN): StreamId =>
  text === '-' ? ID_MIN : text === '+' ? ID_MAX : (parseId(text, sequence) ?? fail(INVALID_ID));

/** One end of an inclusive range. A leading `(` excludes the id. */
export function boundId(text: string | undefined, end: 'start' | 'end'): StreamId {
  const sequence = end === 'end' ? PART_MAX : PART_MIN;
  if (text === undefined || text.length < 2 || !text.startsWith('(')) return looseId(text, sequence);
  const excluded = parseId(text.slice(1), sequence) ?? fail(INVALID_ID);
  return adjacentId(excluded, end === 'end' ? -1 : 1) ?? fail(`invalid ${end} ID for the interval`);
}
