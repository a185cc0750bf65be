// `npm run bench:docs [-- <report.json>…]`: generates the results in docs/performance.md and the README from the
// recorded runs. Reports of `npm run bench -- --json` first replace the parts of the record that they cover. Each
// part needs two of them.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { formatted } = await import('../dist/test/support/formatted.js');
const { pages, pageText } = await import('../dist/bench/pages/pages.js');
const { fileOf, partsOf, readRecord, readRun } = await import('../dist/bench/pages/record.js');
for (const [part, runs] of Object.entries(partsOf(process.argv.slice(2).map(readRun)))) {
  writeFileSync(fileOf(part), await formatted(fileOf(part), JSON.stringify(runs)));
  console.log(`recorded the part "${part}"`);
}
const record = readRecord();
for (const page of pages) writeFileSync(page.file, await pageText(page, record));
