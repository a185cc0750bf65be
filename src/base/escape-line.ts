/** Escapes untrusted text as one field of a line. Unlike `escape.ts`, this module also runs in the browser. */
const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '\t': '\\t', '\n': '\\n', '\r': '\\r' };

export const hex = (character: string, digits: number): string =>
  character.charCodeAt(0).toString(16).padStart(digits, '0');

export const escapedByte = (character: string): string => ESCAPES[character] ?? `\\x${hex(character, 2)}`;

/** Escapes control characters and backslashes. */
export const lineOfText = (text: string): string => text.replaceAll(/[\p{Cc}\\]/gu, escapedByte);

/** For invalid UTF-8, with one byte per character. Escapes backslashes and all but printable ASCII. */
export const lineOfBinary = (bytes: string): string =>
  bytes.replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, escapedByte);
