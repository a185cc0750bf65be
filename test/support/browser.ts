/** Drives a real browser against the consoles of real servers. */
import assert from 'node:assert/strict';
import { chromium, type Browser, type BrowserContextOptions, type Page } from 'playwright-core';
import { connect, type Client } from '#dist/client/index.js';
import { startHttpCluster } from './http-cluster.ts';
import { freePorts } from './ports.ts';
import type { ProcessCluster } from './processes.ts';
import { programFile, whyWithout } from './programs.ts';

/** The reason to skip browser tests, or false if a browser is available. */
export const noBrowser = whyWithout('chromium');

const args = [
  // Stop the browser from making network requests of its own.
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--no-first-run',
  '--disable-quic',
  ...(process.getuid?.() === 0 ? ['--no-sandbox'] : []),
];

/** The browser resolves `localNames` to 127.0.0.1, and then no other names. */
export const openBrowser = (...localNames: readonly string[]): Promise<Browser> =>
  chromium.launch({ executablePath: programFile('chromium'), args: [...args, ...resolving(localNames)] });

function resolving(names: readonly string[]): string[] {
  if (names.length === 0) return [];
  const rules = [...names.map((name) => `MAP ${name} 127.0.0.1`), 'MAP * ~NOTFOUND', 'EXCLUDE 127.0.0.1'];
  return ['--no-proxy-server', `--host-resolver-rules=${rules.join(', ')}`];
}

/** Only ends a test that hangs. A page can need several polls, of up to ten seconds each, to show a change. */
const TIMEOUT_MS = 60_000;

/** A test fixture with a cluster that serves the console, a client and a browser. */
export class ConsoleFixture implements AsyncDisposable {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  readonly #ports: readonly number[];
  readonly #browser: Browser;
  /** Page errors and policy violations, which fail the test on disposal. */
  readonly #faults: string[] = [];

  private constructor(cluster: ProcessCluster, ports: readonly number[], client: Client, browser: Browser) {
    this.cluster = cluster;
    this.client = client;
    this.#ports = ports;
    this.#browser = browser;
  }

  static async open(
    size: number,
    extra: object = {},
    extraOf: (id: number) => object = () => ({}),
    localNames: readonly string[] = [],
  ): Promise<ConsoleFixture> {
    const ports = await freePorts(size);
    const cluster = await startHttpCluster(ports, extra, extraOf);
    const servers = cluster.servers.map(({ Hostname, ClientPort }) => `${Hostname}:${ClientPort}`);
    return new ConsoleFixture(cluster, ports, await connect({ servers }), await openBrowser(...localNames));
  }

  address(id: number): string {
    return `http://127.0.0.1:${this.#ports[id]}/`;
  }

  /** Opens a server's console at a route such as `#/keys`. */
  page(id: number, route = '', options: BrowserContextOptions = {}): Promise<Page> {
    return this.pageAt(this.address(id), route, options);
  }

  /** Opens the console at any address, such as that of a proxy. */
  async pageAt(base: string, route = '', options: BrowserContextOptions = {}): Promise<Page> {
    const context = await this.#browser.newContext(options);
    context.setDefaultTimeout(TIMEOUT_MS);
    const page = await context.newPage();
    const fail = (text: string): void => void this.#faults.push(text);
    page.on('pageerror', (error) => fail(`${error.name}: ${error.message}`));
    page.on('dialog', (dialog) => {
      fail(`unexpected dialog: ${dialog.message()}`);
      void dialog.dismiss();
    });
    page.on('console', (message) => {
      if (/content security policy/i.test(message.text())) fail(message.text());
    });
    const servers = [base, ...this.cluster.ids.map((id) => this.address(id))];
    page.on('request', (request) => {
      const url = request.url();
      if (!servers.some((address) => url.startsWith(address)) && !url.startsWith('blob:'))
        fail(`unexpected request: ${url}`);
    });
    await page.goto(base + route);
    return page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close();
    await this.client.close();
    await this.cluster[Symbol.asyncDispose]();
    assert.deepEqual(this.#faults, []);
  }
}

/** Waits until the text is visible anywhere on the page. */
export const seen = (page: Page, text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor({ state: 'visible' });

/** Holds back the page's matching requests until `release`. `held` resolves at the first one. */
export async function holdRequests(
  page: Page,
  url: RegExp,
  method = 'GET',
): Promise<{ held: Promise<void>; release: () => void }> {
  let hold = (): void => undefined;
  let release = hold;
  const held = new Promise<void>((resolve) => (hold = resolve));
  const released = new Promise<void>((resolve) => (release = resolve));
  await page.route(url, async (route) => {
    if (route.request().method() === method) {
      hold();
      await released;
    }
    await route.continue();
  });
  return { held, release };
}
