/** Escapes untrusted text, so that it is safe to show on a terminal. */
import { isUtf8 } from 'node:buffer';
import { escapedByte, hex, lineOfBinary, lineOfText } from './escape-line.ts';

/** Control characters other than tabs and line endings, and the characters that reorder text. */
const UNSAFE = /(?!\t|\n|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** JSON stays valid: it has no raw characters below U+0020, and the others get the escapes of JSON. */
export const escapeControls = (text: string): string =>
  text.replaceAll(UNSAFE, (character) =>
    character < ' ' ? escapedByte(character) : `\\u${hex(character, 4)}`,
  );

/** Like `escapeControls`, for bytes. Prints invalid UTF-8 as `\xNN`. */
export function escapeBytes(bytes: Uint8Array): string {
  if (isUtf8(bytes)) return escapeControls(asBuffer(bytes).toString());
  return asBuffer(bytes)
    .toString('latin1')
    .replaceAll(/[^\t\n\x20-\x7e]/g, escapedByte);
}

/**
 * Formats bytes as one field of a line, for terminals and pipes alike. Escapes control characters and backslashes, and prints invalid
 * UTF-8 as `\xNN`.
 */
export function lineText(bytes: Uint8Array): string {
  return isUtf8(bytes)
    ? lineOfText(asBuffer(bytes).toString())
    : lineOfBinary(asBuffer(bytes).toString('latin1'));
}
