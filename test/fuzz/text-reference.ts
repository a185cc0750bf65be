import type { TextDialect } from '#dist/server/protocols/text/wire/text-dialects.js';
import type { TextRequestLimits } from '#dist/server/protocols/text/wire/text-requests.js';

interface Stored {
  readonly value: string;
  readonly version: number;
  readonly exptime: string;
}

export interface Expected {
  readonly replies: string;
  /** True if the server closes the connection and ignores the rest of the input. */
  readonly closed: boolean;
}

/**
 * An independent, simple implementation of docs/text-protocol.md that computes the expected replies to a
 * whole input. Strings have one character per byte. `redirect` is the reply of a server that is not the
 * leader.
 */
export class TextReference {
  readonly #limits: TextRequestLimits;
  readonly #dialect: TextDialect;
  readonly #redirect: string | null;
  readonly #stored = new Map<string, Stored>();
  #version = 0;
  #replies = '';
  /** True if the last line had `noreply` in a valid position. */
  #isSilent = false;

  constructor(limits: TextRequestLimits, dialect: TextDialect, redirect: string | null) {
    this.#limits = limits;
    this.#dialect = dialect;
    this.#redirect = redirect;
  }

  answer(input: string): Expected {
    let at: number | null = 0;
    while (at !== null && at < input.length) at = this.#request(input, at);
    return { replies: this.#replies, closed: at === null };
  }

  /**
   * Handles one request and returns the offset of the next: past the end if this one is incomplete, or null
   * if the connection closes.
   */
  #request(input: string, start: number): number | null {
    const { lineBytesMax, skippedBytesMax } = this.#limits;
    const lineFeed = input.indexOf('\n', start);
    const end = lineFeed === -1 ? input.length : lineFeed;
    if (end - start > lineBytesMax) {
      const begin = input.slice(start, start + lineBytesMax);
      this.#error();
      if (announces(begin) || isForeign(begin)) return null;
      const next = lineFeed === -1 ? input.length : lineFeed + 1;
      return next - start - lineBytesMax > skippedBytesMax ? null : next;
    }
    if (lineFeed === -1) return Infinity;
    const line = input.slice(start, lineFeed);
    const isBare = !line.endsWith('\r');
    const text = isBare ? line : line.slice(0, -1);
    const fields = text.split(/[ \t]+/).filter((field) => field !== '');
    if (fields.length === 0) return lineFeed + 1;
    const next = this.#command(fields, input, lineFeed + 1, isBare);
    if (next !== 'malformed') return next;
    if (isForeign(text)) return null;
    this.#error(this.#isSilent);
    return lineFeed + 1;
  }

  #command(
    fields: readonly string[],
    input: string,
    next: number,
    isBare: boolean,
  ): number | 'malformed' | null {
    const [word = '', key = '', ...rest] = fields;
    if (word === 'auth' && fields.length === 3) {
      // This server has no users, so `auth` is an unknown command.
      this.#error();
      return next;
    }
    const counts: Record<string, number> = { get: 0, getm: 0, delete: 0, set: 2, cas: 3 };
    const count = Object.hasOwn(counts, word) ? (counts[word] ?? -1) : -1;
    const noreply = rest.length === count + 1 && rest.at(-1) === 'noreply' && !word.startsWith('get');
    const numbers = noreply ? rest.slice(0, -1) : rest;
    this.#isSilent = noreply && count !== -1;
    if (count === -1 || fields.length < 2 || numbers.length !== count) return 'malformed';
    // oxlint-disable-next-line no-control-regex -- these are what keys may not have
    const keyOk = key.length <= this.#limits.keyBytesMax && !/[\0-\x1f\x7f]/.test(key);
    if (count === 0) {
      if (!keyOk) return 'malformed';
      if (word === 'delete') this.#delete(key, noreply);
      else this.#read(word, key);
      return next;
    }
    if (!numbers.every((number) => /^\d+$/.test(number))) return 'malformed';
    const [exptime = '', version = '', length = ''] = count === 3 ? numbers : [numbers[0], '0', numbers[1]];
    const within =
      keyOk &&
      BigInt(exptime) <= 999_999_999_999n &&
      BigInt(version) <= BigInt(Number.MAX_SAFE_INTEGER) &&
      BigInt(length) <= BigInt(this.#limits.valueBytesMax);
    if (!within) {
      this.#error(noreply);
      if (BigInt(length) > BigInt(this.#limits.skippedBytesMax)) return null;
    }
    const valueEnd = next + Number(length);
    const behind = input.slice(valueEnd, valueEnd + 2);
    if (valueEnd >= input.length || behind === '\r') return Infinity;
    const isEnded = behind === '\r\n' || (isBare && behind.startsWith('\n'));
    if (!isEnded) {
      if (within) this.#error(noreply);
      return null;
    }
    if (within) {
      const value = input.slice(next, valueEnd);
      if (word === 'set') this.#set(key, exptime, value, noreply);
      else this.#cas(key, exptime, Number(version), value, noreply);
    }
    return valueEnd + (behind === '\r\n' ? 2 : 1);
  }

  #error(noreply = false): void {
    this.#reply(this.#dialect.malformed, noreply);
  }

  #reply(line: string, noreply: boolean): void {
    if (!noreply) this.#replies += `${line}\r\n`;
  }

  /** Replies with a redirect if needed, and returns whether it did. A noreply request is executed instead. */
  #isRedirected(noreply: boolean): boolean {
    if (this.#redirect === null || noreply) return false;
    this.#reply(this.#redirect, false);
    return true;
  }

  #read(word: string, key: string): void {
    if (this.#isRedirected(false)) return;
    const stored = this.#stored.get(key);
    if (stored === undefined) return this.#reply(this.#dialect.notFound, false);
    const meta = word === 'getm' ? `${stored.version} ${BigInt(stored.exptime)} ` : '';
    this.#reply(`VALUE ${meta}${stored.value.length}\r\n${stored.value}`, false);
  }

  #set(key: string, exptime: string, value: string, noreply: boolean): void {
    if (this.#isRedirected(noreply)) return;
    if (this.#dialect.setWhen === 'absent' && this.#stored.has(key)) {
      return this.#reply(this.#dialect.versionMismatch, noreply);
    }
    this.#put(key, exptime, value, noreply);
  }

  #cas(key: string, exptime: string, version: number, value: string, noreply: boolean): void {
    if (this.#isRedirected(noreply)) return;
    const stored = this.#stored.get(key);
    if (stored === undefined) return this.#reply(this.#dialect.notFound, noreply);
    if (stored.version !== version) return this.#reply(this.#dialect.versionMismatch, noreply);
    this.#put(key, exptime, value, noreply);
  }

  #put(key: string, exptime: string, value: string, noreply: boolean): void {
    const version = ++this.#version;
    this.#stored.set(key, { value, version, exptime });
    this.#reply(`OK ${version}`, noreply);
  }

  #delete(key: string, noreply: boolean): void {
    if (this.#isRedirected(noreply)) return;
    if (!this.#stored.delete(key)) return this.#reply(this.#dialect.notFound, noreply);
    this.#version++;
    this.#reply('DELETED', noreply);
  }
}

/** Whether an overlong line that starts with this text may be followed by a value. */
function announces(start: string): boolean {
  const [word = ''] = /[^ \t]*$|[^ \t]+/.exec(start.replace(/^[ \t]+/, '')) ?? [];
  const isCut = start.endsWith(word) && !/[ \t]/.test(start.replace(/^[ \t]+/, '')) && word.length < 6;
  return isCut || word === 'set' || word === 'cas';
}

/** Whether an invalid line looks like HTTP or TLS. */
function isForeign(line: string): boolean {
  const words = line.toLowerCase().split(/[ \t]+/);
  const last = words.findLastIndex((word) => word !== '');
  const [field] = line.toLowerCase().split(':', 1);
  const isField = line.includes(':') && ['host', 'content-length', 'transfer-encoding'].includes(field ?? '');
  return line.startsWith('\x16') || isField || words[last]?.startsWith('http/') === true;
}
