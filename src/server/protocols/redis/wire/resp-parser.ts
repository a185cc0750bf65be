/** Parses the commands of a Redis client: RESP arrays of bulk strings, and inline commands. */
import { copyText, SLICE_BYTES_MIN } from '../../../../api/redis/encoding.ts';
import { ARGUMENT_OVERHEAD_BYTES, isPayload } from '../../../../api/redis/request.ts';
import { textOfPart } from '../../../../base/byte-strings.ts';
import { RingQueue } from '../../../../base/ring-queue.ts';
import { AnnouncedBytes } from '../../../../api/wire/announced-bytes.ts';
import { isForeignLine } from '../../../../api/wire/foreign-line.ts';

const CR = 0x0d;
const LF = 0x0a;
const ZERO = 0x30;
const STAR = 0x2a;
const DOLLAR = 0x24;

/** These limits are those of Redis. Exceeding one is a protocol error. */
const LINE_BYTES_MAX = 64 * 1_024;
const ARGUMENTS_MAX = 2 ** 31 - 1;
const BULK_BYTES_MAX = 512 * 1_024 * 1_024;
const ANONYMOUS_ARGUMENTS_MAX = 10;
const ANONYMOUS_BULK_BYTES_MAX = 16 * 1_024;

/** The approximate memory of a buffered chunk, in addition to its bytes. */
const CHUNK_OVERHEAD_BYTES = 256;

/**
 * Short arguments are sliced from a string of up to this many input bytes, because converting bytes to a string has a high fixed cost.
 * An argument can keep that whole string in memory.
 */
const TEXT_BYTES_MAX = 1_024;

const NO_BYTES: Buffer = Buffer.alloc(0);

/** A command that exceeds these limits is skipped, so that the client gets an error and keeps its connection. */
export interface RespLimits {
  readonly argumentBytesMax: () => number;
  /** Returns the limit on `commandBytes`, which can change. */
  readonly commandBytesMax: () => number;
  /** Names that limit in errors. Default: `redisCommandBytesMax`. */
  readonly commandLimitName?: () => string;
  /** Called once for each skipped command, with its arguments so far. */
  readonly onExceeded?: (limit: 'valueBytesMax' | 'redisCommandBytesMax', args: readonly string[]) => void;
}

/** Input that is not a command. After a fatal fault, the parser returns nothing more. */
export class RespFault {
  /** The error to reply with, or null for no reply. */
  readonly message: string | null;
  readonly isFatal: boolean;

  constructor(message: string | null, isFatal: boolean) {
    this.message = message;
    this.isFatal = isFatal;
  }
}

/** The approximate memory that a parsed command takes. */
export function commandBytes(args: readonly string[]): number {
  let bytes = 0;
  for (const arg of args) bytes += arg.length + ARGUMENT_OVERHEAD_BYTES;
  return bytes;
}

/** Returns an argument that keeps no other input in memory. */
export const unshared = (arg: string): string =>
  arg.length >= SLICE_BYTES_MIN && arg.length < TEXT_BYTES_MAX ? copyText(arg) : arg;

/**
 * Buffers the input of one connection, and parses a command only when its turn comes, because the limits depend on
 * whether an earlier command has authenticated the client. Arguments are latin1 strings. The parser never throws, and its
 * results do not depend on chunk boundaries.
 */
export class RespParser {
  readonly #limits: RespLimits;
  #chunk = NO_BYTES;
  #at = 0;
  /** The part of the chunk from `#textAt` as a string. */
  #text = '';
  #textAt = 0;
  /** The chunks after the current one. Most connections never have any. */
  #later: RingQueue<Buffer> | null = null;
  #laterBytes = 0;
  #isClosed = false;
  /** The command that is being parsed: its arguments so far, their announced size, and the number still missing. */
  #args: string[] = [];
  #argsBytes = 0;
  #missing = 0;
  /** The limits as they were when the command began. */
  #argumentBytesMax = 0;
  #commandBytesMax = 0;
  /** Why the current command is being skipped, or null if it is not. */
  #excess: string | null = null;
  /** The bytes that are missing from a bulk string that spans chunks, including its line ending. */
  #bulkLeft = 0;
  #bulk: AnnouncedBytes | null = null;

  constructor(limits: RespLimits) {
    this.#limits = limits;
  }

  /** The memory of the input that has not been parsed yet. */
  get bufferedBytes(): number {
    return this.#chunk.length - this.#at + this.#laterBytes;
  }

  /** The memory of the incomplete command, including the full length of the argument that is arriving. */
  get startedBytes(): number {
    return this.#argsBytes;
  }

  /** The part of `startedBytes` that has yet to arrive. */
  get missingBytes(): number {
    return this.#bulk === null ? 0 : this.#bulkLeft;
  }

  /** Takes ownership of the chunk. */
  push(chunk: Buffer): void {
    if (this.#isClosed) return;
    if (this.bufferedBytes === 0) {
      this.#setChunk(chunk);
    } else {
      (this.#later ??= new RingQueue()).push(chunk);
      this.#laterBytes += chunk.length + CHUNK_OVERHEAD_BYTES;
    }
  }

  /** Discards all input, now and later. */
  close(): void {
    this.#isClosed = true;
    this.#setChunk(NO_BYTES);
    this.#later = this.#bulk = null;
    this.#args = [];
    this.#laterBytes = this.#argsBytes = 0;
  }

  /** Returns the next command, which has at least one argument, or null if more input is needed. */
  next(isAuthenticated: boolean): string[] | RespFault | null {
    while (this.#at < this.#chunk.length || this.#advance()) {
      let step: Step;
      if (this.#bulkLeft > 0) step = this.#continueBulk();
      else if (this.#missing > 0) step = this.#beginBulk(isAuthenticated);
      else if (this.#chunk[this.#at] === STAR) step = this.#beginArray(isAuthenticated);
      else step = this.#inline();
      if (typeof step !== 'string') return step;
      if (step === 'incomplete' && !this.#advance()) break;
    }
    return null;
  }

  /** Continues with the next chunk, after the incomplete line that the current one may end with. */
  #advance(): boolean {
    const next = this.#later?.shift();
    const rest = this.#at < this.#chunk.length ? this.#chunk.subarray(this.#at) : NO_BYTES;
    if (next === undefined) {
      // Copy the rest, so that an idle connection does not keep a whole chunk.
      this.#setChunk(rest.length === 0 ? rest : Buffer.from(rest));
      return false;
    }
    this.#laterBytes -= next.length + CHUNK_OVERHEAD_BYTES;
    this.#setChunk(rest.length === 0 ? next : Buffer.concat([rest, next]));
    return true;
  }

  #setChunk(chunk: Buffer): void {
    this.#chunk = chunk;
    this.#text = '';
    this.#at = this.#textAt = 0;
  }

  /** Returns bytes of the chunk as a string. `start` must not decrease between calls. */
  #slice(start: number, end: number): string {
    if (end > this.#textAt + this.#text.length) {
      if (end - start >= TEXT_BYTES_MAX) return textOfPart(this.#chunk, start, end);
      this.#text = textOfPart(this.#chunk, start, Math.min(start + TEXT_BYTES_MAX, this.#chunk.length));
      this.#textAt = start;
    }
    return this.#text.slice(start - this.#textAt, end - this.#textAt);
  }

  #beginArray(isAuthenticated: boolean): Step {
    const end = this.#headerEnd('mbulk count string');
    if (typeof end !== 'number') return end;
    const count = integerAt(this.#chunk, this.#at + 1, end);
    if (!(count <= ARGUMENTS_MAX)) return this.#fail('invalid multibulk length');
    if (count > ANONYMOUS_ARGUMENTS_MAX && !isAuthenticated)
      return this.#fail('unauthenticated multibulk length');
    this.#at = end + 2;
    this.#missing = Math.max(0, count);
    this.#readLimits();
    return 'continue';
  }

  #readLimits(): void {
    this.#argumentBytesMax = this.#limits.argumentBytesMax();
    this.#commandBytesMax = this.#limits.commandBytesMax();
  }

  #beginBulk(isAuthenticated: boolean): Step {
    const chunk = this.#chunk;
    const end = this.#headerEnd('bulk count string');
    if (typeof end !== 'number') return end;
    if (chunk[this.#at] !== DOLLAR)
      return this.#fail(`expected '$', got '${chunk.toString('latin1', this.#at, this.#at + 1)}'`);
    const length = integerAt(chunk, this.#at + 1, end);
    if (!(length >= 0 && length <= BULK_BYTES_MAX)) return this.#fail('invalid bulk length');
    if (length > ANONYMOUS_BULK_BYTES_MAX && !isAuthenticated)
      return this.#fail('unauthenticated bulk length');
    if (this.#excess === null) this.#reserve(length);
    const start = end + 2;
    if (start + length + 2 <= chunk.length) {
      if (this.#excess === null) this.#args.push(this.#slice(start, start + length));
      this.#at = start + length + 2;
      return this.#endBulk();
    }
    this.#at = start;
    this.#bulkLeft = length + 2;
    if (this.#excess === null) (this.#bulk = new AnnouncedBytes()).expect(length);
    return 'continue';
  }

  #reserve(length: number): void {
    this.#argsBytes += length + ARGUMENT_OVERHEAD_BYTES;
    const isExempt = length > this.#argumentBytesMax && isPayload(this.#args, this.#args.length);
    this.#excess = this.#excessOf(isExempt ? 0 : length, this.#argsBytes, this.#args);
    if (this.#excess === null) return;
    this.#args = [];
    this.#argsBytes = 0;
  }

  #excessOf(argumentBytes: number, totalBytes: number, args: readonly string[]): string | null {
    const argumentBytesMax = this.#argumentBytesMax;
    const commandBytesMax = this.#commandBytesMax;
    if (argumentBytes <= argumentBytesMax && totalBytes <= commandBytesMax) return null;
    this.#limits.onExceeded?.(
      argumentBytes > argumentBytesMax ? 'valueBytesMax' : 'redisCommandBytesMax',
      args,
    );
    if (argumentBytes > argumentBytesMax)
      return `an argument of ${argumentBytes} bytes exceeds the limit of ${argumentBytesMax} (valueBytesMax)`;
    return `the command exceeds the limit of ${commandBytesMax} bytes (${this.#limits.commandLimitName?.() ?? 'redisCommandBytesMax'})`;
  }

  #continueBulk(): Step {
    const taken = Math.min(this.#bulkLeft, this.#chunk.length - this.#at);
    this.#bulk?.add(this.#chunk, this.#at);
    this.#at += taken;
    this.#bulkLeft -= taken;
    if (this.#bulkLeft > 0) return 'continue';
    const bytes = this.#bulk?.take();
    if (bytes !== undefined) this.#args.push(Buffer.from(bytes.buffer, 0, bytes.length).toString('latin1'));
    this.#bulk = null;
    return this.#endBulk();
  }

  #endBulk(): Step {
    if (--this.#missing > 0) return 'continue';
    const command = this.#excess === null ? this.#args : new RespFault(`ERR ${this.#excess}`, false);
    this.#args = [];
    this.#argsBytes = 0;
    this.#excess = null;
    return command;
  }

  /** The offset of the CR that ends the current line. Like Redis, this does not check the byte after it. */
  #headerEnd(what: string): number | 'incomplete' | RespFault {
    const chunk = this.#chunk;
    const limit = Math.min(chunk.length, this.#at + LINE_BYTES_MAX + 1);
    let end = this.#at;
    while (end < limit && chunk[end] !== CR) end++;
    if (end - this.#at > LINE_BYTES_MAX) return this.#fail(`too big ${what}`);
    return end + 1 < chunk.length ? end : 'incomplete';
  }

  #inline(): Step {
    const end = this.#chunk.indexOf(LF, this.#at);
    if ((end === -1 ? this.#chunk.length : end) - this.#at > LINE_BYTES_MAX)
      return this.#fail('too big inline request');
    if (end === -1) return 'incomplete';
    const line = this.#chunk.toString('latin1', this.#at, end);
    if (isForeignLine(this.#chunk, this.#at, line.endsWith('\r') ? end - 1 : end)) return this.#fail(null);
    this.#at = end + 1;
    const args = splitLine(line);
    if (args === null) return this.#fail('unbalanced quotes in request');
    if (args.length === 0) return 'continue';
    const longest = args.reduce((max, arg) => Math.max(max, arg.length), 0);
    this.#readLimits();
    const excess = this.#excessOf(longest, commandBytes(args), args);
    if (excess !== null) return new RespFault(`ERR ${excess}`, false);
    // A slice would keep the whole line in memory, including its spaces.
    return line.length > TEXT_BYTES_MAX ? args.map(copyText) : args;
  }

  #fail(reason: string | null): RespFault {
    this.close();
    return new RespFault(reason && `ERR Protocol error: ${reason}`, true);
  }
}

type Step = string[] | RespFault | 'continue' | 'incomplete';

/** Parses a decimal integer without leading zeros. Returns NaN if the bytes are not one. */
function integerAt(bytes: Buffer, start: number, end: number): number {
  const first = bytes[start] === 0x2d ? start + 1 : start;
  if (first === end || end - first > 18 || (bytes[first] === ZERO && end - start > 1)) return NaN;
  let value = 0;
  for (let at = first; at < end; at++) {
    const digit = (bytes[at] as number) - ZERO;
    if (digit < 0 || digit > 9) return NaN;
    value = value * 10 + digit;
  }
  return first === start ? value : -value;
}

/** A word is unquoted text, optionally followed by one quoted string. */
const WORD = /[ \t\r\v\f]*([^ \t\r"']*)(?:"((?:\\.|[^"\\])*)"|'((?:\\'|\\(?!')|[^'\\])*)')?/sy;
const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' };

const unescape = (_match: string, hex: string | undefined, char: string): string =>
  hex === undefined ? (ESCAPES[char] ?? char) : String.fromCharCode(Number.parseInt(hex, 16));

/** Splits an inline command into its arguments. Returns null if its quotes are unbalanced. */
export function splitLine(line: string): string[] | null {
  const args: string[] = [];
  for (WORD.lastIndex = 0; WORD.lastIndex < line.length;) {
    const [, plain = '', double, single] = WORD.exec(line) ?? [];
    if (!' \t\r\v\f'.includes(line.charAt(WORD.lastIndex))) return null;
    if (double !== undefined) args.push(plain + double.replaceAll(/\\(?:x([\da-fA-F]{2})|(.))/gs, unescape));
    else if (single !== undefined) args.push(plain + single.replaceAll("\\'", "'"));
    else if (plain !== '') args.push(plain);
  }
  return args;
}
