import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import { parseLine, type LineBytes } from '../../base/load-line.ts';
import { decodeLines, HEAD_BYTES, type Line } from '../../base/text-lines.ts';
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

/** Converts a line to a batch operation. Returns null for a blank line. */
export function operationOf(line: Pick<Line, 'text' | 'number'>, file: string): BatchOperation | null {
  const parsed = parseLine(line, file);
  if (parsed === null) return null;
  const key = bytesOf(parsed.key);
  return parsed.op === 'delete' ? { op: 'delete', key } : { ...parsed, key, value: bytesOf(parsed.value) };
}

const bytesOf = (bytes: LineBytes): string | Buffer =>
  typeof bytes === 'string' ? bytes : Buffer.from(bytes.base64, 'base64');
