import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { CollectionLine } from '../../api/export/collection-lines.ts';
import type { LoadSource } from '../../api/export/load-formats.ts';
import { parseLine, type LineBytes, type LineOperation } from '../../api/export/load-line.ts';
import { decodeLines, HEAD_BYTES, type Line } from '../../common/input/text.ts';
import type { BatchOperation } from '../../client/index.ts';
import type { SourceFile } from '../../common/source-file.ts';

export const loadSource = ({ path, name }: SourceFile): LoadSource => ({
  name,
  read: (start) => createReadStream(path, { start }),
});

/** Reads the lines of a file, starting at byte `offset`, where line `number` begins. */
export async function* readLines(
  file: SourceFile,
  offset: number,
  number: number,
  { skipsPartialLine = false }: { readonly skipsPartialLine?: boolean } = {},
): AsyncGenerator<Line, undefined> {
  const { name, read } = loadSource(file);
  const head = await buffer(createReadStream(file.path, { start: 0, end: HEAD_BYTES - 1 }));
  return yield* decodeLines({ name, head, chunks: read(offset), offset, number, skipsPartialLine });
}

/** Converts a line to a batch operation or a part of a collection. Returns null for a blank line. */
export const operationOf = (
  line: Pick<Line, 'text' | 'number'>,
  file: string,
  base = '',
): BatchOperation | CollectionLine | null => batchOperation(parseLine(line, file, base));

export function batchOperation(parsed: LineOperation | null): BatchOperation | CollectionLine | null {
  if (parsed === null || parsed.op === 'collection') return parsed;
  const key = bytesOf(parsed.key);
  return parsed.op === 'delete' ? { op: 'delete', key } : { ...parsed, key, value: bytesOf(parsed.value) };
}

/** The key of a line, with one byte per character. */
export const keyOf = ({ op, key }: BatchOperation | CollectionLine): string =>
  op === 'collection' ? key : Buffer.from(key).toString('latin1');

const bytesOf = (bytes: LineBytes): string | Buffer =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes.base64, 'base64');
