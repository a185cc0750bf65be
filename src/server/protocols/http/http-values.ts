/** The encoding of values in JSON. The field name (`value` or `base64`) identifies the encoding. */
import { isUtf8 } from 'node:buffer';
import { collectionTypes } from '../../../api/collections/commands.ts';
import { bufferOf } from '../../../base/buffer-of.ts';
import { invalid } from '../../../common/errors.ts';
import { copyOfValue } from '../../../common/long-work.ts';
import { made, oneOf, optional, text, type Schema, type Shape } from './http-shapes.ts';
import { LargeString, WHOLE_BYTES_MAX, type TextPart } from './large-json.ts';

export type ValueStyle = 'text' | 'base64';

/** Encodes a value as text or base64. A value that is not valid UTF-8 is always encoded as base64. */
export function writtenValue(
  value: Uint8Array,
  style: ValueStyle,
): { value: TextPart } | { base64: TextPart } {
  const written = (encoding: 'utf8' | 'base64'): TextPart =>
    value.length > WHOLE_BYTES_MAX
      ? new LargeString(copyOfValue(value), encoding)
      : bufferOf(value).toString(encoding);
  return style === 'text' && isUtf8(value) ? { value: written('utf8') } : { base64: written('base64') };
}

/** Encodes a value truncated to `bytesMax`. If it was truncated, `bytes` gives its full length. */
export function beginningOf(value: Uint8Array, bytesMax: number, style: ValueStyle): object {
  if (value.length <= bytesMax) return writtenValue(value, style);
  let end = bytesMax;
  // Do not split a UTF-8 character.
  while (end > bytesMax - 3 && ((value[end] ?? 0) & 0xc0) === 0x80) end--;
  return { ...writtenValue(value.subarray(0, end), style), bytes: value.length };
}

const BASE64: Schema = { contentEncoding: 'base64' };

/** Strips base64 padding. `/=+$/` would take quadratic time on a long run of `=` in the middle of the text. */
function withoutPadding(base64: string): string {
  let end = base64.length;
  while (base64[end - 1] === '=') end--;
  return base64.slice(0, end);
}

export const base64: Shape<Uint8Array> = made(
  text,
  (written) => {
    const bytes = Buffer.from(written, 'base64');
    if (withoutPadding(bytes.toString('base64')) === withoutPadding(written)) return bytes;
    throw invalid('base64 must be a value encoded as in RFC 4648');
  },
  BASE64,
);

/** The JSON fields that can hold a value. */
export const valueFields = { value: optional(text), base64: optional(base64) } as const;

/** The JSON fields of a stored value. With `collection`, the value is only the description of a Redis collection. */
export const storedFields = { ...valueFields, collection: optional(oneOf(...collectionTypes)) } as const;

/** Returns the bytes in `value` or `base64`, exactly one of which must be present. */
export function givenValue(
  given: { readonly value: string | undefined; readonly base64: Uint8Array | undefined },
  path: string,
): Uint8Array {
  if ((given.value === undefined) === (given.base64 === undefined))
    throw invalid(`${path} must have exactly one of value and base64`);
  return given.base64 ?? Buffer.from(given.value ?? '', 'utf8');
}
