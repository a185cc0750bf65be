import { AnnouncedBytes } from './announced-bytes.ts';

const LF = 0x0a;
const CR = 0x0d;

/** The part of a request that the next byte belongs to. */
type State =
  | 'line'
  /** A value that is being collected. */
  | 'value'
  /** A rejected value that is being discarded. */
  | 'skip-value'
  /** The line ending after a value. */
  | 'value-end'
  /** An overlong line that is being discarded. */
  | 'skip-line'
  /** No more input can be parsed safely. */
  | 'closed';

/** What follows a line: another line, a value, or a value to discard. `close` means that this cannot be determined. */
export type Follow = 'line' | 'value' | 'skip' | 'close';

/** Called for a request whose key or value is too large. */
export type OnExceeded = (limit: 'keyBytesMax' | 'valueBytesMax', key?: string) => void;

export interface FramerLimits {
  /** The maximum line length, excluding the LF. */
  readonly lineBytesMax: number;
  /** The maximum bytes discarded for one rejected value or overlong line. Beyond that, parsing stops. */
  readonly skippedBytesMax: number;
}

const nothing = new Uint8Array(0);

/**
 * The framing shared by the memcached and text protocols: splits a connection's input into lines, and values
 * whose length their line announced. Subclasses interpret the lines. It never throws, and the result does not
 * depend on chunk boundaries. It buffers at most one partial line and one value, each in at most twice the
 * bytes received (or a small initial buffer).
 */
export abstract class RequestFramer<Request> {
  readonly #limits: FramerLimits;
  #state: State = 'line';
  /** The buffer of a partial line, and the bytes received so far. */
  #line: Buffer | null = null;
  #lineLength = 0;
  /** True if the current line ended with a bare LF, so its value can too. */
  #bareLineEnd = false;
  /** Collects a value that spans chunks. */
  readonly #chunks = new AnnouncedBytes();
  /** The complete value, in the `value-end` state. */
  #value: Uint8Array = nothing;
  #valueBytes = 0;
  /** The bytes left to discard from a value or line. */
  #skipLeft = 0;
  /** True if the value was accepted, in the `value-end` state. */
  #accepted = false;
  #sawCarriageReturn = false;

  constructor(limits: FramerLimits) {
    this.#limits = limits;
  }

  /** True if the parser will produce no more requests, so the connection must close. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  /** The part of `announcedBytes` that has yet to arrive. */
  get missingBytes(): number {
    if (this.#state !== 'value') return 0;
    return this.#chunks.isEmpty ? this.#valueBytes : this.#chunks.missingBytes;
  }

  /** The full size of the value being parsed, or the current size of a long line; otherwise 0. */
  get announcedBytes(): number {
    if (this.#state === 'value' || (this.#state === 'value-end' && this.#accepted)) return this.#valueBytes;
    return this.#lineLength > this.#limits.lineBytesMax ? (this.#line?.length ?? 0) : 0;
  }

  /**
   * Appends the requests that `chunk` completes to `out`. The parser takes ownership of the chunk, and values
   * can be views of it.
   */
  parse(chunk: Buffer, out: Request[]): void {
    let at = 0;
    while (at < chunk.length) {
      switch (this.#state) {
        case 'line':
          at = this.#takeLine(chunk, at, out);
          break;
        case 'value':
          at = this.#takeValue(chunk, at, out);
          break;
        case 'value-end':
          at = this.#takeValueEnd(chunk, at, out);
          break;
        case 'skip-value':
          at = this.#skipValue(chunk, at);
          break;
        case 'skip-line':
          at = this.#skipLine(chunk, at, out);
          break;
        case 'closed':
          return;
      }
    }
  }

  /**
   * Parses the line from `start` to `end`, without its line ending, and returns what follows it. Sets
   * `valueBytes` if that is a value.
   */
  protected abstract readLine(bytes: Buffer, start: number, end: number, out: Request[]): Follow;
  /** The value length that the last line announced. It can be arbitrarily large. */
  protected abstract readonly valueBytes: number;
  /** Called when the last line's value is complete. */
  protected abstract takeValue(value: Uint8Array, out: Request[]): void;
  /** Called if a value, accepted or not, is not followed by a line ending. Parsing stops. */
  protected abstract refuseValueEnd(accepted: boolean, out: Request[]): void;
  /** Returns the length limit for a line that starts with these bytes and exceeds `lineBytesMax`. */
  protected abstract longLineBytesMax(bytes: Buffer, start: number, end: number): number;
  /** Called for an overlong line that starts with these bytes. Returns whether to discard it or stop parsing. */
  protected abstract refuseLine(bytes: Buffer, start: number, end: number, out: Request[]): 'skip' | 'close';
  /** Called if a discarded line exceeds `skippedBytesMax`. Parsing stops. */
  protected abstract refuseEndlessLine(out: Request[]): void;

  #takeLine(chunk: Buffer, at: number, out: Request[]): number {
    const end = chunk.indexOf(LF, at);
    if (this.#lineLength > 0 || end === -1) return this.#takePartialLine(chunk, at, end, out);
    const { lineBytesMax } = this.#limits;
    const startEnd = at + lineBytesMax;
    if (end > startEnd && end - at > this.longLineBytesMax(chunk, at, startEnd)) {
      return this.#refuseLine(chunk, at, startEnd, out);
    }
    this.#takeWholeLine(chunk, at, end, out);
    return end + 1;
  }

  /** Appends to the partial line. `end` is the offset of the line's end in the chunk, or −1. */
  #takePartialLine(chunk: Buffer, at: number, end: number, out: Request[]): number {
    const { lineBytesMax } = this.#limits;
    const partEnd = end === -1 ? chunk.length : end;
    const length = this.#lineLength + partEnd - at;
    const first = Math.min(partEnd, at + Math.max(0, lineBytesMax - this.#lineLength));
    let line = this.#addToLine(chunk, at, first, lineBytesMax);
    if (length > lineBytesMax) {
      const max = this.longLineBytesMax(line, 0, lineBytesMax);
      if (length > max) return this.#refuseLine(line, 0, first, out);
      line = this.#addToLine(chunk, first, partEnd, max);
    }
    if (end === -1) return partEnd;
    this.#dropLine();
    this.#takeWholeLine(line, 0, length, out);
    return end + 1;
  }

  /** Appends bytes from the chunk to the partial line and returns it. The result must not exceed `bytesMax`. */
  #addToLine(chunk: Buffer, start: number, end: number, bytesMax: number): Buffer {
    const length = this.#lineLength + end - start;
    let line = this.#line;
    if (line === null || line.length < length) {
      line = Buffer.allocUnsafe(Math.min(bytesMax, Math.max(length * 2, this.#limits.lineBytesMax)));
      this.#line?.copy(line, 0, 0, this.#lineLength);
      this.#line = line;
    }
    chunk.copy(line, this.#lineLength, start, end);
    this.#lineLength = length;
    return line;
  }

  #dropLine(): void {
    this.#line = null;
    this.#lineLength = 0;
  }

  /** `bytes` holds the first `lineBytesMax` bytes of the line at `start`. Parsing continues at `next` in the chunk. */
  #refuseLine(bytes: Buffer, start: number, next: number, out: Request[]): number {
    const { lineBytesMax, skippedBytesMax } = this.#limits;
    const after = this.refuseLine(bytes, start, start + lineBytesMax, out);
    this.#dropLine();
    this.#skipLeft = skippedBytesMax;
    this.#state = after === 'skip' ? 'skip-line' : 'closed';
    return next;
  }

  #takeWholeLine(bytes: Buffer, start: number, lineEnd: number, out: Request[]): void {
    const hasCarriageReturn = lineEnd > start && bytes[lineEnd - 1] === CR;
    const follow = this.readLine(bytes, start, hasCarriageReturn ? lineEnd - 1 : lineEnd, out);
    if (follow === 'line') return;
    this.#bareLineEnd = !hasCarriageReturn;
    this.#sawCarriageReturn = false;
    this.#accepted = follow === 'value';
    this.#valueBytes = this.valueBytes;
    this.#skipLeft = this.#valueBytes;
    if (follow === 'value') this.#state = 'value';
    else this.#state = follow === 'skip' ? 'skip-value' : 'closed';
  }

  /** A value that lies entirely in the chunk is not copied. One that spans chunks is collected. */
  #takeValue(chunk: Buffer, at: number, out: Request[]): number {
    const end = at + this.#valueBytes;
    if (this.#chunks.isEmpty) {
      if (chunk.length > end + 1) {
        const value = chunk.subarray(at, end);
        if (chunk[end] === CR && chunk[end + 1] === LF) {
          this.#state = 'line';
          this.takeValue(value, out);
          return end + 2;
        }
        this.#value = value;
        this.#state = 'value-end';
        return end;
      }
      this.#chunks.expect(this.#valueBytes);
    }
    const next = this.#chunks.add(chunk, at);
    if (this.#chunks.isWhole) {
      this.#value = this.#chunks.take();
      this.#state = 'value-end';
    }
    return next;
  }

  /**
   * A value ends with CRLF, or with a bare LF only if its line did. Otherwise, if a value were longer than
   * announced and had an LF at that position, its remainder would be parsed as commands.
   */
  #takeValueEnd(chunk: Buffer, at: number, out: Request[]): number {
    const byte = chunk[at];
    if (byte === CR && !this.#sawCarriageReturn) {
      this.#sawCarriageReturn = true;
      return at + 1;
    }
    const ended = byte === LF && (this.#sawCarriageReturn || this.#bareLineEnd);
    this.#state = ended ? 'line' : 'closed';
    const value = this.#value;
    this.#value = nothing;
    if (!ended) this.refuseValueEnd(this.#accepted, out);
    else if (this.#accepted) this.takeValue(value, out);
    return at + 1;
  }

  #skipValue(chunk: Buffer, at: number): number {
    const skipped = Math.min(this.#skipLeft, chunk.length - at);
    this.#skipLeft -= skipped;
    if (this.#skipLeft === 0) this.#state = 'value-end';
    return at + skipped;
  }

  #skipLine(chunk: Buffer, at: number, out: Request[]): number {
    const end = chunk.indexOf(LF, at);
    const next = end === -1 ? chunk.length : end + 1;
    this.#skipLeft -= next - at;
    if (this.#skipLeft < 0) {
      this.#state = 'closed';
      this.refuseEndlessLine(out);
    } else if (end !== -1) {
      this.#state = 'line';
    }
    return next;
  }
}
