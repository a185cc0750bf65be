/**
 * Escapes what commands print. Keys, values, names and messages can contain control characters, with which their author could clear the
 * screen of the reader, hide text or write to the clipboard. Standard output is data, so it is not changed in a pipe or a
 * file. Standard error is always escaped, because logs are read on terminals later.
 */
import { isUtf8 } from 'node:buffer';
import { format } from 'node:util';

/** Stands for ESC in kvraft's own colours until they are printed. Decoded text never contains an unpaired surrogate. */
export const OWN_ESCAPE = '\udc1b';
const OWN_COLOUR = /\udc1b(?=\[\d+m)/gu;

/** Control characters other than tabs and line endings, and the characters that reorder text. */
const UNSAFE = /(?!\t|\n|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;
const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '\t': '\\t', '\n': '\\n', '\r': '\\r' };

const hex = (character: string, digits: number): string =>
  character.charCodeAt(0).toString(16).padStart(digits, '0');
const escapedByte = (character: string): string => ESCAPES[character] ?? `\\x${hex(character, 2)}`;
const asBuffer = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

/** JSON stays valid: it has no raw characters below U+0020, and the others get the escapes of JSON. */
export const escapeControls = (text: string): string =>
  text.replaceAll(UNSAFE, (character) =>
    character < ' ' ? escapedByte(character) : `\\u${hex(character, 4)}`,
  );

const isEscaped = (stream: { readonly isTTY?: boolean }): boolean =>
  stream.isTTY === true || stream === process.stderr;

/** Returns what to write to the stream. All output of commands passes through here. */
export function printable<Output extends string | Uint8Array>(
  stream: { readonly isTTY?: boolean },
  output: Output,
): Output | string {
  if (!isEscaped(stream)) return output;
  if (typeof output === 'string') return escapeControls(output).replaceAll(OWN_COLOUR, '\x1b');
  if (isUtf8(output)) return escapeControls(asBuffer(output).toString());
  return asBuffer(output)
    .toString('latin1')
    .replaceAll(/[^\t\n\x20-\x7e]/g, escapedByte);
}

/** Makes `console.log` and `console.error` escape their output. */
export function escapeConsole(): void {
  for (const [method, stream] of [
    ['log', process.stdout],
    ['error', process.stderr],
  ] as const) {
    if (!isEscaped(stream)) continue;
    const print = console[method].bind(console);
    console[method] = (...values: unknown[]): void => print(printable(stream, format(...values)));
  }
}

/**
 * Formats bytes as one field of a line, for terminals and pipes alike. Escapes control characters and backslashes, and prints invalid
 * UTF-8 as `\xNN`.
 */
export function lineText(bytes: Uint8Array): string {
  return isUtf8(bytes)
    ? asBuffer(bytes)
        .toString()
        .replaceAll(/[\p{Cc}\\]/gu, escapedByte)
    : asBuffer(bytes)
        .toString('latin1')
        .replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, escapedByte);
}
