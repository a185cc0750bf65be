/** Splits JSON of any size and layout into values. Only the current value is kept in memory. */
import {
  concat,
  decodePart,
  encodingOf,
  LINE_UNITS_MAX,
  lineError,
  wholeUnits,
  type Encoding,
  type Line,
} from './text.ts';

const LF = 0x0a;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;

const isBlank = (unit: number): boolean => unit === 0x20 || unit === LF || unit === 0x0d || unit === 0x09;
const opens = (unit: number): boolean => unit === 0x5b || unit === 0x7b;
const closes = (unit: number): boolean => unit === 0x5d || unit === 0x7d;

/** Works on code units, because all punctuation of JSON is ASCII. Errors are `INVALID_ARGUMENT` with the file and line. */
export class JsonStream {
  readonly #name: string;
  readonly #encoding: Encoding;
  readonly #chunks: AsyncGenerator<Uint8Array, undefined>;
  #chunk: Uint8Array = new Uint8Array(0);
  /** The position of `#chunk` in the file, and of the next code unit in `#chunk`. */
  #offset: number;
  #at = 0;
  #number = 1;

  /** `read` returns the bytes of the file from an offset on. */
  constructor(name: string, head: Uint8Array, read: (offset: number) => AsyncIterable<Uint8Array>) {
    this.#name = name;
    this.#encoding = encodingOf(name, head);
    this.#offset = this.#encoding.markBytes;
    this.#chunks = wholeUnits(read(this.#offset), this.#encoding);
  }

  /** Skips whitespace and returns the next character without consuming it, or an empty string at the end. */
  async peek(): Promise<string> {
    do {
      for (; this.#at < this.#chunk.length; this.#at += this.#encoding.unitBytes) {
        const unit = this.#unit();
        if (!isBlank(unit)) return String.fromCharCode(unit);
        if (unit === LF) this.#number++;
      }
    } while (await this.#nextChunk());
    return '';
  }

  /** Consumes the character if it is next. */
  async accept(character: string): Promise<boolean> {
    if ((await this.peek()) !== character) return false;
    this.#at += this.#encoding.unitBytes;
    return true;
  }

  async expect(character: string, expected = `"${character}"`): Promise<void> {
    if (!(await this.accept(character))) throw await this.#unexpected(expected);
  }

  /** Consumes the punctuation of an array or object, and yields before each item. A trailing comma is allowed. */
  async *items([open, close]: readonly [string, string]): AsyncGenerator<undefined, undefined> {
    await this.expect(open);
    while (!(await this.accept(close))) {
      yield;
      if (await this.accept(',')) continue;
      await this.expect(close, `"," or "${close}"`);
      break;
    }
    return undefined;
  }

  /** Returns the text of the next value and the line on which it starts. The text is not validated. */
  async value(): Promise<Line> {
    if (['', ',', ']', '}'].includes(await this.peek())) throw await this.#unexpected('a value');
    const number = this.#number;
    const { unitBytes } = this.#encoding;
    const parts: Uint8Array[] = [];
    let [bytes, depth, isString, isEscaped, isDone] = [0, 0, false, false, false];
    do {
      const from = this.#at;
      while (!isDone && this.#at < this.#chunk.length) {
        const unit = this.#unit();
        if (isString) {
          if (unit === LF) throw lineError(this.#name, this.#number, 'not JSON: a string is not closed');
          isString = isEscaped || unit !== QUOTE;
          isEscaped = !isEscaped && unit === BACKSLASH;
          isDone = !isString && depth === 0;
        } else if (depth === 0 && (isBlank(unit) || unit === COMMA || closes(unit))) {
          // This character ends a number or a word, and is not part of it.
          isDone = true;
          break;
        } else if (unit === QUOTE) isString = true;
        else if (opens(unit)) depth++;
        else if (closes(unit)) isDone = --depth === 0;
        else if (unit === LF) this.#number++;
        this.#at += unitBytes;
      }
      parts.push(this.#chunk.subarray(from, this.#at));
      bytes += Math.min(this.#at, this.#chunk.length) - from;
      if (bytes > LINE_UNITS_MAX * unitBytes)
        throw lineError(this.#name, number, 'the value that starts here is longer than any entry');
    } while (!isDone && (await this.#nextChunk()));
    const text = decodePart(this.#name, number, concat(parts), this.#encoding);
    if (depth > 0 || isString)
      throw lineError(this.#name, number, 'not JSON: the file ends inside the value that starts here');
    return { text, number, endOffset: this.#offset + this.#at };
  }

  async close(): Promise<void> {
    await this.#chunks.return(undefined);
  }

  async #unexpected(expected: string): Promise<Error> {
    const next = await this.peek();
    const found = next < '\x7f' ? JSON.stringify(next) : 'a character that is not ASCII';
    const reason = `not JSON: expected ${expected}, but ${next === '' ? 'the file ends' : `found ${found}`}`;
    return lineError(this.#name, this.#number, reason);
  }

  #unit(): number {
    const { unitBytes, lowAt } = this.#encoding;
    const low = this.#chunk[this.#at + lowAt] ?? 0xff;
    return unitBytes === 1 ? low : low | ((this.#chunk[this.#at + 1 - lowAt] ?? 0xff) << 8);
  }

  async #nextChunk(): Promise<boolean> {
    const { value } = await this.#chunks.next();
    this.#offset += this.#chunk.length;
    this.#chunk = value ?? new Uint8Array(0);
    this.#at = 0;
    return value !== undefined;
  }
}
