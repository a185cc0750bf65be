import { createReadStream, createWriteStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { invalid, KvraftError } from '../../common/errors.ts';
import { failTemporaryWrite, temporaryDirectory } from '../../common/own-directories.ts';
import type { SourceFile } from '../../common/source-file.ts';

/** The formats that must be unpacked first, by their first bytes. */
const ARCHIVES: readonly (readonly [start: string, offset: number, kind: string])[] = [
  ['ustar\0', 257, 'a tar archive'],
  ['ustar  \0', 257, 'a tar archive'],
  ['PK\x03\x04', 0, 'a zip archive'],
  ['\x28\xb5\x2f\xfd', 0, 'compressed with zstd'],
  ['\xfd7zXZ', 0, 'compressed with xz'],
  ['BZh', 0, 'compressed with bzip2'],
];

const HEAD_BYTES = 512;

/** Calls `use` with the file or, if it is compressed with gzip, with a private temporary file that has its contents. */
export async function withUncompressed<T>(
  source: SourceFile,
  signal: AbortSignal,
  use: (source: SourceFile) => Promise<T>,
): Promise<T> {
  if (!(await checkedHead(source)).startsWith('\x1f\x8b')) return use(source);
  const directory = await mkdtemp(join(temporaryDirectory(), 'kvraft-'));
  try {
    const copy = { path: join(directory, 'input'), name: source.name };
    await pipeline(
      createReadStream(source.path),
      createGunzip(),
      createWriteStream(copy.path, { flags: 'wx' }),
      {
        signal,
      },
    ).catch((cause: NodeJS.ErrnoException) => {
      if (cause.code?.startsWith('Z_') !== true) failTemporaryWrite(cause);
      throw new KvraftError('INVALID_ARGUMENT', `cannot decompress ${source.name}: ${cause.message}`, {
        cause,
      });
    });
    await checkedHead(copy);
    return await use(copy);
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function checkedHead({ path, name }: SourceFile): Promise<string> {
  const head = (await buffer(createReadStream(path, { start: 0, end: HEAD_BYTES - 1 }))).toString('latin1');
  const kind = ARCHIVES.find(([start, offset]) => head.startsWith(start, offset))?.[2];
  if (kind !== undefined) throw invalid(`${name} is ${kind}: unpack it first`);
  return head;
}
