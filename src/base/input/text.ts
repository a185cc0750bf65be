/**
 * Splits a text file into lines and decodes them strictly, for `kvraft load` and for the console's import. A file is UTF-8, or UTF-16 if
 * it starts with that byte order mark. Invalid bytes are an error and are never replaced. This module also runs in the browser.
 */
import { KvraftError } from '../errors.ts';
import { limits } from '../limits.ts';

/**
 * The line length limit: enough for the largest value with each byte escaped as six characters (`\u0000`), plus a key
 * and the other fields.
 */
const LINE_UNITS_MAX = 7 * limits.valueBytesCeiling;
const LF = 10;
/** Enough for any byte order mark. */
export const HEAD_BYTES = 4;

export interface TextSource {
  /** The file's name, for error messages. */
  readonly name: string;
  /** The first `HEAD_BYTES` of the file, or all of a shorter one. */
  readonly head: Uint8Array;
  /** The bytes from `offset` on. */
  readonly chunks: AsyncIterable<Uint8Array>;
  /** The byte offset at which line `number` starts. */
  readonly offset: number;
  readonly number: number;
  /** Skips a last line without a line feed, which an interrupted writer may have cut inside a character. */
  readonly skipsPartialLine?: boolean;
}

export interface Line {
  /** The line, without its ending and without a byte order mark. */
  readonly text: string;
  /** The line number, counted from 1. */
  readonly number: number;
  /** Where the next line starts, in bytes from the start of the file. */
  readonly endOffset: number;
}

interface Encoding {
  readonly label: string;
  readonly unitBytes: 1 | 2;
  /** The position of the low byte in a code unit. */
  readonly lowAt: 0 | 1;
}

const UTF_8: Encoding = { label: 'UTF-8', unitBytes: 1, lowAt: 0 };

export const lineError = (name: string, number: number, reason: string): KvraftError =>
  new KvraftError('INVALID_ARGUMENT', `${name}:${number}: ${reason}`);

/** Throws `INVALID_ARGUMENT` with the file name and the line number. */
export async function* decodeLines(source: TextSource): AsyncGenerator<Line, undefined> {
  const { name } = source;
  const encoding = encodingOf(source);
  const { label, unitBytes } = encoding;
  // The decoder drops a byte order mark at the start of each line, so concatenated files work too.
  const decoder = new TextDecoder(label, { fatal: true });
  let { number, offset: endOffset } = source;
  let parts: Uint8Array[] = [];
  let partBytes = 0;
  const add = (part: Uint8Array): void => {
    if (part.length > 0) parts.push(part);
    partBytes += part.length;
  };
  const take = (endingBytes: number): Line => {
    let text: string;
    try {
      text = decoder.decode(concat(parts, partBytes));
    } catch {
      const reason = `invalid ${label}: the file is damaged or has another encoding, such as Windows-1252; convert it to UTF-8`;
      throw lineError(name, number, reason);
    }
    endOffset += partBytes + endingBytes;
    parts = [];
    partBytes = 0;
    return { text: text.endsWith('\r') ? text.slice(0, -1) : text, number: number++, endOffset };
  };
  /** The first byte of a code unit that continues in the next chunk. */
  let rest: Uint8Array = new Uint8Array(0);
  for await (const next of source.chunks) {
    const bytes = rest.length === 0 ? next : concat([rest, next], rest.length + next.length);
    const chunk = bytes.subarray(0, bytes.length - (bytes.length % unitBytes));
    rest = bytes.subarray(chunk.length);
    let from = 0;
    for (let to = findLineFeed(chunk, 0, encoding); to >= 0; to = findLineFeed(chunk, from, encoding)) {
      add(chunk.subarray(from, to));
      from = to + unitBytes;
      yield take(unitBytes);
    }
    add(chunk.subarray(from));
    if (partBytes > LINE_UNITS_MAX * unitBytes)
      throw lineError(name, number, 'the line is longer than any entry');
  }
  add(rest);
  if (partBytes > 0 && source.skipsPartialLine !== true) yield take(0);
  return undefined;
}

function encodingOf({ name, head: [a, b, c, d] }: TextSource): Encoding {
  const isLittleEndian = a === 0xff && b === 0xfe;
  if ((isLittleEndian && c === 0 && d === 0) || (a === 0 && b === 0 && c === 0xfe && d === 0xff))
    throw lineError(name, 1, 'UTF-32 is not supported; convert the file to UTF-8');
  if (isLittleEndian) return { label: 'UTF-16LE', unitBytes: 2, lowAt: 0 };
  if (a === 0xfe && b === 0xff) return { label: 'UTF-16BE', unitBytes: 2, lowAt: 1 };
  if (b !== undefined && (a === 0) !== (b === 0))
    throw lineError(name, 1, 'the file looks like UTF-16 without a byte order mark; convert it to UTF-8');
  return UTF_8;
}

/** The offset of the next line feed, or -1. In UTF-16, the byte 10 also occurs inside other characters. */
function findLineFeed(chunk: Uint8Array, from: number, { unitBytes, lowAt }: Encoding): number {
  let at = chunk.indexOf(LF, from);
  if (unitBytes === 1) return at;
  while (at >= 0 && (at % 2 !== lowAt || chunk[at ^ 1] !== 0)) at = chunk.indexOf(LF, at + 1);
  return at < 0 ? at : at - lowAt;
}

function concat(parts: readonly Uint8Array[], length: number): Uint8Array {
  if (parts[0]?.length === length) return parts[0];
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
