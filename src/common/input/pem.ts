import { decodeLeniently, lineError } from './text.ts';

/** A block that starts a line or directly follows another block. Its body is base64, in which RFC 7468 ignores whitespace. */
const BLOCK =
  /(?:^[^\S\r\n]*|(?<=-----[^\S\r\n]?))-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----/gm;

/**
 * Decodes a PEM file and lays out its blocks as OpenSSL requires, whatever their line endings and indentation. Text between the blocks
 * has no meaning, so it may have any encoding.
 */
export function decodePem(name: string, bytes: Uint8Array): string {
  // DER starts with a sequence, whose length takes one or two bytes in certificates and keys.
  if (bytes[0] === 0x30 && (bytes[1] === 0x81 || bytes[1] === 0x82))
    throw lineError(name, 1, 'the file is binary (DER or PKCS #12); convert it to PEM');
  const text = decodeLeniently(name, bytes);
  const escapedAt = text.search(/-----(?:\\r)?\\n[A-Za-z0-9+/]{8}/);
  if (escapedAt >= 0)
    throw lineError(
      name,
      text.slice(0, escapedAt).split('\n').length,
      'the line breaks are written as \\n; replace them with real ones',
    );
  return text.replaceAll(BLOCK, (_, label: string, body: string) => {
    const lines = body.replaceAll(/\s/g, '').match(/.{1,64}/g) ?? [];
    return ['', `-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ''].join('\n');
  });
}
