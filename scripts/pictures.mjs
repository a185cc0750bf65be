// `npm run pictures`: retakes the manual's screenshots in a browser (`node test/third-party/programs/install.mjs
// chromium` installs one). To add a screenshot, add a row to PICTURES.
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { build, install } from './build.mjs';
import { busyCluster } from './busy-cluster.mjs';

const root = join(import.meta.dirname, '..');

let servers = null;
let troubled = null;

/** Opens the console of a demo cluster, which is started on first use. */
async function openConsole(page, route) {
  servers ??= await busyCluster();
  await page.goto(servers.address(0) + route);
  // Wait for the initial requests to complete and the page to render.
  await sleep(3_000);
}

/** `open` navigates to the state that the screenshot shows. */
const PICTURES = [
  {
    file: 'docs/pictures/console-cluster.png',
    size: { width: 1180, height: 560 },
    open: async (page) => {
      await openConsole(page, '#/cluster');
      await page.getByText('5 min', { exact: true }).click();
    },
  },
  {
    file: 'docs/pictures/console-keys.png',
    size: { width: 1180, height: 620 },
    open: (page) => openConsole(page, '#/keys?in=shop%2F&key=shop%2Fsettings'),
  },
  {
    file: 'docs/pictures/console-load.png',
    size: { width: 1400, height: 800 },
    open: async (page) => {
      const { TroubledCluster, logInAt } = await import('../dist/test/support/troubled-cluster.js');
      troubled = await TroubledCluster.open();
      await page.goto(`${troubled.fixture.address(0)}#/load`);
      await logInAt(page, 'ada');
      // The charts fill while the page is open.
      await sleep(120_000);
    },
  },
  {
    file: 'docs/pictures/lab.png',
    size: { width: 1200, height: 750 },
    open: async (page) => {
      const { labFile } = await import('../dist/test/support/lab.js');
      // At this timestamp, two candidates are requesting votes.
      await page.goto(`${labFile}#scene=split-vote&at=1171`);
      await page
        .getByRole('button', { name: /, candidate,/ })
        .first()
        .waitFor();
    },
  },
];

install();
build();
const { openBrowser } = await import('../dist/test/support/browser.js');
const browser = await openBrowser();
for (const { file, size, open } of PICTURES) {
  const page = await browser.newPage({ viewport: size, colorScheme: 'light' });
  await open(page);
  mkdirSync(dirname(join(root, file)), { recursive: true });
  await page.screenshot({ path: join(root, file) });
  console.log(file);
}
await browser.close();
await servers?.[Symbol.asyncDispose]();
await troubled?.[Symbol.asyncDispose]();
