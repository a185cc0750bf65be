import { isForeignLine } from '../../../../api/wire/foreign-line.ts';
import {
  decodeBase64Key,
  noMetaFlags,
  readMetaFlags,
  versionOf,
  type MetaFlags,
} from './memcached-meta-flags.ts';
import { memcachedVersion, type MemcachedLimits, type MemcachedRequest } from './memcached-requests.ts';
import { TokenLine } from './memcached-tokens.ts';
import { packWord } from '../../../../api/wire/packed-word.ts';
import type { Follow, OnExceeded } from '../../../../api/wire/request-framer.ts';

/** The parsed line of a command whose value follows. */
export type StartedRequest =
  | {
      readonly kind: 'set' | 'add' | 'replace' | 'append' | 'prepend' | 'cas';
      readonly key: string;
      readonly flags: number;
      readonly exptime: number;
      readonly version: number;
      readonly noreply: boolean;
    }
  | { readonly kind: 'ms'; readonly key: string; readonly flags: MetaFlags };

type Parse = (line: MemcachedLine, out: Out) => Follow;

const badFormat = 'CLIENT_ERROR bad command line format';
const uint32Max = 0xffff_ffff;

/** memcached treats a larger length as malformed, so it does not determine where a value ends. */
const announcedBytesMax = 2 ** 31 - 3;

/** The maximum number of tokens in a meta command. */
const metaTokensMax = 19;

type Out = MemcachedRequest[];

/** Parses command lines, and rejects invalid ones with memcached's error texts. */
export class MemcachedLine {
  /** All commands, by their first word. */
  static readonly commands: ReadonlyMap<string, Parse> = new Map(
    Object.entries<Parse>({
      get: (line, out) => line.#retrieve(out, 'get', false),
      gets: (line, out) => line.#retrieve(out, 'get', true),
      gat: (line, out) => line.#retrieve(out, 'gat', false),
      gats: (line, out) => line.#retrieve(out, 'gat', true),
      set: (line, out) => line.#store(out, 'set'),
      add: (line, out) => line.#store(out, 'add'),
      replace: (line, out) => line.#store(out, 'replace'),
      append: (line, out) => line.#store(out, 'append'),
      prepend: (line, out) => line.#store(out, 'prepend'),
      cas: (line, out) => line.#store(out, 'cas'),
      delete: (line, out) => line.#delete(out),
      incr: (line, out) => line.#arithmetic(out, 'incr'),
      decr: (line, out) => line.#arithmetic(out, 'decr'),
      touch: (line, out) => line.#touch(out),
      flush_all: (line, out) => line.#flush(out),
      mg: (line, out) => line.#meta(out, 'mg', 'stcfkO'),
      ms: (line, out) => line.#metaSet(out),
      md: (line, out) => line.#meta(out, 'md', 'kO'),
      ma: (line, out) => line.#meta(out, 'ma', 'ctkO'),
      me: (line, out) => line.#metaDebug(out),
      mn: (_line, out) => fixed(out, 'MN'),
      version: (_line, out) => fixed(out, `VERSION ${memcachedVersion}`),
      verbosity: (line, out) => line.#verbosity(out),
      lru_crawler: (line, out) => line.#crawl(out),
      stats: (line, out) => line.#stats(out),
      quit: (_line, out) => fixed(out, '', true),
      shutdown: (_line, out) => fixed(out, 'ERROR: shutdown not enabled'),
    }),
  );

  /** The request whose value follows the last line, and the length of that value, whether or not it is accepted. */
  started: StartedRequest | null = null;
  valueBytes = 0;
  readonly #limits: MemcachedLimits;
  readonly #onExceeded: OnExceeded | undefined;
  readonly #line = new TokenLine();

  constructor(limits: MemcachedLimits, onExceeded?: OnExceeded) {
    this.#limits = limits;
    this.#onExceeded = onExceeded;
  }

  /** Appends the line's requests to `out`, except a request whose value is still to come. */
  read(bytes: Buffer, start: number, end: number, out: Out): Follow {
    const line = this.#line;
    line.split(bytes, start, end);
    this.started = null;
    if (line.count === 0) return fixed(out, 'ERROR');
    const word = shortWords.get(packWord(bytes, line.start(0), line.end(0))) ?? line.text(0);
    const command = MemcachedLine.commands.get(word);
    if (command !== undefined) return command(this, out);
    return isForeignLine(bytes, start, end) ? fixed(out, '', true) : fixed(out, 'ERROR');
  }

  #stats(out: Out): Follow {
    const line = this.#line;
    if (line.is(1, 'cachedump')) return this.#cacheDump(out);
    out.push({ kind: 'stats', group: line.count > 2 ? `${line.text(1)} ${line.text(2)}` : line.text(1) });
    return 'line';
  }

  #retrieve(out: Out, kind: 'get' | 'gat', withVersion: boolean): Follow {
    const line = this.#line;
    if (line.count < 2) return fixed(out, 'ERROR');
    const first = kind === 'get' ? 1 : 2;
    const exptime = kind === 'get' ? 0 : line.integer(1);
    if (Number.isNaN(exptime)) return fixed(out, 'CLIENT_ERROR invalid exptime argument');
    const keys = line.texts(first, this.#limits.keyBytesMax);
    if (keys === null) return fixed(out, badFormat);
    if (keys.length === 0) return fixed(out, 'END');
    const last = keys.length - 1;
    for (const [index, key] of keys.entries()) {
      const isLast = index === last;
      out.push(
        kind === 'get' ? { kind, key, withVersion, isLast } : { kind, key, exptime, withVersion, isLast },
      );
    }
    return 'line';
  }

  #store(out: Out, kind: 'set' | 'add' | 'replace' | 'append' | 'prepend' | 'cas'): Follow {
    const line = this.#line;
    const fields = kind === 'cas' ? 6 : 5;
    if (line.count !== fields && line.count !== fields + 1) return fixed(out, 'ERROR');
    const noreply = this.#endsWithNoreply();
    const bytes = line.integer(4);
    if (!(bytes >= 0 && bytes <= announcedBytesMax)) return refused(out, badFormat, noreply);
    const flags = line.integer(2);
    const exptime = line.integer(3);
    const unique = kind === 'cas' ? line.uint64(5) : 0n;
    const wellFormed =
      this.#keyFits() && flags >= 0 && flags <= uint32Max && !Number.isNaN(exptime) && unique !== null;
    if (!wellFormed) return this.#drop(out, badFormat, noreply, bytes);
    if (this.#isTooLarge(bytes)) return this.#drop(out, tooLarge, noreply, bytes);
    const version = kind === 'cas' ? versionOf(unique) : 0;
    this.started = { kind, key: line.text(1), flags, exptime, version, noreply };
    this.valueBytes = bytes;
    return 'value';
  }

  #delete(out: Out): Follow {
    const line = this.#line;
    const { count } = line;
    if (count < 2 || count > 4) return fixed(out, 'ERROR');
    const noreply = count > 2 && this.#endsWithNoreply();
    const holdIsZero = line.is(2, '0');
    if (count === 3 ? !holdIsZero && !noreply : count === 4 && !(holdIsZero && noreply)) {
      return refused(out, `${badFormat}.  Usage: delete <key> [noreply]`, noreply);
    }
    if (!this.#keyFits()) return refused(out, badFormat, noreply);
    out.push({ kind: 'delete', key: line.text(1), noreply });
    return 'line';
  }

  #arithmetic(out: Out, kind: 'incr' | 'decr'): Follow {
    const line = this.#line;
    if (line.count !== 3 && line.count !== 4) return fixed(out, 'ERROR');
    const noreply = this.#endsWithNoreply();
    if (!this.#keyFits()) return refused(out, badFormat, noreply);
    const delta = line.uint64(2);
    if (delta === null) return refused(out, 'CLIENT_ERROR invalid numeric delta argument', noreply);
    out.push({ kind, key: line.text(1), delta, noreply });
    return 'line';
  }

  #touch(out: Out): Follow {
    const line = this.#line;
    if (line.count !== 3 && line.count !== 4) return fixed(out, 'ERROR');
    const noreply = this.#endsWithNoreply();
    if (!this.#keyFits()) return refused(out, badFormat, noreply);
    const exptime = line.integer(2);
    if (Number.isNaN(exptime)) return refused(out, 'CLIENT_ERROR invalid exptime argument', noreply);
    out.push({ kind: 'touch', key: line.text(1), exptime, noreply });
    return 'line';
  }

  #flush(out: Out): Follow {
    const line = this.#line;
    if (line.count > 3) return fixed(out, 'ERROR');
    const noreply = this.#endsWithNoreply();
    const exptime = line.count === (noreply ? 2 : 1) ? 0 : line.integer(1);
    if (Number.isNaN(exptime)) return refused(out, 'CLIENT_ERROR invalid exptime argument', noreply);
    out.push({ kind: 'flush_all', exptime, noreply });
    return 'line';
  }

  /** Only the `lru_crawler` subcommands that list keys are supported. The others manage cache eviction. */
  #crawl(out: Out): Follow {
    const line = this.#line;
    const form = (['metadump', 'mgdump'] as const).find((name) => line.is(1, name));
    if (form === undefined || line.count !== 3) return fixed(out, 'ERROR');
    out.push({ kind: 'dump', form, limit: Infinity });
    return 'line';
  }

  /** `stats cachedump <class> <limit>`. All keys are in class 1, as `stats items` reports. */
  #cacheDump(out: Out): Follow {
    const line = this.#line;
    if (line.count < 4) return fixed(out, 'CLIENT_ERROR bad command line');
    const keyClass = line.integer(2);
    const limit = line.integer(3);
    if (!(keyClass >= 0 && limit >= 0)) return fixed(out, badFormat);
    if (keyClass !== 1) return fixed(out, 'END');
    out.push({ kind: 'dump', form: 'cachedump', limit: limit === 0 ? Infinity : limit });
    return 'line';
  }

  #verbosity(out: Out): Follow {
    const line = this.#line;
    if (line.count !== 2 && line.count !== 3) return fixed(out, 'ERROR');
    const level = line.integer(1);
    return refused(out, level >= 0 && level <= uint32Max ? 'OK' : badFormat, this.#endsWithNoreply());
  }

  #meta(out: Out, kind: 'mg' | 'md' | 'ma', returned: string): Follow {
    const fault = this.#metaFault(kind === 'mg' ? 'options flags are too long' : 'options flags too long');
    if (fault !== '') return fixed(out, fault);
    const flags = readMetaFlags(this.#line, 2, returned);
    if (typeof flags === 'string') return fixed(out, metaFlagFault(kind, flags));
    const key = this.#metaKey(flags.base64);
    if (key === null) return fixed(out, metaFlagFault(kind, badBase64));
    if (kind === 'ma' && !maModes.includes(flags.mode)) {
      return fixed(out, 'CLIENT_ERROR invalid mode for ma M token');
    }
    out.push({ kind, key, flags });
    return 'line';
  }

  #metaSet(out: Out): Follow {
    const line = this.#line;
    if (line.count < 2) return fixed(out, 'ERROR');
    const bytes = line.count < 3 ? Number.NaN : line.integer(2);
    if (!(bytes >= 0 && bytes <= announcedBytesMax)) return fixed(out, badFormat);
    const fault = this.#metaFault('options flags too long');
    if (fault !== '') return this.#drop(out, fault, false, bytes);
    const flags = readMetaFlags(line, 3, 'kcO');
    if (typeof flags === 'string') return this.#drop(out, flags, false, bytes);
    const key = this.#metaKey(flags.base64);
    if (key === null) return this.#drop(out, badBase64, false, bytes);
    if (!msModes.includes(flags.mode)) {
      return this.#drop(out, 'CLIENT_ERROR invalid mode for ms M token', false, bytes);
    }
    if (this.#isTooLarge(bytes)) return this.#drop(out, tooLarge, false, bytes);
    this.started = { kind: 'ms', key, flags };
    this.valueBytes = bytes;
    return 'value';
  }

  #metaDebug(out: Out): Follow {
    const line = this.#line;
    if (line.count < 2 || !this.#keyFits()) return fixed(out, badFormat);
    const base64 = line.is(2, 'b');
    const key = this.#metaKey(base64);
    if (key === null) return fixed(out, badFormat);
    out.push({ kind: 'me', key, flags: base64 ? base64Flag : noMetaFlags });
    return 'line';
  }

  /** Checks a meta command apart from its flags. Returns the error line, or '' if it is valid. */
  #metaFault(tooMany: string): string {
    const { count } = this.#line;
    if (count < 2) return 'ERROR';
    if (!this.#keyFits()) return badFormat;
    return count > metaTokensMax ? `CLIENT_ERROR ${tooMany}` : '';
  }

  #metaKey(base64: boolean): string | null {
    const key = this.#line.text(1);
    return base64 ? decodeBase64Key(key) : key;
  }

  /** Rejects a request and discards its value. */
  #drop(out: Out, text: string, noreply: boolean, bytes: number): Follow {
    this.valueBytes = bytes;
    const close = bytes > this.#limits.skippedBytesMax;
    fixed(out, noreply ? '' : text, close);
    return close ? 'close' : 'skip';
  }

  #keyFits(): boolean {
    const fits = this.#line.length(1) <= this.#limits.keyBytesMax;
    if (!fits) this.#onExceeded?.('keyBytesMax', this.#line.text(1));
    return fits;
  }

  #isTooLarge(valueBytes: number): boolean {
    const isTooLarge = valueBytes > this.#limits.valueBytesMax;
    if (isTooLarge) this.#onExceeded?.('valueBytesMax', this.#line.text(1));
    return isTooLarge;
  }

  /** True if the last token is `noreply`. Any other extra token is ignored. */
  #endsWithNoreply(): boolean {
    return this.#line.is(this.#line.count - 1, 'noreply');
  }
}

const tooLarge = 'SERVER_ERROR object too large for cache';
const badBase64 = 'CLIENT_ERROR error decoding key';
const msModes: readonly string[] = ['', 'S', 'E', 'A', 'P', 'R'];
const maModes: readonly string[] = ['', 'I', '+', 'D', '-'];

const base64Flag: MetaFlags = { ...noMetaFlags, base64: true };

/** memcached reports specific flag errors only for `mg` and `ms`. */
const metaFlagFault = (kind: 'mg' | 'md' | 'ma', fault: string): string =>
  kind === 'mg' ? fault : 'CLIENT_ERROR invalid or duplicate flag';

function fixed(out: Out, text: string, close = false): Follow {
  out.push({ kind: 'line', text, close });
  return close ? 'close' : 'line';
}

const refused = (out: Out, text: string, noreply: boolean): Follow => fixed(out, noreply ? '' : text);

/** Commands of up to six letters, which are looked up without creating a string. */
const shortWords = new Map(
  `get gets gat gats set add append cas delete incr decr touch mg ms md ma me mn stats quit`
    .split(' ')
    .map((word) => [packWord(Buffer.from(word, 'latin1'), 0, word.length), word]),
);
