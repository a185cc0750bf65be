/** The stored form of the scores of sorted sets. */
import { parseSortable32 } from '../../api/redis/encoding.ts';

export const SCORE_BYTES = 8;
const bits = new DataView(new ArrayBuffer(SCORE_BYTES));

/** Eight bytes that sort like the score: its IEEE 754 bits with the sign flipped, and for a negative score all others too. */
export function encodeScore(score: number, step = 0): string {
  bits.setFloat64(0, score === 0 ? 0 : score);
  const mask = score < 0 ? -1 : 0;
  const low = ((bits.getInt32(4) ^ mask) >>> 0) + step;
  const high = (bits.getInt32(0) ^ (mask | 0x8000_0000)) + Number(low > 0xffff_ffff);
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 255,
    (high >>> 8) & 255,
    high & 255,
    low >>> 24,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
}

export function decodeScore(text: string): number {
  const mask = text.charCodeAt(0) < 128 ? -1 : 0;
  bits.setInt32(0, parseSortable32(text) ^ (mask | 0x8000_0000));
  bits.setInt32(4, parseSortable32(text, 4) ^ mask);
  return bits.getFloat64(0);
}
