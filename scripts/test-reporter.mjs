// A reporter for `node --test` that records, for scripts/test.mjs, each file's duration and each skipped test.
import { relative } from 'node:path';

export default async function* report(events) {
  for await (const { type, data } of events) {
    const file = data.file === undefined ? '' : relative('.', data.file);
    const isFile = data.nesting === 0 && relative('.', data.name ?? '') === file;
    if (type === 'test:complete' && isFile)
      yield `${JSON.stringify({ file, durationMs: data.details.duration_ms, hasFailed: !data.details.passed })}\n`;
    else if (type === 'test:pass' && data.skip !== undefined)
      yield `${JSON.stringify({ file, name: data.name, skip: data.skip === true ? 'no reason given' : data.skip })}\n`;
  }
}
