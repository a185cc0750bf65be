/** JSON whose large strings are encoded while they are sent. Such a string can be six times as large as its bytes. */
import type { BodyPart, ChunkedText } from './http-stream.ts';

/** The JSON of a larger value or reply is created only as fast as the client reads it. */
export const WHOLE_BYTES_MAX = 256 * 1_024;

/** A multiple of three, so that the Base64 of the parts of a string can be concatenated. */
export const CHUNK_BYTES = 48 * 1_024;

/** Stands for a string in a JSON value. Only `jsonParts` can encode that value. */
export class LargeString implements ChunkedText {
  readonly #bytes: Buffer;
  readonly #encoding: 'utf8' | 'base64';

  /** The bytes must not change afterwards. With `utf8`, they must be valid. */
  constructor(bytes: Buffer, encoding: 'utf8' | 'base64') {
    this.#bytes = bytes;
    this.#encoding = encoding;
  }

  get length(): number {
    return this.#bytes.length;
  }

  toJSON(): never {
    throw new TypeError('a large string must be encoded with jsonParts');
  }

  /** Yields its JSON, including the quotes. */
  *chunks(): Generator<string, undefined> {
    const decoder = this.#encoding === 'utf8' ? new TextDecoder('utf-8', { ignoreBOM: true }) : null;
    yield '"';
    for (let at = 0; at < this.#bytes.length; at += CHUNK_BYTES) {
      const part = this.#bytes.subarray(at, at + CHUNK_BYTES);
      yield decoder === null
        ? part.toString('base64')
        : JSON.stringify(decoder.decode(part, { stream: true })).slice(1, -1);
    }
    yield '"';
    return undefined;
  }
}

export type TextPart = string | LargeString;

function hasLargeString(value: unknown): value is object {
  if (typeof value !== 'object' || value === null) return false;
  return (
    value instanceof LargeString || (Array.isArray(value) ? value : Object.values(value)).some(hasLargeString)
  );
}

/** Like `JSON.stringify`, but leaves the large strings unencoded. */
export function jsonParts(value: unknown): TextPart[] {
  if (!hasLargeString(value)) return [JSON.stringify(value)];
  if (value instanceof LargeString) return [value];
  const isArray = Array.isArray(value);
  const members = Object.entries(value)
    .filter(([, member]) => isArray || member !== undefined)
    .flatMap(([name, member], at) => [
      (at > 0 ? ',' : '') + (isArray ? '' : `${JSON.stringify(name)}:`),
      ...jsonParts(member ?? null),
    ]);
  return [isArray ? '[' : '{', ...members, isArray ? ']' : '}'];
}

/** Encodes the text before, between and after the large strings, as one buffer each. */
export function bodyOf(parts: readonly TextPart[]): BodyPart[] {
  const body: BodyPart[] = [];
  let text = '';
  for (const part of parts) {
    if (typeof part === 'string') text += part;
    else {
      body.push(Buffer.from(text), part);
      text = '';
    }
  }
  return [...body, Buffer.from(text)];
}
