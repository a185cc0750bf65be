/**
 * Parses a line of a load file, for `kvraft load` and for the console's import: `{"key": "k", "value": "v"}`, as `kvraft export` writes
 * it. `op` is `put` (the default), `append` or `delete`, `ttl` is in milliseconds, and `flags` are those of memcached clients. Binary
 * data is in `keyBase64` and `valueBase64`. `version` is ignored. `collection-lines.ts` describes the lines of Redis collections.
 */
import { collectionTypes, fromJson, redisKeyOf } from '../collections/commands.ts';
import type { CollectionLine } from './collection-lines.ts';
import { isRowOf } from '../collections/write.ts';
import { describe } from '../../common/describe.ts';
import { messageOf } from '../../common/errors.ts';
import { closingQuote } from '../../common/json.ts';
import { lineError, type Line } from '../../common/input/text.ts';

/** Well-formed text or valid base64. */
export type LineBytes = string | { readonly base64: string };

export type LineOperation =
  | {
      readonly op: 'put';
      readonly key: LineBytes;
      readonly value: LineBytes;
      readonly ttl?: number;
      readonly flags?: number;
    }
  | { readonly op: 'append'; readonly key: LineBytes; readonly value: LineBytes }
  | { readonly op: 'delete'; readonly key: LineBytes }
  | CollectionLine;

export type Fields = Readonly<Record<string, unknown>>;

const ENTRY = 'an entry looks like {"key": "k", "value": "v"}';
const OPS = ['put', 'append', 'delete'] as const;
/** Fields that are valid only for a `put`. */
const PUT_FIELDS = ['ttl', 'flags'] as const;

const KNOWN = new Set(['op', 'key', 'keyBase64', 'value', 'valueBase64', 'ttl', 'flags', 'version']);
const KNOWN_FOR_COLLECTION = new Set([
  'key',
  'keyBase64',
  'collection',
  'part',
  'more',
  'elements',
  'exportedAt',
  'ttl',
  'version',
]);

/** Returns null for a blank line. Throws `INVALID_ARGUMENT` with the file name and the line number. See `operationOf` for `base`. */
export function parseLine(
  { text, number }: Pick<Line, 'text' | 'number'>,
  file: string,
  base = '',
): LineOperation | null {
  if (text.trim() === '') return null;
  try {
    return operationOf(parseObject(text), base);
  } catch (error) {
    throw lineError(file, number, messageOf(error));
  }
}

/** `base` is put before the key, and must be ASCII. Throws an error whose message is the reason. */
export function operationOf(fields: Fields, base = ''): LineOperation {
  const isCollection = fields['collection'] !== undefined;
  if (isCollection && fields['elements'] === undefined)
    throw new Error('this line only describes a Redis collection: kvraft export writes its elements');
  for (const name of Object.keys(fields)) {
    if (!(isCollection ? KNOWN_FOR_COLLECTION : KNOWN).has(name))
      throw new Error(`unknown field ${describe(name)}; ${ENTRY}`);
  }
  const { op = 'put', ttl, flags } = fields;
  if (!isOp(op)) throw new Error(`"op" must be one of ${OPS.join(', ')}, got ${describe(op)}`);
  for (const name of PUT_FIELDS) {
    if (op !== 'put' && fields[name] !== undefined)
      throw new Error(`"${name}" is valid only for a put, but "op" is "${op}"`);
  }
  const key = prefixed(base, bytes(fields, 'key'));
  if (ttl !== undefined && (!Number.isSafeInteger(ttl) || (ttl as number) < 1))
    throw new Error(`"ttl" must be a positive integer number of milliseconds, got ${describe(ttl)}`);
  if (flags !== undefined && (typeof flags !== 'number' || flags >>> 0 !== flags))
    throw new Error(`"flags" must be an unsigned 32-bit integer, got ${describe(flags)}`);
  if (isCollection) return parseCollection(fields, fromJson(key));
  switch (op) {
    case 'put':
      return {
        op,
        key,
        value: bytes(fields, 'value'),
        ...(ttl === undefined ? {} : { ttl: ttl as number }),
        ...(flags === undefined ? {} : { flags }),
      };
    case 'append':
      return { op, key, value: bytes(fields, 'value') };
    case 'delete':
      return { op, key };
  }
}

const prefixed = (base: string, key: LineBytes): LineBytes =>
  typeof key === 'string' ? base + key : { base64: btoa(base + atob(key.base64)) };

function parseCollection(
  { collection, part = 1, more = false, elements, ttl, exportedAt }: Fields,
  key: string,
): CollectionLine {
  const type = collectionTypes.find((each) => each === collection);
  if (type === undefined)
    throw new Error(`"collection" must be one of ${collectionTypes.join(', ')}, got ${describe(collection)}`);
  if (redisKeyOf(key) === null)
    throw new Error(
      'the key of a collection must start with a database, such as redis/0/, unless kvraft load has --db',
    );
  if (!Number.isSafeInteger(part) || typeof more !== 'boolean')
    throw new Error('"part" must be an integer, and "more" true or false');
  if (exportedAt !== undefined && (!Number.isSafeInteger(exportedAt) || (exportedAt as number) < 0))
    throw new Error(`"exportedAt" must be a Unix time in milliseconds, got ${describe(exportedAt)}`);
  if (!Array.isArray(elements) || elements.length === 0)
    throw new Error('"elements" must be an array that is not empty');
  const rows = elements.map((element: unknown) => {
    const row = Array.isArray(element) ? element.map(itemOf) : [];
    if (row.length > 0 && isRowOf(type, row)) return row;
    throw new Error(`${describe(element)} is not an element of a ${type}`);
  });
  return {
    op: 'collection',
    key,
    type,
    part: part as number,
    hasMore: more,
    rows,
    ttl: (ttl ?? null) as number | null,
    ...(exportedAt !== undefined && { exportedAt: exportedAt as number }),
  };
}

function itemOf(item: unknown): string {
  const isBinary = typeof item === 'object' && item !== null && 'base64' in item;
  const given = bytes(isBinary ? { elementsBase64: item.base64 } : { elements: item }, 'elements');
  return fromJson(given);
}

/** Throws an error whose message is the reason. */
export function parseObject(text: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new Error(`not JSON: ${syntaxCause(text, cause)}`, { cause });
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error(`not an object: ${ENTRY}`);
  const names = fieldNames(text);
  if (names.length === Object.keys(value).length) return value as Fields;
  const seen = new Set<unknown>();
  const twice = names
    .map((name): unknown => JSON.parse(name))
    .find((name) => seen.has(name) || !seen.add(name));
  throw new Error(`duplicate field ${describe(twice)}`);
}

function syntaxCause(text: string, error: unknown): string {
  if (!text.trimStart().startsWith('{')) return `found ${describe(text)}, but ${ENTRY}`;
  if (/\},\s*$/.test(text))
    return 'a comma follows the object; remove the commas, or put all entries between [ and ]';
  if (/,\s*\}\s*$/.test(text)) return 'a comma follows the last field';
  return messageOf(error).replaceAll(/\s+/g, ' ');
}

/** The names of the fields of a valid object, as written. `JSON.parse` silently keeps the last of two fields with the same name. */
function fieldNames(text: string): string[] {
  const names: string[] = [];
  let [depth, start, end] = [0, 0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') {
      start = at;
      end = at = closingQuote(text, at);
    } else if (character === '{' || character === '[') depth++;
    else if (character === '}' || character === ']') depth--;
    else if (character === ':' && depth === 1) names.push(text.slice(start, end + 1));
  }
  return names;
}

function bytes(fields: Fields, name: string): LineBytes {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if ((text === undefined) === (base64 === undefined)) {
    throw new Error(`needs either "${name}" or "${name}Base64"`);
  }
  if (typeof text === 'string') {
    const unit = /\p{Surrogate}/u.exec(text)?.[0].charCodeAt(0).toString(16);
    if (unit === undefined) return text;
    throw new Error(
      `"${name}" contains the unpaired surrogate \\u${unit}; use "${name}Base64" for binary data`,
    );
  }
  if (typeof base64 === 'string' && isBase64(base64)) return { base64 };
  throw new Error(
    text === undefined
      ? `"${name}Base64" must be base64, got ${describe(base64)}`
      : `"${name}" must be a string, got ${describe(text)}`,
  );
}

/** Padding is optional. Decoders silently drop an incomplete last byte, so the last group must not have one. */
export function isBase64(text: string): boolean {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text)) return false;
  const lastGroup = text.slice(-(text.length % 4 || 4));
  return /^(?:[^=]{4}|[^=][AQgw](?:==)?|[^=]{2}[AEIMQUYcgkosw048]=?)?$/.test(lastGroup);
}

const isOp = (op: unknown): op is (typeof OPS)[number] => (OPS as readonly unknown[]).includes(op);
