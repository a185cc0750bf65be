/**
 * The format of the commands that the library writes to the log. Numbers are little-endian.
 *
 *     kind        u8            see `KIND`; an `expire` has no further fields
 *     member      u32           the member that proposed the command
 *     boot        u32           that member's boot counter
 *     number      f64           sequence number within that boot, starting at 1
 *     lowest      f64           the lowest sequence number whose result is still awaited
 *     data        the rest      the application's command
 */
import { bufferOf } from '../../base/buffer-of.ts';
import { KvraftError } from '../../common/errors.ts';
import type { MemberId } from '../../replication/raft/types.ts';

const KIND = { command: 1, expire: 2 } as const;
const HEADER_BYTES = 25;

/** One process lifetime of one member incarnation. */
export interface Run {
  readonly member: MemberId;
  /** Increases with every start. */
  readonly boot: number;
}

export interface Command extends Run {
  readonly number: number;
  readonly lowest: number;
  readonly data: Uint8Array;
}

export const EXPIRE: Uint8Array = Uint8Array.of(KIND.expire);

export function encodeCommand({ member, boot, number, lowest, data }: Command): Uint8Array {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + data.length);
  bytes[0] = KIND.command;
  bytes.writeUInt32LE(member, 1);
  bytes.writeUInt32LE(boot, 5);
  bytes.writeDoubleLE(number, 9);
  bytes.writeDoubleLE(lowest, 17);
  bytes.set(data, HEADER_BYTES);
  return bytes;
}

/**
 * Decodes a command or an `expire`; `data` is a view of the input. Throws `INTERNAL` on any other input,
 * because only this module writes these entries.
 */
export function decodeCommand(encoded: Uint8Array): Command | 'expire' {
  const bytes = bufferOf(encoded);
  if (bytes[0] === KIND.expire) return 'expire';
  if (bytes[0] !== KIND.command || bytes.length < HEADER_BYTES) {
    const message =
      'the log contains an entry that is not a kvraft/raft command; was it written by a newer version?';
    throw new KvraftError('INTERNAL', message);
  }
  return {
    member: bytes.readUInt32LE(1),
    boot: bytes.readUInt32LE(5),
    number: bytes.readDoubleLE(9),
    lowest: bytes.readDoubleLE(17),
    data: bytes.subarray(HEADER_BYTES),
  };
}
