/** Splits a memcached command line into tokens, and parses the numbers among them. */

const SPACE = 0x20;
const PLUS = 0x2b;
const MINUS = 0x2d;
const ZERO = 0x30;
const NINE = 0x39;

/** More tokens than any command has, except a retrieval. */
const tokensMax = 24;

/** The start and end offsets of the current line's tokens. */
const starts = new Int32Array(tokensMax);
const ends = new Int32Array(tokensMax);

/** Any number with this many digits is exact as a double. */
const exactDigitsMax = 15;
const uint64Max = 2n ** 64n - 1n;

/**
 * A command line split at spaces, the only separator. The token offsets are shared within a thread, so they
 * are valid only until the next line is split.
 */
export class TokenLine {
  bytes: Buffer = Buffer.alloc(0);
  /** The number of tokens, capped at `tokensMax`. */
  count = 0;
  #end = 0;

  /** Splits the line in `bytes` from `start` to `end`, which excludes the line ending. */
  split(bytes: Buffer, start: number, end: number): void {
    this.bytes = bytes;
    this.#end = end;
    this.count = 0;
    let at = start;
    while (this.count < tokensMax) {
      while (at < end && bytes[at] === SPACE) at++;
      if (at === end) return;
      starts[this.count] = at;
      while (at < end && bytes[at] !== SPACE) at++;
      ends[this.count++] = at;
    }
  }

  start(token: number): number {
    return starts[token] ?? 0;
  }

  end(token: number): number {
    return ends[token] ?? 0;
  }

  length(token: number): number {
    return this.end(token) - this.start(token);
  }

  /** The token's bytes, one per character, or '' if there is no such token. */
  text(token: number): string {
    return token < this.count ? this.bytes.toString('latin1', this.start(token), this.end(token)) : '';
  }

  /** The token's text after its first byte. */
  argument(token: number): string {
    return this.bytes.toString('latin1', this.start(token) + 1, this.end(token));
  }

  is(token: number, word: string): boolean {
    if (token >= this.count || this.length(token) !== word.length) return false;
    const start = this.start(token);
    for (let i = 0; i < word.length; i++) if (this.bytes[start + i] !== word.charCodeAt(i)) return false;
    return true;
  }

  /** All tokens from `first` on, including those beyond `tokensMax`. Returns null if one exceeds `bytesMax` bytes. */
  texts(first: number, bytesMax: number): string[] | null {
    const texts: string[] = [];
    const end = this.#end;
    let at = first < this.count ? this.start(first) : end;
    while (at < end) {
      const start = at;
      while (at < end && this.bytes[at] !== SPACE) at++;
      if (at - start > bytesMax) return null;
      texts.push(this.bytes.toString('latin1', start, at));
      while (at < end && this.bytes[at] === SPACE) at++;
    }
    return texts;
  }

  /**
   * Parses the token after `skipped` bytes as an integer with an optional sign. Returns NaN if it is invalid
   * or not a safe integer.
   */
  integer(token: number, skipped = 0): number {
    let at = this.start(token) + skipped;
    const sign = this.bytes[at];
    const signed = at < this.end(token) && (sign === PLUS || sign === MINUS);
    if (signed) at++;
    const digits = this.#digits(at, this.end(token));
    const magnitude = digits === null ? Number.NaN : Number(digits);
    if (!Number.isSafeInteger(magnitude)) return Number.NaN;
    return signed && sign === MINUS ? 0 - magnitude : magnitude;
  }

  /** Parses the token after `skipped` bytes as an unsigned 64-bit integer. Returns null if it is invalid. */
  uint64(token: number, skipped = 0): bigint | null {
    let at = this.start(token) + skipped;
    if (at < this.end(token) && this.bytes[at] === PLUS) at++;
    const digits = this.#digits(at, this.end(token));
    if (digits === null) return null;
    const value = BigInt(digits);
    return value <= uint64Max ? value : null;
  }

  /**
   * Returns decimal digits as a number if they are few, otherwise as a string. Returns null for anything but digits.
   */
  #digits(start: number, end: number): number | string | null {
    if (start >= end) return null;
    let number = 0;
    for (let i = start; i < end; i++) {
      const byte = this.bytes[i] ?? 0;
      if (byte < ZERO || byte > NINE) return null;
      number = number * 10 + (byte - ZERO);
    }
    return end - start <= exactDigitsMax ? number : this.bytes.toString('latin1', start, end);
  }
}
