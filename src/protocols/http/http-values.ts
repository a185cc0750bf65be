/** Values in JSON: a field says how they are written. */
import { isUtf8 } from 'node:buffer';
import { invalid } from './http-key-requests.ts';
import { made, oneOf, optional, text, type Schema } from './http-shapes.ts';

export type ValueStyle = 'text' | 'base64';

/** The value as text, or as base64, which is what it comes as, too, where it is no text. */
export function writtenValue(value: Uint8Array, style: ValueStyle): { value: string } | { base64: string } {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  return style === 'text' && isUtf8(bytes)
    ? { value: bytes.toString('utf8') }
    : { base64: bytes.toString('base64') };
}

/** The same of its first bytes; then `bytes` says how long it is in whole. */
export function beginningOf(value: Uint8Array, bytesMax: number, style: ValueStyle): object {
  if (value.length <= bytesMax) return writtenValue(value, style);
  let end = bytesMax;
  // No character of text is cut in two.
  while (end > bytesMax - 3 && ((value[end] ?? 0) & 0xc0) === 0x80) end--;
  return { ...writtenValue(value.subarray(0, end), style), bytes: value.length };
}

const BASE64: Schema = { contentEncoding: 'base64' };

/** Not by `/=+$/`, which takes quadratic time on a long run of `=` that does not end the text. */
function withoutPadding(base64: string): string {
  let end = base64.length;
  while (base64[end - 1] === '=') end--;
  return base64.slice(0, end);
}

/** The fields that a value may stand in. */
export const valueFields = {
  value: optional(text),
  base64: optional(
    made(
      text,
      (written) => {
        const bytes = Buffer.from(written, 'base64');
        if (withoutPadding(bytes.toString('base64')) === withoutPadding(written)) return bytes;
        throw invalid('base64 is the base64 of a value, as RFC 4648 has it');
      },
      BASE64,
    ),
  ),
} as const;

/** The bytes that one of the fields holds. */
export function givenValue(
  { value, base64 }: { readonly value: string | undefined; readonly base64: Uint8Array | undefined },
  place: string,
): Uint8Array {
  if ((value === undefined) === (base64 === undefined))
    throw invalid(`${place} has a value, or the same in base64`);
  return base64 ?? Buffer.from(value ?? '', 'utf8');
}

export const valueStyle = optional(oneOf('text', 'base64'));
