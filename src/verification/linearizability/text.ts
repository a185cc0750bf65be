import { bufferOf } from '../../base/buffer-of.ts';
import { utf8OrNull } from '../../base/utf8.ts';

/**
 * A key or value in a history: a string that represents bytes. Valid UTF-8 is stored as its text. Other bytes
 * are stored as a lone surrogate, which no valid text contains, followed by one character per byte. Two
 * strings are therefore equal exactly if their bytes are.
 */
export type Text = string;

const RAW = '\ud800';
const surrogates = /\p{Surrogate}/u;

/** Encodes bytes as a `Text`. */
export const textOfBytes = (bytes: Uint8Array): Text =>
  utf8OrNull(bytes) ?? RAW + bufferOf(bytes).toString('latin1');

/** Decodes a `Text` to its bytes. */
export function bytesOfText(text: Text): Buffer {
  return isRaw(text) ? Buffer.from(text.slice(1), 'latin1') : Buffer.from(text, 'utf8');
}

/** Whether `text` represents bytes that are not valid UTF-8. */
export function isRaw(text: Text): boolean {
  return text.startsWith(RAW);
}

/** Whether a string from a JSON file can be encoded as UTF-8, that is, has no lone surrogate. */
export function isWellFormed(text: string): boolean {
  return !surrogates.test(text);
}

/** Concatenates the bytes of two texts. */
export function joinTexts(first: Text, second: Text): Text {
  if (!isRaw(first) && !isRaw(second)) return first + second;
  return textOfBytes(Buffer.concat([bytesOfText(first), bytesOfText(second)]));
}

/** Converts a text to one character per byte, so that any texts can be concatenated and compared by prefix. */
export function byteString(text: Text): string {
  return isRaw(text) ? text.slice(1) : Buffer.from(text, 'utf8').toString('latin1');
}

const SHOWN_MAX = 60;

/** Formats a text for display: quoted, escaped, and shortened in the middle. Invalid UTF-8 is shown as base64. */
export function showText(text: Text): string {
  if (isRaw(text)) return `base64 ${shorten(bytesOfText(text).toString('base64'))}`;
  return JSON.stringify(shorten(text));
}

function shorten(text: string): string {
  if (text.length <= SHOWN_MAX) return text;
  const half = SHOWN_MAX / 2 - 1;
  return `${text.slice(0, half)}…${text.slice(-half)}`;
}

/** Formats a client's name for display, prefixing a bare number with "client". */
export function clientName(client: string): string {
  return /^\d+$/.test(client) ? `client ${client}` : client;
}
