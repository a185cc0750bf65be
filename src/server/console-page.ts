import { readdirSync } from 'node:fs';
import { extname, join } from 'node:path';
import { KvraftError } from '../base/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { installed, PageFile, pageTypes } from './page-file.ts';

/** The build output of `src/web/console`, next to the directory or bundle that this file is compiled into. */
const DIRECTORY = join(import.meta.dirname, '..', 'console');

/** The page may run only its own scripts and connect only to this server. `blob:` images preview stored values. */
const policy = [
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

function readFiles(): ReadonlyMap<string, PageFile> {
  const names = installed(() => readdirSync(DIRECTORY)).filter((name) =>
    Object.hasOwn(pageTypes, extname(name)),
  );
  return new Map(names.map((name) => [name, new PageFile(join(DIRECTORY, name), policy)]));
}

/**
 * The routes that serve the console's static files. These need no authentication, but the API routes that the
 * console calls do.
 */
export function consolePage(): readonly HttpRoute[] {
  // Loaded on the first request, because most servers never serve the console.
  let files: ReadonlyMap<string, PageFile> | null = null;
  const answer = (name: string, exchange: HttpExchange): void => {
    files ??= readFiles();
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
      answer: (exchange) => answer('index.html', exchange),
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
