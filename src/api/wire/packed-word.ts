/** The longest word that can be packed. Its bytes, after a leading 1, form a number below 2^53. */
export const packedBytesMax = 6;

/**
 * Packs a short word into a number, so that it can be looked up without creating a string. Leading zero bytes
 * are significant. Returns 0 for a longer word.
 */
export function packWord(bytes: Uint8Array, start: number, end: number): number {
  if (end - start > packedBytesMax) return 0;
  let packed = 1;
  for (let i = start; i < end; i++) packed = packed * 256 + (bytes[i] ?? 0);
  return packed;
}
