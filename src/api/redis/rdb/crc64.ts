/** The CRC-64 of Redis (the Jones polynomial, reflected), in 32-bit halves and eight bytes at a time. */
import { CHECKSUM_BYTES } from './format.ts';

const POLYNOMIAL = { high: 0x95ac_9329, low: 0xac4b_c9b5 } as const;
const SLICES = 8;

/** Entry 256 × n + b is the checksum of the byte b followed by n zero bytes. */
function createTables(): readonly [low: Int32Array, high: Int32Array] {
  const tables = [new Int32Array(256 * SLICES), new Int32Array(256 * SLICES)] as const;
  for (let byte = 0; byte < 256; byte++) {
    let [low, high] = [byte, 0];
    for (let slice = 0; slice < SLICES; slice++) {
      for (let bit = 0; bit < 8; bit++) {
        const mask = -(low & 1);
        low = ((low >>> 1) | (high << 31)) ^ (POLYNOMIAL.low & mask);
        high = (high >>> 1) ^ (POLYNOMIAL.high & mask);
      }
      tables[0][256 * slice + byte] = low;
      tables[1][256 * slice + byte] = high;
    }
  }
  return tables;
}

let tables: ReturnType<typeof createTables> | undefined;

const lookUp = (table: Int32Array, first: number, second: number): number =>
  (table[1_792 + (first & 255)] as number) ^
  (table[1_536 + ((first >>> 8) & 255)] as number) ^
  (table[1_280 + ((first >>> 16) & 255)] as number) ^
  (table[1_024 + (first >>> 24)] as number) ^
  (table[768 + (second & 255)] as number) ^
  (table[512 + ((second >>> 8) & 255)] as number) ^
  (table[256 + ((second >>> 16) & 255)] as number) ^
  (table[second >>> 24] as number);

export class Crc64 {
  #low = 0;
  #high = 0;

  update(bytes: Uint8Array): this {
    const [lows, highs] = (tables ??= createTables());
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    let low = this.#low;
    let high = this.#high;
    let at = 0;
    for (const last = bytes.length - SLICES; at <= last; at += SLICES) {
      const first = low ^ view.getInt32(at, true);
      const second = high ^ view.getInt32(at + 4, true);
      low = lookUp(lows, first, second);
      high = lookUp(highs, first, second);
    }
    for (; at < bytes.length; at++) {
      const index = (low ^ view.getUint8(at)) & 255;
      low = ((low >>> 8) | (high << 24)) ^ (lows[index] as number);
      high = (high >>> 8) ^ (highs[index] as number);
    }
    this.#low = low;
    this.#high = high;
    return this;
  }

  digest(): Buffer {
    const bytes = Buffer.allocUnsafe(CHECKSUM_BYTES);
    bytes.writeInt32LE(this.#low, 0);
    bytes.writeInt32LE(this.#high, 4);
    return bytes;
  }
}
