// `npm run bench:docs [-- <report.json>…]`: generates the results in docs/performance.md and the README from the
// recorded runs. Each report of `npm run bench -- --json` first replaces the parts of the record that it covers.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { formatted } = await import('../dist/test/support/formatted.js');
const { pages, pageText } = await import('../dist/bench/pages/pages.js');
const { fileOf, partsOf, readRecord, readRun } = await import('../dist/bench/pages/record.js');
const measured = process.argv.slice(2).flatMap((report) => Object.entries(partsOf(readRun(report))));
for (const [part, run] of measured) {
  writeFileSync(fileOf(part), await formatted(fileOf(part), JSON.stringify(run)));
  console.log(`recorded the part "${part}"`);
}
const record = readRecord();
for (const page of pages) writeFileSync(page.file, await pageText(page, record));
