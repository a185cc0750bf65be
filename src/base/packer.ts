import type { Options } from 'msgpackr';
import { Packr } from 'msgpackr/pack';

/** The buffer grows to four times the size of a value. */
const VALUE_BYTES_MAX = 2 * 2 ** 20;
const FRESH_BUFFER_BYTES = 8_192;
const NIL = 0xc0;

export interface Packer {
  pack(value: unknown, encodeOptions?: number): Buffer;
  unpack(bytes: Uint8Array): unknown;
}

/**
 * Returns an encoder and decoder of msgpackr that does not retain a large buffer. All its encoders share one buffer, which
 * grows to fit the largest value, and which it shrinks only above 1 GiB. Its decoders keep a view of the last input.
 */
export function createPacker(options: Options): Packer {
  const packr = new Packr(options);
  return {
    pack(value, encodeOptions) {
      const bytes = packr.pack(value, encodeOptions);
      if (bytes.length > VALUE_BYTES_MAX) packr.useBuffer(Buffer.allocUnsafeSlow(FRESH_BUFFER_BYTES));
      return bytes;
    },
    unpack(bytes) {
      const value: unknown = packr.unpack(bytes);
      if (bytes.length > VALUE_BYTES_MAX) packr.unpack(Uint8Array.of(NIL));
      return value;
    },
  };
}

/** Writes standard MessagePack, without msgpackr's extension for records. */
export const packer = /* @__PURE__ */ createPacker({ useRecords: false });
