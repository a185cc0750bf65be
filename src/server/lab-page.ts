import { join } from 'node:path';
import { route, type HttpRoute } from '../protocols/http/http-route.ts';
import { PageFile } from './page-file.ts';

/** What the build makes of `src/web/lab`: it stands beside the folder, or the bundle, that this file is compiled into. */
const FILE = join(import.meta.dirname, '..', 'lab', 'index.html');

/** The page says itself what it may load and run, by the hash of its script; only this cannot stand in a page. */
const policy = "frame-ancestors 'none'";

/** The lab, to which the console leads those who want to know why servers do what they do. It asks the server for nothing. */
export function labPage(): HttpRoute {
  // Read when somebody comes, as the console.
  let file: PageFile | null = null;
  return route({
    name: 'showLab',
    method: 'GET',
    path: '/lab',
    about: 'The lab, for browsers: simulated servers, and scenes that explain them',
    needs: 'nothing',
    answers: { 200: { about: 'a page', type: 'text/html' } },
    answer: (exchange) => (file ??= new PageFile(FILE, policy)).answer(exchange),
  });
}
