// `npm run bench:docs [-- <report.json>]`: generates the results in docs/performance.md and the README from the
// recorded run. The report of `npm run bench -- --clients --json <report.json>` replaces the record first.
import { writeFileSync } from 'node:fs';
import { build, install } from './build.mjs';

install();
build();
const { formatted, pages, pageText } = await import('../dist/bench/pages/pages.js');
const { readRecord, RECORD_FILE } = await import('../dist/bench/pages/record.js');
const [report] = process.argv.slice(2);
const record = readRecord(report);
if (report !== undefined) writeFileSync(RECORD_FILE, await formatted(RECORD_FILE, JSON.stringify(record)));
for (const page of pages) writeFileSync(page.file, await pageText(page, record));
