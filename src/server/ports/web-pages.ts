/** Serves the built web console and the lab. */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { packageRoot } from '../../common/package-root.ts';
import { KvraftError } from '../../common/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';

/** The build output of `src/web/console`, next to the directory or bundle that this file is compiled into. */
const CONSOLE_DIRECTORY = join(packageRoot, 'dist', 'console');

/** The page may run only its own scripts and connect only to this server. `blob:` images preview stored values. */
const consolePolicy = [
  "default-src 'none'",
  "script-src 'self'",
  "worker-src 'self'",
  "style-src 'self'",
  "img-src 'self' blob:",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  // Prevent any library from turning strings into markup.
  "require-trusted-types-for 'script'",
  'trusted-types kvraft',
].join('; ');

function readConsoleFiles(): ReadonlyMap<string, PageFile> {
  const names = installed(() => readdirSync(CONSOLE_DIRECTORY)).filter((name) =>
    Object.hasOwn(pageTypes, extname(name)),
  );
  return new Map(names.map((name) => [name, new PageFile(join(CONSOLE_DIRECTORY, name), consolePolicy)]));
}

/**
 * The routes that serve the console's static files. These need no authentication, but the API routes that the
 * console calls do.
 */
export function consolePage(): readonly HttpRoute[] {
  // Loaded on the first request, because most servers never serve the console.
  let files: ReadonlyMap<string, PageFile> | null = null;
  const answer = (name: string, exchange: HttpExchange): void => {
    files ??= readConsoleFiles();
    const file = files.get(name);
    if (file === undefined) throw new KvraftError('NOT_FOUND', 'the console has no such file');
    file.answer(exchange);
  };
  return [
    route({
      name: 'showConsole',
      method: 'GET',
      path: '/',
      about: 'Open the web console',
      needs: 'nothing',
      answers: { 200: { about: 'the HTML page', type: 'text/html' } },
      // The console could show nothing, so the browser gets the reason instead.
      answer: (exchange) =>
        exchange.principal.isShutOut
          ? exchange.fail(exchange.principal.refusal)
          : answer('index.html', exchange),
    }),
    route({
      name: 'readConsoleFile',
      method: 'GET',
      path: '/console/{file}',
      about: 'Get a static file of the web console',
      needs: 'nothing',
      parameter: { about: 'the file name', example: 'main.js' },
      answers: { 200: { about: 'the file', type: 'text/javascript' } },
      answer: (exchange, { parameter }) => answer(parameter, exchange),
    }),
  ];
}

/** The build output of `src/web/lab`, next to the directory or bundle that this file is compiled into. */
const LAB_FILE = join(packageRoot, 'dist', 'lab', 'index.html');

/**
 * The page carries its own content security policy with the hash of its script. Only `frame-ancestors` must
 * be sent as a header.
 */
const labPolicy = "frame-ancestors 'none'";

/** The route that serves the lab, which the console links to. The page makes no further requests to the server. */
export function labPage(): HttpRoute {
  // Loaded on the first request, like the console.
  let file: PageFile | null = null;
  return route({
    name: 'showLab',
    method: 'GET',
    path: '/lab',
    about: 'Open the lab: a simulated cluster in the browser, with explanatory scenes',
    needs: 'nothing',
    answers: { 200: { about: 'the HTML page', type: 'text/html' } },
    answer: (exchange) => (file ??= new PageFile(LAB_FILE, labPolicy)).answer(exchange),
  });
}

/** The content types by file extension. Files with other extensions are not served. */
const pageTypes: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.md': 'text/plain; charset=utf-8',
};

/**
 * Runs `read`, and turns a failure into `NOT_FOUND`: kvraft may have been bundled without its web pages,
 * which must not stop the server.
 */
function installed<T>(read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw new KvraftError('NOT_FOUND', 'the web pages are not installed on this server', {
      cause,
    });
  }
}

/** A static file, served with its security and caching headers. */
class PageFile {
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
