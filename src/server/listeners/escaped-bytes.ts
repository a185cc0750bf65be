import { invalid } from '../../common/errors.ts';

/** Percent-decodes a path or query component into bytes, one per character. Throws `INVALID_ARGUMENT`. */
export function unescapeBytes(text: string): string {
  if (/%(?![0-9a-f]{2})/i.test(text)) {
    throw invalid('% must be followed by two hexadecimal digits');
  }
  return text.replaceAll(/%(..)/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}

/**
 * Percent-encodes bytes like `encodeURIComponent`. Slashes are escaped, so that clients do not treat them as
 * path separators.
 */
export const escapeBytes = (bytes: string): string =>
  bytes.replaceAll(
    /[^\w.!~*'()-]/g,
    (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`,
  );
