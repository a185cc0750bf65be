/**
 * Parses the commands of an append-only file as they arrive. Each is a RESP array of strings. A line between them that starts with `#`
 * is an annotation, such as the timestamp `#TS:1700000000`. A crash can leave an incomplete command or MULTI block at the end.
 */
import { textOfPart } from '../../base/byte-strings.ts';
import { invalid } from '../../common/errors.ts';

type Args = readonly string[];

/** Redis reads no longer annotation. */
const LINE_BYTES_MAX = 1_024;
/** The longest string of V8, which is almost that of Redis. */
const ARGUMENT_BYTES_MAX = 2 ** 29 - 24;

const [CR, LF, HASH, DOLLAR, STAR, ZERO] = [13, 10, 35, 36, 42, 48];

export class CommandReader {
  /** The time in the last annotation, or null. */
  timestampMs: number | null = null;
  /** The offset in the file after the last complete command or block. */
  completeOffset: number;
  #buffer: Buffer = Buffer.alloc(0);
  #bufferOffset: number;
  #at = 0;
  /** Chunks are joined only once they complete an argument, so that a large one is copied once. */
  readonly #queue: Buffer[] = [];
  #missingBytes = 0;
  #args: string[] = [];
  /** The number of arguments of the current command, or 0 between commands. */
  #count = 0;
  #block: Args[] | null = null;

  /** `offset` is the position of the first chunk in the file. */
  constructor(offset = 0) {
    this.completeOffset = this.#bufferOffset = offset;
  }

  /** Returns the commands that the chunk completes, without MULTI and EXEC. Those of a block wait for its end. */
  push(chunk: Buffer): Args[] {
    const commands: Args[] = [];
    this.#queue.push(chunk);
    if ((this.#missingBytes -= chunk.length) > 0) return commands;
    this.#bufferOffset += this.#at;
    this.#buffer = Buffer.concat([this.#buffer.subarray(this.#at), ...this.#queue.splice(0)]);
    this.#at = 0;
    while (this.#count === 0 ? this.#readHead() : this.#readArgument()) {
      if (this.#count > 0 && this.#args.length === this.#count) this.#endCommand(commands);
      if (this.#count === 0 && this.#block === null) this.completeOffset = this.#bufferOffset + this.#at;
    }
    return commands;
  }

  /** The size of the incomplete MULTI block so far, or 0 outside of one. */
  get blockBytes(): number {
    return this.#block === null ? 0 : this.#bufferOffset + this.#at - this.completeOffset;
  }

  /** Removes the commands that wait for the end of their block, and returns them. */
  takeHeld(): Args[] {
    return this.#block?.splice(0) ?? [];
  }

  /** Reads an annotation or the start of a command. Like `#readArgument`, it returns false if it needs more bytes. */
  #readHead(): boolean {
    const isAnnotation = this.#buffer[this.#at] === HASH;
    const end = this.#lineEnd(isAnnotation ? HASH : STAR);
    if (end === -1) return false;
    if (isAnnotation) {
      const seconds = /^#TS:(\d{1,12})\r$/.exec(this.#buffer.toString('latin1', this.#at, end))?.[1];
      if (seconds !== undefined) this.timestampMs = 1_000 * Number(seconds);
    } else this.#count = this.#numberBefore(end) || this.#damaged('a command is empty');
    this.#at = end + 1;
    return true;
  }

  #readArgument(): boolean {
    const buffer = this.#buffer;
    const start = this.#lineEnd(DOLLAR) + 1;
    if (start === 0) return false;
    const end = start + this.#numberBefore(start - 1);
    this.#missingBytes = end + 2 - buffer.length;
    if (this.#missingBytes > 0) return false;
    if (buffer[end] !== CR || buffer[end + 1] !== LF) this.#damaged('an argument has the wrong length');
    this.#args.push(textOfPart(buffer, start, end));
    this.#at = end + 2;
    return true;
  }

  #endCommand(commands: Args[]): void {
    const args = this.#args;
    const name = args.length === 1 ? args[0]?.toLowerCase() : '';
    this.#args = [];
    this.#count = 0;
    if (name === 'multi') this.#block ??= [];
    else if (name !== 'exec') (this.#block ?? commands).push(args);
    else {
      for (const each of this.#block ?? []) commands.push(each);
      this.#block = null;
    }
  }

  /** Returns the position of the newline after a line that must start with `first`, or -1 if that has not arrived. */
  #lineEnd(first: number): number {
    const buffer = this.#buffer;
    if (this.#at === buffer.length) return -1;
    if (buffer[this.#at] !== first)
      this.#damaged(first === STAR ? 'expected a command' : 'expected an argument');
    for (let at = this.#at; at < buffer.length; at++) {
      if (buffer[at] === LF) return at;
      if (at > this.#at && buffer[at - 1] === CR) this.#damaged('a line does not end with CRLF');
      if (at - this.#at >= LINE_BYTES_MAX) this.#damaged('a line is too long');
    }
    return -1;
  }

  #numberBefore(lineEnd: number): number {
    if (this.#buffer[lineEnd - 1] !== CR) this.#damaged('a line does not end with CRLF');
    let number = lineEnd - this.#at > 2 ? 0 : NaN;
    for (let at = this.#at + 1; at < lineEnd - 1; at++) {
      const digit = (this.#buffer[at] as number) - ZERO;
      number = digit >= 0 && digit <= 9 ? 10 * number + digit : NaN;
    }
    return number <= ARGUMENT_BYTES_MAX ? number : this.#damaged('a length is invalid');
  }

  #damaged(reason: string): never {
    throw invalid(
      `the commands are damaged at byte ${this.#bufferOffset + this.#at}: ${reason}; the first ${this.completeOffset} bytes are intact`,
    );
  }
}
