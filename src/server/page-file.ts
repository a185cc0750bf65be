import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { KvraftError } from '../base/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';

/** The content types by file extension. Files with other extensions are not served. */
export const pageTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/**
 * Runs `read`, and turns a failure into `NOT_FOUND`: kvraft may have been bundled without its web pages,
 * which must not stop the server.
 */
export function installed<T>(read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw new KvraftError('NOT_FOUND', 'the web pages are not installed on this server', {
      cause,
    });
  }
}

/** A static file, served with its security and caching headers. */
export class PageFile {
  readonly #headers: Readonly<Record<string, string>>;
  readonly #body: Buffer;

  constructor(path: string, policy: string) {
    this.#body = installed(() => readFileSync(path));
    this.#headers = {
      'Content-Type': pageTypes[extname(path)] ?? '',
      'Content-Security-Policy': policy,
      'X-Content-Type-Options': 'nosniff',
      'Referrer-Policy': 'no-referrer',
      // Always revalidate, because another server version has different files under the same names.
      'Cache-Control': 'no-cache',
      ETag: `"${createHash('sha256').update(this.#body).digest('base64url').slice(0, 22)}"`,
    };
  }

  answer(exchange: HttpExchange): void {
    const isKnown = exchange.headers['if-none-match'] === this.#headers['ETag'];
    exchange.answer(isKnown ? 304 : 200, this.#headers, isKnown ? null : this.#body);
  }
}
