/**
 * Keys are byte strings. The console and the HTTP API percent-encode them as `encodeURIComponent` does. Users
 * read and type them as `kvraft` prints them: as text, with backslash escapes for other bytes.
 */
import { byteString } from '../../../api/collections/commands.ts';
import { utf8OrNull } from '../../../base/utf8.ts';

const encoder = new TextEncoder();

/** Decodes a key to one character per byte, so that strings sort in the store's order. */
export const rawOf = (escaped: string): string =>
  escaped.replaceAll(/%(..)/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));

/** The inverse of `rawOf`. */
export const escapedOf = (raw: string): string =>
  raw.replaceAll(/[^\w.!~*'()-]/g, (byte) => `%${hexOf(byte).toUpperCase()}`);

export const bytesOfKey = (escaped: string): Uint8Array =>
  Uint8Array.from(rawOf(escaped), (byte) => byte.charCodeAt(0));

export const escapedOfBytes = (bytes: Uint8Array): string => escapedOf(byteString(bytes));

const hexOf = (byte: string): string => byte.charCodeAt(0).toString(16).padStart(2, '0');

export const toBase64 = (bytes: Uint8Array): string => btoa(byteString(bytes));

export const fromBase64 = (text: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

const signs: Readonly<Record<string, string>> = { '\\': '\\\\', '\t': '\\t', '\n': '\\n', '\r': '\\r' };
const shown = (character: string): string => signs[character] ?? `\\x${hexOf(character)}`;

/** Formats a key or prefix for display. */
export function textOfKey(escaped: string): string {
  const text = utf8OrNull(bytesOfKey(escaped));
  if (text === null) return rawOf(escaped).replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, shown);
  // Escape control characters, bidirectional overrides, and leading or trailing spaces.
  return text.replaceAll(/[\p{Cc}\p{Bidi_Control}\\]|^\p{Z}+|\p{Z}+$/gu, (sign) =>
    Array.from(byteString(encoder.encode(sign)), shown).join(''),
  );
}

const controls: Readonly<Record<string, string>> = { '\\\\': '\\', '\\t': '\t', '\\n': '\n', '\\r': '\r' };

/** Parses a key that the user has typed. */
export function keyOfText(text: string): string {
  const parts = text.split(/(\\x[\da-fA-F]{2}|\\[\\tnr])/);
  const raw = parts.map((part, at) =>
    at % 2 === 0
      ? byteString(encoder.encode(part))
      : (controls[part] ?? String.fromCharCode(Number.parseInt(part.slice(2), 16))),
  );
  return escapedOf(raw.join(''));
}
