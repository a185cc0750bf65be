/** Visits every view of the console, according to the console's own list. */
import type { Page, Request } from 'playwright-core';
import { loadPageModule } from './page-modules.ts';
import { until } from './processes.ts';

const { views } = await loadPageModule<{ readonly views: readonly string[] }>(
  'web/console/shell/route.ts',
  `const location = { hash: '' }, addEventListener = () => {};`,
);

/** Effects run after the next paint, so their requests have started when this resolves. */
const PAINTED =
  'new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => setTimeout(done))))';

/** Shows each view, and each tab of a view, on a page that has the console open. Yields its name once it has loaded. */
export async function* everyView(page: Page): AsyncGenerator<string> {
  const pending = new Set<Request>();
  page.on('request', (request) => {
    // Streams stay open, and the shared worker's script is never reported as finished.
    if (request.resourceType() === 'fetch' && !request.url().includes('/v1/changes')) pending.add(request);
  });
  page.on('requestfinished', (request) => pending.delete(request));
  page.on('requestfailed', (request) => pending.delete(request));
  const loaded = (view: string): Promise<unknown> =>
    until(`the ${view} view has loaded`, async () => {
      const text = await page.locator(`main.is-${view}`).innerText();
      await page.evaluate(PAINTED);
      return pending.size === 0 && text.length > 10 && !/(Loading|Connecting) ?…/.test(text);
    });
  for (const view of views) {
    await page.evaluate(`location.hash = '#/${view}'`);
    await loaded(view);
    const tabs = await page.getByRole('tab').allInnerTexts();
    if (tabs.length === 0) yield view;
    for (const name of tabs) {
      await page.getByRole('tab', { name, exact: true }).click();
      await page.getByRole('tab', { name, exact: true, selected: true }).waitFor();
      await loaded(view);
      yield `${view}: ${name}`;
    }
  }
}
