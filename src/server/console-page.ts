import { readdirSync } from 'node:fs';
import { extname, join } from 'node:path';
import { KvraftError } from '../base/errors.ts';
import type { HttpExchange } from '../protocols/http/http-exchange.ts';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { installed, PageFile, pageTypes } from './page-file.ts';

/** What the build makes of `src/web/console`: it stands beside the folder, or the bundle, that this file is compiled into. */
const FOLDER = join(import.meta.dirname, '..', 'console');

/** The page runs its own files alone, and talks with nobody but this server. Pictures are made of stored values. */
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
  // No text becomes markup, whatever a library does with it.
  "require-trusted-types-for 'script'",
  'trusted-types kvraft',
].join('; ');

function readFiles(): ReadonlyMap<string, PageFile> {
  const names = installed(() => readdirSync(FOLDER)).filter((name) =>
    Object.hasOwn(pageTypes, extname(name)),
  );
  return new Map(names.map((name) => [name, new PageFile(join(FOLDER, name), policy)]));
}

/** The console: a page that asks the routes of this server for all that it shows. Everybody gets it; what it asks for needs a user. */
export function consolePage(): readonly HttpRoute[] {
  // Read when somebody comes: most servers never show it.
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
      about: 'The console, for browsers',
      needs: 'nothing',
      answers: { 200: { about: 'a page', type: 'text/html' } },
      answer: (exchange) => answer('index.html', exchange),
    }),
    route({
      name: 'readConsoleFile',
      method: 'GET',
      path: '/console/{file}',
      about: 'What the page of the console consists of',
      needs: 'nothing',
      parameter: { about: 'the name of a file', example: 'main.js' },
      answers: { 200: { about: 'the file', type: 'text/javascript' } },
      answer: (exchange, { parameter }) => answer(parameter, exchange),
    }),
  ];
}
