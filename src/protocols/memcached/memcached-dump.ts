import type { Clock } from '../../base/clock.ts';
import type { DumpRequest } from './wire/memcached-requests.ts';
import type { MemcachedReplies } from './wire/memcached-replies.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { ReadView } from '../../service/kv-service.ts';
import type { AfterAnswer } from '../../listeners/request-handler.ts';

export interface DumpedKey {
  readonly key: string;
  readonly valueBytes: number;
  readonly version: number;
  /** The expiry time in Unix seconds, or 0 if the key does not expire. */
  readonly expiresAtS: number;
}

interface Form {
  readonly line: (key: DumpedKey) => string;
  readonly end: string;
}

/** The limits of one page. The byte limit applies because values are read too. */
const pageKeysMax = 1_000;
const pageBytesMax = 1_024 * 1_024;

/** Key bytes that cannot appear within a token of a line. */
// oxlint-disable-next-line no-control-regex -- these are what it is about
const unprintable = /[\0-\x20\x7f]/;

/** memcached's output formats. Slab classes and access times have no meaning here, so they are constants. */
const forms: { readonly [F in DumpRequest['form']]: Form } = {
  metadump: {
    line: ({ key, valueBytes, version, expiresAtS }) =>
      `key=${escapeBytes(key)} exp=${expiresAtS || -1} la=0 cas=${version} fetch=no cls=1 size=${key.length + valueBytes}\n`,
    end: 'END\r\n',
  },
  mgdump: {
    line: ({ key }) =>
      unprintable.test(key) ? `mg ${Buffer.from(key, 'latin1').toString('base64')} b\r\n` : `mg ${key}\r\n`,
    end: 'EN\r\n',
  },
  cachedump: {
    line: ({ key, valueBytes, expiresAtS }) =>
      unprintable.test(key) ? '' : `ITEM ${key} [${valueBytes} b; ${expiresAtS} s]\r\n`,
    end: 'END\r\n',
  },
};

/**
 * Lists all keys that the client can read, for tools that inspect memcached. Each page is built when the
 * client has capacity for it.
 */
export class MemcachedDump {
  readonly #clock: Clock;
  readonly #replies: MemcachedReplies;
  /** The start of the next page, and the number of keys listed so far. */
  #next = '';
  #count = 0;

  constructor(clock: Clock, replies: MemcachedReplies) {
    this.#clock = clock;
    this.#replies = replies;
  }

  /** Replies with one page. */
  answer({ form, limit }: DumpRequest, view: ReadView): AfterAnswer {
    const { line, end } = forms[form];
    const query = {
      start: this.#next,
      end: null,
      limit: Math.min(pageKeysMax, limit - this.#count),
      bytesMax: pageBytesMax,
    };
    const scan = view.scan(query, {
      action: form,
      right: 'read',
      isPartial: true,
      isStep: this.#next !== '',
    });
    const { entries, next } = scan.page(query);
    const lines = entries.map(({ key, record }) => {
      const endsAtMs = scan.endsAtMs(record);
      const expiresAtS =
        endsAtMs === 0 ? 0 : Math.round((this.#clock.wallMs() + endsAtMs - view.stampMs) / 1_000);
      return line({ key, valueBytes: record.value.length, version: record.version, expiresAtS });
    });
    this.#replies.lines(lines.join(''));
    this.#count += entries.length;
    if (next !== null && this.#count < limit) {
      this.#next = next;
      return 'again';
    }
    this.#next = '';
    this.#count = 0;
    this.#replies.lines(end);
    return 'go-on';
  }
}
