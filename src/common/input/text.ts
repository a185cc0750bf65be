/**
 * Decodes the text files that users provide. A file is UTF-8, or UTF-16 if it starts with that byte order mark. Errors are
 * `INVALID_ARGUMENT` with the file name and the line number. Except for `files.ts`, this directory also runs in the browser.
 */
import { orNull } from '../../base/or-null.ts';
import { invalid, type KvraftError } from '../errors.ts';
import { limits } from '../limits.ts';

/**
 * The line length limit: enough for the largest value with each byte escaped as six characters (`\u0000`), plus a key
 * and the other fields.
 */
export const LINE_UNITS_MAX = 7 * limits.valueBytesCeiling;
const LF = 10;
/** Enough for any byte order mark. */
export const HEAD_BYTES = 4;

export interface TextSource {
  /** The file's name, for error messages. */
  readonly name: string;
  /** At least the first `HEAD_BYTES` of the file, or all of a shorter one. */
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

export interface Encoding {
  readonly label: string;
  readonly unitBytes: 1 | 2;
  /** The position of the low byte in a code unit. */
  readonly lowAt: 0 | 1;
  /** The length of the file's byte order mark. */
  readonly markBytes: number;
  /** Throws for invalid bytes. It drops a byte order mark at the start of each line, so concatenated files work too. */
  readonly decoder: { decode(bytes: Uint8Array): string };
}

export const lineError = (name: string, number: number, reason: string): KvraftError =>
  invalid(`${name}:${number}: ${reason}`);

/** Why text has U+FFFD, which lenient decoders put in place of invalid bytes. */
export const NOT_UTF_8 =
  'is not valid UTF-8; it may have been saved or typed in another encoding, such as Windows-1252';
export const isGarbled = (text: string): boolean => /[\ufffd\p{Surrogate}]/u.test(text);

/** Whether the text has a letter with a combining accent, which looks the same as the usual single character. */
export const isDecomposed = (text: string): boolean => text !== text.normalize('NFC');

export const splitLines = (text: string): string[] => text.split(/\r\n?|\n/);

/** Decodes a whole file strictly. */
export const decodeText = (name: string, bytes: Uint8Array): string =>
  decodePart(name, 1, bytes, encodingOf(name, bytes));

/**
 * Decodes a file in which invalid bytes can be harmless, as in a comment. They become U+FFFD, and the caller must check the parts
 * that it uses with `isGarbled`.
 */
export const decodeLeniently = (name: string, bytes: Uint8Array): string =>
  new TextDecoder(encodingOf(name, bytes).label).decode(bytes);

/** Decodes a part of a file that starts on line `number`. */
export function decodePart(name: string, number: number, bytes: Uint8Array, encoding: Encoding): string {
  try {
    return encoding.decoder.decode(bytes);
  } catch {
    let [line, from] = [number, 0];
    for (let to; (to = findLineFeed(bytes, from, encoding)) >= 0; line++) {
      if (!isValid(bytes.subarray(from, to), encoding)) break;
      from = to + encoding.unitBytes;
    }
    const reason = 'the file is damaged or has another encoding, such as Windows-1252; convert it to UTF-8';
    throw lineError(name, line, `invalid ${encoding.label}: ${reason}`);
  }
}

const isValid = (bytes: Uint8Array, { label }: Encoding): boolean =>
  orNull(() => new TextDecoder(label, { fatal: true }).decode(bytes)) !== null;

/** Splits a file of any size into lines, and decodes them strictly. */
export async function* decodeLines(source: TextSource): AsyncGenerator<Line, undefined> {
  const { name } = source;
  const encoding = encodingOf(name, source.head);
  const { unitBytes } = encoding;
  let { number, offset: endOffset } = source;
  let parts: Uint8Array[] = [];
  let partBytes = 0;
  const add = (part: Uint8Array): void => {
    if (part.length > 0) parts.push(part);
    partBytes += part.length;
  };
  const take = (endingBytes: number): Line => {
    const text = decodePart(name, number, concat(parts), encoding);
    endOffset += partBytes + endingBytes;
    parts = [];
    partBytes = 0;
    return { text: text.endsWith('\r') ? text.slice(0, -1) : text, number: number++, endOffset };
  };
  for await (const chunk of wholeUnits(source.chunks, encoding)) {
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
  if (partBytes > 0 && source.skipsPartialLine !== true) yield take(0);
  return undefined;
}

/** Like `decodeLines`, for input that can be read only once. Yields each line as soon as it has arrived. */
export async function* decodeStream(
  name: string,
  stream: AsyncIterable<Uint8Array>,
): AsyncGenerator<Line, undefined> {
  const iterator = stream[Symbol.asyncIterator]();
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < HEAD_BYTES && !head.includes(LF)) {
    const next = await iterator.next();
    if (next.done === true) break;
    head = concat([head, next.value]);
  }
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield head;
    yield* { [Symbol.asyncIterator]: () => iterator };
  }
  try {
    return yield* decodeLines({ name, head, chunks: chunks(), offset: 0, number: 1 });
  } finally {
    await iterator.return?.();
  }
}

/** Yields chunks that end between code units. If the file ends inside one, the last chunk is its first byte. */
export async function* wholeUnits(
  chunks: AsyncIterable<Uint8Array>,
  { unitBytes }: Encoding,
): AsyncGenerator<Uint8Array, undefined> {
  let rest: Uint8Array = new Uint8Array(0);
  for await (const next of chunks) {
    const bytes = rest.length === 0 ? next : concat([rest, next]);
    const end = bytes.length - (bytes.length % unitBytes);
    rest = bytes.subarray(end);
    yield bytes.subarray(0, end);
  }
  if (rest.length > 0) yield rest;
  return undefined;
}

/** Recognizes the encoding by the first bytes of a file. Throws if it is not supported. */
export function encodingOf(name: string, [a, b, c, d]: Uint8Array): Encoding {
  const encoding = (label: string, unitBytes: 1 | 2, lowAt: 0 | 1, markBytes: number): Encoding => {
    return { label, unitBytes, lowAt, markBytes, decoder: new TextDecoder(label, { fatal: true }) };
  };
  const isLittleEndian = a === 0xff && b === 0xfe;
  if ((isLittleEndian && c === 0 && d === 0) || (a === 0 && b === 0 && c === 0xfe && d === 0xff))
    throw lineError(name, 1, 'UTF-32 is not supported; convert the file to UTF-8');
  if (isLittleEndian) return encoding('UTF-16LE', 2, 0, 2);
  if (a === 0xfe && b === 0xff) return encoding('UTF-16BE', 2, 1, 2);
  if (b !== undefined && (a === 0) !== (b === 0))
    throw lineError(name, 1, 'the file looks like UTF-16 without a byte order mark; convert it to UTF-8');
  if ((a === 0x1f && b === 0x8b) || (a === 0x50 && b === 0x4b && c === 3 && d === 4))
    throw lineError(name, 1, `the file is compressed with ${a === 0x1f ? 'gzip' : 'zip'}; unpack it first`);
  return encoding('UTF-8', 1, 0, a === 0xef && b === 0xbb && c === 0xbf ? 3 : 0);
}

/** The offset of the next line feed, or -1. In UTF-16, the byte 10 also occurs inside other characters. */
function findLineFeed(chunk: Uint8Array, from: number, { unitBytes, lowAt }: Encoding): number {
  let at = chunk.indexOf(LF, from);
  if (unitBytes === 1) return at;
  while (at >= 0 && (at % 2 !== lowAt || chunk[at ^ 1] !== 0)) at = chunk.indexOf(LF, at + 1);
  return at < 0 ? at : at - lowAt;
}

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  if (parts[0]?.length === length) return parts[0];
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}
