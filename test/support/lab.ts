/** The page of the lab, in a browser and without one. */
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { compileFunction } from 'node:vm';
import type { Browser, Page } from 'playwright-core';
import type { News, Order } from '#dist/web/lab/protocol.js';
import { labPage } from '#dist/cli/lab-page.js';

/** Without a graphics card, every frame costs what it is large. */
const SMALL = { width: 640, height: 560 };

/** On a busy machine the stage moves slowly. */
const PATIENCE_MS = 120_000;

/** The address of the page as a file. */
export const labFile = pathToFileURL(labPage).href;

/** Opens the page as a file, with what stands behind the `#`; a fault in it fails the test. */
export async function openLab(browser: Browser, text: string): Promise<Page> {
  const page = await browser.newPage({ viewport: SMALL });
  page.setDefaultTimeout(PATIENCE_MS);
  page.on('pageerror', (error) => {
    throw error;
  });
  await page.goto(`${labFile}#${text}`);
  return page;
}

/** The events of a play by the engine that stands in the page, which runs in this process. */
export function eventsInNode(text: string): string[] {
  const html = readFileSync(labPage, 'utf8');
  const engine = /<script type="text\/plain" id="engine">([^]*?)<\/script>/.exec(html)?.[1] ?? '';
  const lines: string[] = [];
  let give: (event: { readonly data: Order }) => void = () => undefined;
  const self = {
    addEventListener: (_type: string, listener: typeof give) => (give = listener),
    postMessage: (news: News) => void lines.push(...linesOf(news)),
  };
  compileFunction(engine, ['self'])(self);
  give({ data: { type: 'open', run: 1, text } });
  return lines;
}

const linesOf = (news: News): string[] =>
  news.type === 'changes'
    ? news.changes.flatMap((change) => (change.type === 'line' ? [change.text] : []))
    : [];

/** Runs in the page. */
const listen = `(text) => new Promise((resolve, reject) => {
  const engine = document.getElementById('engine').textContent;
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

/** The same in the browser, by the worker of the page. */
export const eventsInBrowser = (page: Page, text: string): Promise<string[]> =>
  page.evaluate<string[]>(`(${listen})(${JSON.stringify(text)})`);
