/** The lines of the files that `kvraft export` writes and `kvraft load` reads: docs/command-line.md. */
import { bytesOfKey, escapedOfBytes, toBase64 } from './key-text.ts';

/** Bytes as the server's JSON has them: as text, or in base64. */
interface ValueFields {
  readonly value?: string;
  readonly base64?: string;
}

export interface Exported extends ValueFields {
  readonly key: string;
  readonly version: number;
  /** Seconds; null: it does not expire. */
  readonly ttl: number | null;
}

/** What a line asks for, as the server takes it in a batch. */
export interface Operation extends ValueFields {
  readonly op: 'put' | 'append' | 'delete';
  readonly key: string;
  /** In seconds. */
  readonly ttl?: number;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const fromBase64 = (text: string): Uint8Array =>
  Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** A key as text where it is text, else under another name in base64. */
function keyFields(bytes: Uint8Array): Record<string, string> {
  try {
    return { key: decoder.decode(bytes) };
  } catch {
    return { keyBase64: toBase64(bytes) };
  }
}

export const lineOf = ({ key, version, ttl, value, base64 }: Exported): string =>
  `${JSON.stringify({
    ...keyFields(bytesOfKey(key)),
    ...(base64 === undefined ? { value } : { valueBase64: base64 }),
    version,
    ...(ttl !== null && { ttl: ttl * 1_000 }),
  })}\n`;

type Fields = Readonly<Record<string, unknown>>;

const known = new Set(['op', 'key', 'keyBase64', 'value', 'valueBase64', 'ttl', 'flags', 'version']);

/** Throws an `Error` that says what is wrong with the line. */
export function operationOf(line: string): Operation {
  const fields = parse(line);
  const unknown = Object.keys(fields).find((name) => !known.has(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is not a known name`);
  const { op = 'put', ttl, flags = 0 } = fields;
  if (op !== 'put' && op !== 'append' && op !== 'delete')
    throw new Error('"op" is none of put, append, delete');
  if (flags !== 0)
    throw new Error('"flags" are those of memcached clients: kvraft load keeps them, this page cannot');
  if (ttl !== undefined && !(op === 'put' && Number.isSafeInteger(ttl) && (ttl as number) > 0))
    throw new Error('"ttl" is for puts, and a whole number of milliseconds');
  const [key, keyBase64] = bytesIn(fields, 'key');
  return {
    op,
    key: escapedOfBytes(key === undefined ? fromBase64(keyBase64) : new TextEncoder().encode(key)),
    ...(op !== 'delete' && valueIn(fields)),
    ...(ttl !== undefined && { ttl: Math.ceil((ttl as number) / 1_000) }),
  };
}

function valueIn(fields: Fields): ValueFields {
  const [value, base64] = bytesIn(fields, 'value');
  return value === undefined ? { base64 } : { value };
}

function parse(line: string): Fields {
  let value: unknown;
  try {
    value = JSON.parse(line);
  } catch {
    throw new Error('it is not JSON');
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    throw new Error('it is not an object { … }');
  return value as Fields;
}

/** A text, or else base64. */
function bytesIn(fields: Fields, name: string): [string] | [undefined, string] {
  const text = fields[name];
  const base64 = fields[`${name}Base64`];
  if (typeof text === 'string' && base64 === undefined) return [text];
  if (typeof base64 === 'string' && text === undefined && /^[A-Za-z0-9+/]*={0,2}$/.test(base64))
    return [undefined, base64];
  throw new Error(`it needs either "${name}", a text, or "${name}Base64"`);
}
