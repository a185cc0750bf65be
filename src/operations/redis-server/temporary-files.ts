import { mkdirSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';

/** Runs `work` with an empty directory at this path, and deletes that afterwards. */
export async function withDirectory<T>(path: string, work: (path: string) => Promise<T>): Promise<T> {
  await rm(path, { recursive: true, force: true });
  mkdirSync(path, { mode: PRIVATE_DIRECTORY });
  try {
    return await work(path);
  } finally {
    await rm(path, { recursive: true, force: true });
  }
}

/** Runs `work` with its temporary files at this path, unless TMPDIR is set. Calls must not overlap. */
export function withTemporaryFiles<T>(path: string, work: () => Promise<T>): Promise<T> {
  const { TMPDIR: before } = process.env;
  return withDirectory(path, () => {
    process.env['TMPDIR'] ||= path;
    return work();
  }).finally(() => {
    if (before === undefined) delete process.env['TMPDIR'];
    else process.env['TMPDIR'] = before;
  });
}
