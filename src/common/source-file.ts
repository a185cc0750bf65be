import { createReadStream, createWriteStream, statSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { temporaryDirectory } from './own-directories.ts';

/** A file that can be read repeatedly, and its name for messages. */
export interface SourceFile {
  readonly path: string;
  readonly name: string;
}

/**
 * Calls `use` with a file from the command line. Input that can be read only once, such as standard input
 * (`-`) or a pipe, is first copied to a private temporary file.
 */
export async function withSourceFile<T>(
  file: string,
  signal: AbortSignal,
  use: (source: SourceFile) => Promise<T>,
): Promise<T> {
  const isInput = file === '-';
  const name = isInput ? 'standard input' : file;
  if (!isInput && statSync(file).isFile()) return use({ path: file, name });
  const directory = await mkdtemp(join(temporaryDirectory(), 'kvraft-'));
  try {
    const path = join(directory, 'input');
    await pipeline(
      isInput ? process.stdin : createReadStream(file),
      createWriteStream(path, { flags: 'wx' }),
      {
        signal,
      },
    ).catch((cause: NodeJS.ErrnoException) => {
      if (cause.code !== 'ENOSPC') throw cause;
      cause.message = `no space for a copy of ${name} in ${dirname(directory)}: set TMPDIR, or pass a regular file`;
      throw cause;
    });
    return await use({ path, name });
  } finally {
    await rm(directory, { recursive: true });
  }
}
