/**
 * Escapes what commands print. Keys, values, names and messages can contain control characters, with which their author could clear the
 * screen of the reader, hide text or write to the clipboard. Standard output is data, so it is not changed in a pipe or a
 * file. Standard error is always escaped, because logs are read on terminals later.
 */
import { format } from 'node:util';
import { escapeBytes, escapeControls } from '../../base/escape.ts';

/** Stands for ESC in kvraft's own colours until they are printed. Decoded text never contains an unpaired surrogate. */
export const OWN_ESCAPE = '\udc1b';
const OWN_COLOUR = /\udc1b(?=\[\d+m)/gu;

const isEscaped = (stream: { readonly isTTY?: boolean }): boolean =>
  stream.isTTY === true || stream === process.stderr;

/** Returns what to write to the stream. All output of commands passes through here. */
export function printable<Output extends string | Uint8Array>(
  stream: { readonly isTTY?: boolean },
  output: Output,
): Output | string {
  if (!isEscaped(stream)) return output;
  if (typeof output === 'string') return escapeControls(output).replaceAll(OWN_COLOUR, '\x1b');
  return escapeBytes(output);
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
