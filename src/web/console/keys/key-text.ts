/**
 * Keys are bytes. Here, and in the paths of the server, they stand escaped as by `encodeURIComponent`; people read and type them as
 * `kvraft` prints them: as text, and with a backslash what is none.
 */

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The bytes, one per character: so they have the order of the store. */
export const rawOf = (escaped: string): string =>
  escaped.replaceAll(/%(..)/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));

/** The reverse. */
export const escapedOf = (raw: string): string =>
  raw.replaceAll(/[^\w.!~*'()-]/g, (byte) => `%${hexOf(byte).toUpperCase()}`);

export const bytesOfKey = (escaped: string): Uint8Array =>
  Uint8Array.from(rawOf(escaped), (byte) => byte.charCodeAt(0));

export const escapedOfBytes = (bytes: Uint8Array): string => escapedOf(rawBytes(bytes));

const hexOf = (byte: string): string => byte.charCodeAt(0).toString(16).padStart(2, '0');

const rawBytes = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => String.fromCharCode(byte)).join('');

export const toBase64 = (bytes: Uint8Array): string => btoa(rawBytes(bytes));

const signs: Readonly<Record<string, string>> = { '\\': '\\\\', '\t': '\\t', '\n': '\\n', '\r': '\\r' };
const shown = (character: string): string => signs[character] ?? `\\x${hexOf(character)}`;

/** A key, or the beginning of one, for people. */
export function textOfKey(escaped: string): string {
  try {
    // Control characters, those that turn the direction of the text around them, and spaces that nobody would see.
    return decoder
      .decode(bytesOfKey(escaped))
      .replaceAll(/[\p{Cc}\p{Bidi_Control}\\]|^\p{Z}+|\p{Z}+$/gu, (sign) =>
        Array.from(rawBytes(encoder.encode(sign)), shown).join(''),
      );
  } catch {
    return rawOf(escaped).replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, shown);
  }
}

const controls: Readonly<Record<string, string>> = { '\\\\': '\\', '\\t': '\t', '\\n': '\n', '\\r': '\r' };

/** What somebody has typed as a key. */
export function keyOfText(text: string): string {
  const parts = text.split(/(\\x[0-9a-f]{2}|\\[\\tnr])/i);
  const raw = parts.map((part, at) =>
    at % 2 === 0
      ? rawBytes(encoder.encode(part))
      : (controls[part] ?? String.fromCharCode(Number.parseInt(part.slice(2), 16))),
  );
  return escapedOf(raw.join(''));
}
