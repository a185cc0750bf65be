import type { Options } from 'msgpackr';
import { Packr } from 'msgpackr/pack';

/** The buffer grows to four times the size of a value. */
const VALUE_BYTES_MAX = 2 * 2 ** 20;
const FRESH_BUFFER_BYTES = 8_192;

export interface Packer {
  pack(value: unknown, encodeOptions?: number): Buffer;
  unpack(bytes: Uint8Array): unknown;
}

/**
 * Returns an encoder and decoder of msgpackr that does not retain a large buffer. All its encoders share one buffer, which
 * grows to fit the largest value, and which it shrinks only above 1 GiB.
 */
export function createPacker(options: Options): Packer {
  const packr = new Packr(options);
  return {
    pack(value, encodeOptions) {
      const bytes = packr.pack(value, encodeOptions);
      if (bytes.length > VALUE_BYTES_MAX) packr.useBuffer(Buffer.allocUnsafeSlow(FRESH_BUFFER_BYTES));
      return bytes;
    },
    unpack: (bytes) => packr.unpack(bytes) as unknown,
  };
}

/** Writes standard MessagePack, without msgpackr's extension for records. */
export const packer = /* @__PURE__ */ createPacker({ useRecords: false });
