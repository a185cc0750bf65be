/** Keys are byte strings: strings with one character per byte. They compare like the bytes, and need not be UTF-8. */
import { bufferOf } from './buffer-of.ts';

type Latin1Slice = (this: Uint8Array, start: number, end: number) => string;

/**
 * Returns the undocumented method behind `Buffer.toString`, if this runtime has one that accepts any `Uint8Array`. Creating a `Buffer`
 * view instead costs more than converting a few hundred bytes.
 */
function findLatin1Slice(): Latin1Slice {
  try {
    const method = Reflect.get(Buffer.prototype as Buffer, 'latin1Slice') as Latin1Slice;
    if (method.call(Uint8Array.of(0, 1, 255, 2).subarray(1), 1, 2) === '\xff') return method;
  } catch {
    // The documented way follows.
  }
  return function (start, end) {
    return bufferOf(this).toString('latin1', start, end);
  };
}

const latin1Slice = /* @__PURE__ */ findLatin1Slice();

export const textOf = (bytes: Uint8Array): string => latin1Slice.call(bytes, 0, bytes.byteLength);

/** `start` and `end` must be within the bytes. */
export const textOfPart = (bytes: Uint8Array, start: number, end: number): string =>
  latin1Slice.call(bytes, start, end);

type Latin1Write = (this: Buffer, text: string, at: number, length: number) => number;

/** The undocumented method behind `Buffer.write`, which spares looking up the encoding. */
const latin1Write = /* @__PURE__ */ Reflect.get(Buffer.prototype as Buffer, 'latin1Write') as
  | Latin1Write
  | undefined;

/** The bytes must have space for the byte string. */
export function writeText(bytes: Buffer, at: number, byteString: string): void {
  if (latin1Write === undefined) bytes.write(byteString, at, 'latin1');
  else latin1Write.call(bytes, byteString, at, byteString.length);
}

export const bytesOf = (byteString: string): Buffer => Buffer.from(byteString, 'latin1');

export const asText = (data: string | Uint8Array): string => (typeof data === 'string' ? data : textOf(data));

export const asBytes = (data: string | Uint8Array): Uint8Array =>
  typeof data === 'string' ? bytesOf(data) : data;

/** Returns the byte string of a text's UTF-8 encoding. */
export const encodeUtf8 = (text: string): string => textOf(Buffer.from(text));

/** Decodes a byte string for display. Invalid sequences become U+FFFD. */
export const decodeUtf8 = (byteString: string): string => bytesOf(byteString).toString();
