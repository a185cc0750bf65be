import {
  BINARY_RESPONSE,
  binaryStatus,
  HEADER_BYTES,
  type BinaryHead,
  type BinaryStatus,
} from './memcached-binary-requests.ts';
import { ReplyBuffer } from '../../../../api/wire/reply-buffer.ts';

/** The fields of a reply that are not copied from its request. Absent ones are empty or 0. */
interface ReplyFields {
  readonly status?: BinaryStatus;
  /** The key's version after the request. */
  readonly version?: number;
  readonly flags?: number;
  readonly key?: string;
  readonly value?: Uint8Array;
}

const FLAGS_BYTES = 4;
const UINT32 = 2 ** 32;
const nothing = new Uint8Array(0);

/** The replies of memcached's binary protocol. */
export class BinaryReplies extends ReplyBuffer {
  answer({ opcode, opaque }: BinaryHead, answer: ReplyFields): void {
    const { status = binaryStatus.ok, version = 0, flags, key = '', value = nothing } = answer;
    const extrasBytes = flags === undefined ? 0 : FLAGS_BYTES;
    const bodyBytes = extrasBytes + key.length + value.length;
    this.reserve(HEADER_BYTES + bodyBytes);
    this.byte(BINARY_RESPONSE);
    this.byte(opcode);
    this.#uint16(key.length);
    this.byte(extrasBytes);
    // The data type, which is always 0.
    this.byte(0);
    this.#uint16(status);
    this.#uint32(bodyBytes);
    this.#uint32(opaque);
    this.#uint32(Math.floor(version / UINT32));
    this.#uint32(version % UINT32);
    if (flags !== undefined) this.#uint32(flags);
    this.text(key);
    this.put(value);
  }

  /** Sends an error reply. */
  fail(to: BinaryHead, status: BinaryStatus, reason: string): void {
    this.answer(to, { status, value: Buffer.from(reason, 'latin1') });
  }

  #uint16(number: number): void {
    this.byte(number >>> 8);
    this.byte(number);
  }

  #uint32(number: number): void {
    this.#uint16(number >>> 16);
    this.#uint16(number);
  }
}
