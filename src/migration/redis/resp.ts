/** The client's side of RESP2. Text has one byte per character. */
import { ReplyError, type RedisReply } from '../../api/collections/commands.ts';
import { invalid, type KvraftError } from '../../common/errors.ts';

const LINE_BYTES_MAX = 64 * 1_024;

const malformed = (): KvraftError => invalid('the server does not speak the Redis protocol');

export function encodeCommand(args: readonly string[]): string {
  let text = `*${args.length}\r\n`;
  for (const arg of args) text += `$${arg.length}\r\n${arg}\r\n`;
  return text;
}

/** Parses replies, or the commands of a replication stream, from chunks that can end anywhere. */
export class RespReader {
  #text = '';
  #at = 0;
  /** The number of bytes before `#text`. */
  #dropped = 0;
  /** The length that `#text` must reach to complete a string. Searching it earlier would copy it for every chunk. */
  #awaited = 0;
  /** The incomplete arrays, outermost first. */
  readonly #open: { readonly items: RedisReply[]; readonly length: number }[] = [];

  /** The number of bytes that have been parsed. */
  get position(): number {
    return this.#dropped + this.#at;
  }

  /** The bytes after the last value. */
  get rest(): Buffer {
    return Buffer.from(this.#text.slice(this.#at), 'latin1');
  }

  add(chunk: Buffer): void {
    if (this.#at > 0) this.#text = this.#text.slice(this.#at);
    this.#text += chunk.toString('latin1');
    this.#dropped += this.#at;
    this.#awaited -= this.#at;
    this.#at = 0;
  }

  /** Returns undefined if the next value is incomplete. */
  next(): RedisReply | undefined {
    for (let value = this.#leaf(); value !== undefined;) {
      const array = this.#open.at(-1);
      if (array === undefined) return value;
      value = array.items.push(value) < array.length ? this.#leaf() : this.#open.pop()?.items;
    }
    return undefined;
  }

  /** Reads the next value without items, and opens the arrays before it. */
  #leaf(): RedisReply | undefined {
    const text = this.#text;
    while (text.length >= this.#awaited) {
      // Redis sends newlines as heartbeats while a replica waits for a snapshot.
      while (text[this.#at] === '\n') this.#at++;
      const end = text.indexOf('\r\n', this.#at);
      if (end === -1 && text.length - this.#at > LINE_BYTES_MAX) throw malformed();
      if (end === -1) break;
      const type = text[this.#at];
      const line = text.slice(this.#at + 1, end);
      const number = Number(line);
      if (type === '$' && number >= 0) return this.#string(end + 2, number);
      this.#at = end + 2;
      if (type === '+') return line;
      if (type === '-') return new ReplyError(line);
      if (type === ':') return Number.isSafeInteger(number) ? number : line;
      if (number === -1) return null;
      if (type !== '*' || !(number >= 0)) throw malformed();
      if (number === 0) return [];
      this.#open.push({ items: [], length: number });
    }
    return undefined;
  }

  #string(start: number, length: number): string | undefined {
    this.#awaited = start + length + 2;
    if (this.#text.length < this.#awaited) return undefined;
    this.#at = this.#awaited;
    return this.#text.slice(start, start + length);
  }
}
