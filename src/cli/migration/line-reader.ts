import { createReadStream } from 'node:fs';
import { buffer } from 'node:stream/consumers';
import type { LoadSource } from '../../api/export/load-formats.ts';
import { decodeLines, HEAD_BYTES, type Line } from '../../common/input/text.ts';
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
