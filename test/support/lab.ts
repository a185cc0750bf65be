/** Runs the lab page, in a browser or directly in Node.js. */
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { compileFunction } from 'node:vm';
import { gunzipSync } from 'node:zlib';
import type { Browser, Page } from 'playwright-core';
import type { WorkerMessage, WorkerCommand } from '#dist/web/lab/protocol.js';
import { labPage } from '#dist/cli/verify/lab-page.js';

/** Use a small viewport, because without a GPU the cost of a frame grows with its size. */
const SMALL = { width: 640, height: 560 };

/** Playback is slow on a busy machine. */
const TIMEOUT_MS = 120_000;

/** The `file:` URL of the lab page. */
export const labFile = pathToFileURL(labPage).href;

/** Opens the lab with the given URL fragment. A page error fails the test. */
export async function openLab(browser: Browser, text: string): Promise<Page> {
  const page = await browser.newPage({ viewport: SMALL });
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on('pageerror', (error) => {
    throw error;
  });
  await page.goto(`${labFile}#${text}`);
  return page;
}

/** Runs a play in this process, using the engine embedded in the page, and returns the trace. */
export function eventsInNode(text: string): string[] {
  const html = readFileSync(labPage, 'utf8');
  const engine = /<script type="text\/plain" id="engine">([^]*?)<\/script>/.exec(html)?.[1] ?? '';
  const lines: string[] = [];
  let give: (event: { readonly data: WorkerCommand }) => void = () => undefined;
  const self = {
    addEventListener: (_type: string, listener: typeof give) => (give = listener),
    postMessage: (message: WorkerMessage) => void lines.push(...linesOf(message)),
  };
  compileFunction(gunzipSync(Buffer.from(engine, 'base64')).toString(), ['self'])(self);
  give({ data: { type: 'open', run: 1, text } });
  return lines;
}

const linesOf = (message: WorkerMessage): string[] =>
  message.type === 'changes'
    ? message.changes.flatMap((change) => (change.type === 'line' ? [change.text] : []))
    : [];

/** A script for the page that runs a play in the worker and collects the trace. */
const listen = `(text) => new Promise(async (resolve, reject) => {
  const bytes = Uint8Array.from(atob(document.getElementById('engine').textContent), (char) => char.charCodeAt(0));
  const engine = await new Response(new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip'))).text();
  const worker = new Worker(URL.createObjectURL(new Blob([engine], { type: 'text/javascript' })));
  const lines = [];
  worker.addEventListener('error', ({ message }) => reject(new Error(message)));
  worker.addEventListener('message', ({ data: news }) => {
    if (news.type !== 'changes') return;
    for (const change of news.changes) if (change.type === 'line') lines.push(change.text);
    if (news.isDone) resolve(lines);
  });
  worker.postMessage({ type: 'open', run: 1, text });
})`;

/** Runs a play in the browser's worker and returns the trace. */
export const eventsInBrowser = (page: Page, text: string): Promise<string[]> =>
  page.evaluate<string[]>(`(${listen})(${JSON.stringify(text)})`);
