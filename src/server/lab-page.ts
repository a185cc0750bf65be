import { join } from 'node:path';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { PageFile } from './page-file.ts';

/** The build output of `src/web/lab`, next to the directory or bundle that this file is compiled into. */
const FILE = join(import.meta.dirname, '..', 'lab', 'index.html');

/**
 * The page carries its own content security policy with the hash of its script. Only `frame-ancestors` must
 * be sent as a header.
 */
const policy = "frame-ancestors 'none'";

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
    answer: (exchange) => (file ??= new PageFile(FILE, policy)).answer(exchange),
  });
}
