import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { CollectionLine } from '../../base/collections/lines.ts';
import { parseLine, type LineBytes } from '../../base/input/load-line.ts';
import { decodeLines, HEAD_BYTES, type Line } from '../../base/input/text.ts';
import type { BatchOperation } from '../../client/index.ts';
import type { SourceFile } from './source-file.ts';

interface ReadOptions {
  readonly onChunk?: (chunk: Buffer) => void;
  readonly skipsPartialLine?: boolean;
}

/** Reads the lines of a file, starting at byte `offset`, where line `number` begins. */
export async function* readLines(
  { path, name }: SourceFile,
  offset: number,
  number: number,
  { onChunk, skipsPartialLine = false }: ReadOptions = {},
): AsyncGenerator<Line, undefined> {
  async function* read(): AsyncGenerator<Buffer> {
    for await (const chunk of createReadStream(path, { start: offset }) as AsyncIterable<Buffer>) {
      onChunk?.(chunk);
      yield chunk;
    }
  }
  const head = await buffer(createReadStream(path, { start: 0, end: HEAD_BYTES - 1 }));
  return yield* decodeLines({ name, head, chunks: read(), offset, number, skipsPartialLine });
}

/** Converts a line to a batch operation or a part of a collection. Returns null for a blank line. */
export function operationOf(
  line: Pick<Line, 'text' | 'number'>,
  file: string,
): BatchOperation | CollectionLine | null {
  const parsed = parseLine(line, file);
  if (parsed === null || parsed.op === 'collection') return parsed;
  const key = bytesOf(parsed.key);
  return parsed.op === 'delete' ? { op: 'delete', key } : { ...parsed, key, value: bytesOf(parsed.value) };
}

/** The key of a line, with one byte per character. */
export const keyOf = ({ op, key }: BatchOperation | CollectionLine): string =>
  op === 'collection' ? key : Buffer.from(key).toString('latin1');

const bytesOf = (bytes: LineBytes): string | Buffer =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes.base64, 'base64');
