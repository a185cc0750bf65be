import {
  BINARY_REQUEST,
  HEADER_BYTES,
} from '#dist/server/protocols/memcached/wire/memcached-binary-requests.js';

/** The fields of a packet. `status` is reserved in a request. Strings hold one byte per character. */
export interface Packet {
  readonly magic: number;
  readonly opcode: number;
  readonly status: number;
  readonly opaque: number;
  readonly cas: bigint;
  readonly extras: string;
  readonly key: string;
  readonly value: string;
}

const empty: Packet = {
  magic: BINARY_REQUEST,
  opcode: 0,
  status: 0,
  opaque: 0,
  cas: 0n,
  extras: '',
  key: '',
  value: '',
};

/** Encodes a request packet as a Latin-1 string. */
export function packet(opcode: number, fields: Partial<Packet> = {}): string {
  const { magic, status, opaque, cas, extras, key, value } = { ...empty, ...fields };
  const header = Buffer.alloc(HEADER_BYTES);
  header.writeUInt8(magic, 0);
  header.writeUInt8(opcode, 1);
  header.writeUInt16BE(key.length, 2);
  header.writeUInt8(extras.length, 4);
  header.writeUInt16BE(status, 6);
  header.writeUInt32BE(extras.length + key.length + value.length, 8);
  header.writeUInt32BE(opaque, 12);
  header.writeBigUInt64BE(cas, 16);
  return header.toString('latin1') + extras + key + value;
}

/** Encodes extras: numbers as 4 bytes, and bigints as 8. */
export const numbers = (...values: readonly (number | bigint)[]): string =>
  values
    .map((value) => {
      const bytes = Buffer.alloc(typeof value === 'bigint' ? 8 : 4);
      if (typeof value === 'bigint') bytes.writeBigUInt64BE(value);
      else bytes.writeInt32BE(value | 0);
      return bytes.toString('latin1');
    })
    .join('');

/** Decodes the received packets, which must be complete. */
export function packets(received: string): Packet[] {
  const bytes = Buffer.from(received, 'latin1');
  const found: Packet[] = [];
  for (let at = 0; at < bytes.length;) {
    const extrasAt = at + HEADER_BYTES;
    const keyAt = extrasAt + bytes.readUInt8(at + 4);
    const valueAt = keyAt + bytes.readUInt16BE(at + 2);
    const end = extrasAt + bytes.readUInt32BE(at + 8);
    if (end > bytes.length || valueAt > end) throw new Error(`truncated packet: ${received.slice(at)}`);
    found.push({
      magic: bytes.readUInt8(at),
      opcode: bytes.readUInt8(at + 1),
      status: bytes.readUInt16BE(at + 6),
      opaque: bytes.readUInt32BE(at + 12),
      cas: bytes.readBigUInt64BE(at + 16),
      extras: bytes.toString('latin1', extrasAt, keyAt),
      key: bytes.toString('latin1', keyAt, valueAt),
      value: bytes.toString('latin1', valueAt, end),
    });
    at = end;
  }
  return found;
}
