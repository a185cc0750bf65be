// The `spec` reporter of `node --test`, with the locations in compiled files translated to their sources.
// `--enable-source-maps` would do that too, but it parses the map of every module in every test process.
import { existsSync, readFileSync } from 'node:fs';
import { SourceMap } from 'node:module';
import { dirname, resolve } from 'node:path';
import { compose } from 'node:stream';
import { spec } from 'node:test/reporters';
import { fileURLToPath } from 'node:url';

/** A URL or a path, with a line and a column. */
const LOCATION = /([^\s('"]+\.js):(\d+):(\d+)/g;

function sourceOf(location, file, line, column) {
  const path = `${file.startsWith('file:///') ? fileURLToPath(file) : file}.map`;
  if (!existsSync(path)) return location;
  const map = new SourceMap(JSON.parse(readFileSync(path, 'utf8')));
  const { originalSource, originalLine, originalColumn } = map.findEntry(line - 1, column - 1);
  if (originalSource === undefined) return location;
  return `${resolve(dirname(path), originalSource)}:${originalLine + 1}:${originalColumn + 1}`;
}

export async function* format(events) {
  for await (const text of compose(events, new spec())) yield String(text).replace(LOCATION, sourceOf);
}
