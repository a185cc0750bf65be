import { bufferOf } from '../../base/buffer-of.ts';
import { FRAME_HEADER_BYTES } from '../../common/frame.ts';
import { MessageEncoder, decodeMessage } from '../../replication/net/peer-codec.ts';
import type { WireFormat } from './network.ts';

/** The production peer message encoding, without the frame headers. */
export function peerWireFormat(): WireFormat {
  const encoder = new MessageEncoder();
  return {
    encode: (message) => {
      const frame = Buffer.concat(encoder.encode(message));
      encoder.forget();
      return frame.subarray(FRAME_HEADER_BYTES);
    },
    decode: (bytes) => decodeMessage(bufferOf(bytes)),
  };
}
