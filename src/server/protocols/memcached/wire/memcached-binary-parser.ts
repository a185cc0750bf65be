import type { OnExceeded } from '../../../../api/wire/request-framer.ts';
import { AnnouncedBytes } from '../../../../api/wire/announced-bytes.ts';
import { binaryForms, type BinaryForm } from './memcached-binary-forms.ts';
import {
  BINARY_REQUEST,
  binaryStatus,
  exptimeOf,
  HEADER_BYTES,
  type BinaryHead,
  type BinaryRequest,
  type BinaryStatus,
} from './memcached-binary-requests.ts';
import { versionOf } from './memcached-meta-flags.ts';
import type { MemcachedLimits } from './memcached-requests.ts';

/** In the `skip` state, the rest of a rejected packet is discarded. */
type State = 'header' | 'body' | 'skip' | 'closed';

/** The fields of a header. The body consists of the extras, the key and the value, in that order. */
interface Header extends BinaryHead {
  readonly extrasBytes: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
  readonly bodyBytes: number;
  readonly version: number;
}

type Started = Header & { readonly form: BinaryForm };

/** The reason for rejecting a request. */
type Refusal = readonly [status: BinaryStatus, reason: string];

const noBody = Buffer.alloc(0);

/**
 * Parses memcached's binary protocol from chunks of any size. A rejected packet is answered and skipped,
 * because its header gives the start of the next one. Only a malformed or far too large packet closes the
 * connection.
 */
export class BinaryParser {
  readonly #limits: MemcachedLimits;
  readonly #onExceeded: OnExceeded | undefined;
  #state: State = 'header';
  readonly #header = Buffer.alloc(HEADER_BYTES);
  #headerLength = 0;
  #started: Started | null = null;
  /** Collects a body that spans chunks. */
  readonly #chunks = new AnnouncedBytes();
  #skipLeft = 0;

  constructor(limits: MemcachedLimits, onExceeded?: OnExceeded) {
    this.#limits = limits;
    this.#onExceeded = onExceeded;
  }

  /** True if the parser will produce no more requests, so the connection must close. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  get missingBytes(): number {
    return this.#state === 'body' ? this.#chunks.missingBytes : 0;
  }

  get announcedBytes(): number {
    return this.#started?.bodyBytes ?? 0;
  }

  /**
   * Appends the requests that `chunk` completes to `out`. The parser takes ownership of the chunk, and values
   * can be views of it.
   */
  parse(chunk: Buffer, out: BinaryRequest[]): void {
    let at = 0;
    while (at < chunk.length) {
      switch (this.#state) {
        case 'header':
          at = this.#takeHeader(chunk, at, out);
          break;
        case 'body':
          at = this.#takeBody(chunk, at, out);
          break;
        case 'skip':
          at = this.#skip(chunk, at);
          break;
        case 'closed':
          return;
      }
    }
  }

  #takeHeader(chunk: Buffer, at: number, out: BinaryRequest[]): number {
    if (this.#headerLength === 0 && chunk.length - at >= HEADER_BYTES) {
      this.#start(chunk, at, out);
      return at + HEADER_BYTES;
    }
    const taken = chunk.copy(this.#header, this.#headerLength, at);
    this.#headerLength += taken;
    if (this.#headerLength === HEADER_BYTES) {
      this.#headerLength = 0;
      this.#start(this.#header, 0, out);
    }
    return at + taken;
  }

  /** Starts the packet whose header is at offset `at`. */
  #start(bytes: Buffer, at: number, out: BinaryRequest[]): void {
    if (bytes[at] !== BINARY_REQUEST) {
      this.#state = 'closed';
      return;
    }
    const header = readHeader(bytes, at);
    const form = binaryForms.get(header.opcode);
    if (form === undefined)
      return this.#refuse(header, [binaryStatus.unknownCommand, 'Unknown command'], out);
    const refusal = this.#refusalOf(header, form);
    if (refusal !== null) return this.#refuse(header, refusal, out);
    const started = { ...header, form };
    if (header.bodyBytes === 0) return this.#finish(started, noBody, out);
    this.#started = started;
    this.#chunks.expect(header.bodyBytes);
    this.#state = 'body';
  }

  #refusalOf({ extrasBytes, keyBytes, valueBytes }: Header, form: BinaryForm): Refusal | null {
    const { keyBytesMax, valueBytesMax } = this.#limits;
    const hasItsParts =
      form.extras.includes(extrasBytes) &&
      (form.key === 'optional' || (form.key === 'needed') === keyBytes > 0) &&
      (form.hasValue ? valueBytes >= 0 : valueBytes === 0);
    if (!hasItsParts) return [binaryStatus.invalid, 'Invalid arguments'];
    if (keyBytes > keyBytesMax || valueBytes > valueBytesMax)
      this.#onExceeded?.(keyBytes > keyBytesMax ? 'keyBytesMax' : 'valueBytesMax');
    if (keyBytes > keyBytesMax)
      return [binaryStatus.invalid, `Key too long: ${keyBytes} bytes exceeds the limit of ${keyBytesMax}`];
    if (valueBytes > valueBytesMax)
      return [binaryStatus.tooLarge, `Too large: ${valueBytes} bytes exceeds the limit of ${valueBytesMax}`];
    return null;
  }

  /** Rejects a packet. If its lengths are inconsistent, its end is unknown, so the connection closes. */
  #refuse({ opcode, opaque, bodyBytes, valueBytes }: Header, refusal: Refusal, out: BinaryRequest[]): void {
    const [status, reason] = refusal;
    out.push({ kind: 'refused', opcode, opaque, quiet: false, status, reason });
    this.#skipLeft = bodyBytes;
    if (valueBytes < 0 || bodyBytes > this.#limits.skippedBytesMax) this.#state = 'closed';
    else if (bodyBytes > 0) this.#state = 'skip';
  }

  /** A body that lies entirely in the chunk is not copied. One that spans chunks is collected. */
  #takeBody(chunk: Buffer, at: number, out: BinaryRequest[]): number {
    const started = this.#started as Started;
    const end = at + started.bodyBytes;
    if (this.#chunks.isEmpty && chunk.length >= end) {
      this.#finish(started, chunk.subarray(at, end), out);
      return end;
    }
    const next = this.#chunks.add(chunk, at);
    if (this.#chunks.isWhole) {
      const { buffer, byteOffset, length } = this.#chunks.take();
      this.#finish(started, Buffer.from(buffer, byteOffset, length), out);
    }
    return next;
  }

  #finish(started: Started, body: Buffer, out: BinaryRequest[]): void {
    out.push(requestOf(started, body));
    this.#started = null;
    this.#state = started.form.kind === 'quit' ? 'closed' : 'header';
  }

  #skip(chunk: Buffer, at: number): number {
    const skipped = Math.min(this.#skipLeft, chunk.length - at);
    this.#skipLeft -= skipped;
    if (this.#skipLeft === 0) this.#state = 'header';
    return at + skipped;
  }
}

function readHeader(bytes: Buffer, at: number): Header {
  const keyBytes = bytes.readUInt16BE(at + 2);
  const extrasBytes = bytes.readUInt8(at + 4);
  const bodyBytes = bytes.readUInt32BE(at + 8);
  const unique = bytes.readBigUInt64BE(at + 16);
  return {
    opcode: bytes.readUInt8(at + 1),
    keyBytes,
    extrasBytes,
    valueBytes: bodyBytes - extrasBytes - keyBytes,
    bodyBytes,
    opaque: bytes.readUInt32BE(at + 12),
    version: unique === 0n ? 0 : versionOf(unique),
  };
}

function requestOf({ form, ...header }: Started, body: Buffer): BinaryRequest {
  const { opcode, opaque, version, extrasBytes } = header;
  const { kind, quiet, withKey } = form;
  const keyEnd = extrasBytes + header.keyBytes;
  const command = { opcode, opaque, quiet };
  const ofKey = { ...command, key: body.toString('latin1', extrasBytes, keyEnd), version };
  switch (kind) {
    case 'get':
      return { ...ofKey, kind, withKey };
    case 'touch':
    case 'gat':
      return { ...ofKey, kind, withKey, exptime: exptimeOf(body.readUInt32BE(0)) };
    case 'set':
    case 'add':
    case 'replace': {
      const exptime = exptimeOf(body.readUInt32BE(4));
      return { ...ofKey, kind, flags: body.readUInt32BE(0), exptime, value: body.subarray(keyEnd) };
    }
    case 'append':
    case 'prepend':
      return { ...ofKey, kind, value: body.subarray(keyEnd) };
    case 'delete':
      return { ...ofKey, kind };
    case 'incr':
    case 'decr': {
      const delta = body.readBigUInt64BE(0);
      const exptime = body.readUInt32BE(16);
      if (exptime === NOT_MADE) return { ...ofKey, kind, delta, initial: null, exptime: 0 };
      return { ...ofKey, kind, delta, initial: body.readBigUInt64BE(8), exptime: exptimeOf(exptime) };
    }
    case 'flush_all':
      return { ...command, kind, exptime: extrasBytes === 0 ? 0 : exptimeOf(body.readUInt32BE(0)) };
    case 'stat':
      return { ...command, kind, group: ofKey.key };
    case 'sasl-auth':
    case 'sasl-step':
      return { ...command, kind, mechanism: ofKey.key, value: body.subarray(keyEnd) };
    default:
      return { ...command, kind };
  }
}

/** The expiry of an `incr` or `decr` which means that a missing key must not be created. */
const NOT_MADE = 0xffff_ffff;
