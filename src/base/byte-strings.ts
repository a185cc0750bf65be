/** Keys are byte strings: strings with one character per byte. They compare like the bytes, and need not be UTF-8. */
import { bufferOf } from './buffer-of.ts';

export const textOf = (bytes: Uint8Array): string => bufferOf(bytes).toString('latin1');

export const bytesOf = (byteString: string): Buffer => Buffer.from(byteString, 'latin1');

/** Returns the byte string of a text's UTF-8 encoding. */
export const encodeUtf8 = (text: string): string => textOf(Buffer.from(text));

/** Decodes a byte string for display. Invalid sequences become U+FFFD. */
export const decodeUtf8 = (byteString: string): string => bytesOf(byteString).toString();
