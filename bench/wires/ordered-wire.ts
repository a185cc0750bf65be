import { putKey, putValue, type RequestShape, type Wire, type WireHandler } from './wire.ts';

/** An encoded request, with the offsets at which the key and the value are filled in. */
export interface RequestTemplate {
  readonly bytes: Buffer;
  readonly keyAt: number;
  /** The offset of the value; negative for a read. */
  readonly valueAt: number;
}

const LF = 0x0a;
const CR = 0x0d;

/** Builds a request around a key and, for a write, a value. */
export function template(
  head: string,
  key: string,
  middle: string,
  value: string,
  tail: string,
): RequestTemplate {
  return {
    bytes: Buffer.from(head + key + middle + value + tail, 'latin1'),
    keyAt: head.length,
    valueAt: value === '' ? -1 : head.length + key.length + middle.length,
  };
}

/** Describes a protocol whose replies arrive in request order and start with a line. */
export interface LineProtocol {
  /** A login request to send first. Its reply is one line. */
  readonly login?: string;
  request(shape: RequestShape): RequestTemplate;
  /** The prefix of the reply to a successful write. */
  readonly acknowledgement: string;
  /** The accepted replies to a second command that is sent with every write. All have the same length. */
  readonly confirmations?: readonly [string, ...string[]];
  /** The prefix of a line that is followed by a value. */
  readonly valueMark: string;
  /** The prefix of the reply for a missing key. */
  readonly missing: string;
  /** The number of bytes after a value, including the line ending. */
  readonly valueTailBytes: number;
}

/** Implements any `LineProtocol`. The last number of a reply line is the length of the value that follows. */
export class OrderedWire implements Wire {
  readonly #protocol: LineProtocol;
  readonly #template: RequestTemplate;
  readonly #handler: WireHandler;
  readonly #isWrite: boolean;
  readonly #valueBytes: number;
  /** A ring buffer with the slots of the sent requests, in order. */
  #ring = new Int32Array(64);
  #head = 0;
  #waiting = 0;
  /** The start of an incomplete reply. */
  #carry: Buffer | null = null;
  #awaitsLogin: boolean;

  constructor(protocol: LineProtocol, shape: RequestShape, handler: WireHandler) {
    this.#awaitsLogin = protocol.login !== undefined;
    this.#protocol = protocol;
    this.#template = protocol.request(shape);
    this.#handler = handler;
    this.#valueBytes = shape.valueBytes;
    this.#isWrite = shape.work === 'write';
  }

  hello(): Buffer | null {
    const { login } = this.#protocol;
    return login === undefined ? null : Buffer.from(login, 'latin1');
  }

  get requestBytesMax(): number {
    return this.#template.bytes.length;
  }

  encode(out: Buffer, at: number, slot: number, key: number, number: number): number {
    const { bytes, keyAt, valueAt } = this.#template;
    out.set(bytes, at);
    putKey(out, at + keyAt, key);
    if (valueAt >= 0) putValue(out, at + valueAt, this.#valueBytes, key, number);
    if (this.#waiting === this.#ring.length) this.#growRing();
    this.#ring[(this.#head + this.#waiting++) & (this.#ring.length - 1)] = slot;
    return at + bytes.length;
  }

  receive(chunk: Buffer): void {
    const bytes = this.#carry === null ? chunk : Buffer.concat([this.#carry, chunk]);
    this.#carry = null;
    let at = 0;
    while (at < bytes.length) {
      const end = this.#reply(bytes, at);
      if (end < 0) {
        this.#carry = Buffer.from(bytes.subarray(at));
        return;
      }
      at = end;
    }
  }

  #growRing(): void {
    const larger = new Int32Array(this.#ring.length * 2);
    for (let i = 0; i < this.#waiting; i++)
      larger[i] = this.#ring[(this.#head + i) & (this.#ring.length - 1)] ?? 0;
    this.#ring = larger;
    this.#head = 0;
  }

  #nextSlot(): number {
    if (this.#waiting === 0) throw new Error('a reply came to no request');
    const slot = this.#ring[this.#head] ?? 0;
    this.#head = (this.#head + 1) & (this.#ring.length - 1);
    this.#waiting--;
    return slot;
  }

  /** Consumes the reply at `start` and returns its end offset, or -1 if it is incomplete. */
  #reply(bytes: Buffer, start: number): number {
    let lineEnd = start;
    while (lineEnd < bytes.length && bytes[lineEnd] !== LF) lineEnd++;
    if (lineEnd === bytes.length) return -1;
    if (this.#awaitsLogin) {
      if (!beginsWith(bytes, start, 'OK')) throw new Error('the login was refused');
      this.#awaitsLogin = false;
      return lineEnd + 1;
    }
    const { acknowledgement, valueMark, missing, valueTailBytes } = this.#protocol;
    if (this.#isWrite && beginsWith(bytes, start, acknowledgement))
      return this.#acknowledged(bytes, lineEnd + 1);
    const isMissing = !this.#isWrite && beginsWith(bytes, start, missing);
    if (!this.#isWrite && !isMissing && beginsWith(bytes, start, valueMark)) {
      const end = lineEnd + 1 + lastNumber(bytes, start, lineEnd) + valueTailBytes;
      if (end > bytes.length) return -1;
      this.#handler.succeeded(this.#nextSlot(), bytes, lineEnd + 1);
      return end;
    }
    const slot = this.#nextSlot();
    if (isMissing) this.#handler.missed(slot);
    else this.#handler.failed(slot, bytes.toString('latin1', start, lineEnd).trimEnd());
    return lineEnd + 1;
  }

  /** Completes a write whose first reply ends at `at`. Returns its end offset, or -1 if it is incomplete. */
  #acknowledged(bytes: Buffer, at: number): number {
    const { confirmations } = this.#protocol;
    const end = at + (confirmations?.[0].length ?? 0);
    if (end > bytes.length) return -1;
    if (confirmations?.some((text) => beginsWith(bytes, at, text)) === false)
      throw new Error(`a write was not confirmed: ${JSON.stringify(bytes.toString('latin1', at))}`);
    this.#handler.succeeded(this.#nextSlot(), bytes, -1);
    return end;
  }
}

function beginsWith(bytes: Buffer, start: number, text: string): boolean {
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text.charCodeAt(i)) return false;
  return true;
}

/** Parses the decimal number at the end of the line whose line feed is at `lineEnd`. */
function lastNumber(bytes: Buffer, start: number, lineEnd: number): number {
  let at = bytes[lineEnd - 1] === CR ? lineEnd - 1 : lineEnd;
  let number = 0;
  for (let scale = 1; --at >= start; scale *= 10) {
    const digit = (bytes[at] ?? 0) - 0x30;
    if (digit < 0 || digit > 9) break;
    number += digit * scale;
  }
  return number;
}
