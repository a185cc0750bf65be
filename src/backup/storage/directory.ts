import { createReadStream, statSync } from 'node:fs';
import { open, readdir, rename, rm, unlink, type FileHandle } from 'node:fs/promises';
import { sep } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { hasCode, isSystemError } from '../../common/errors.ts';
import { partialName } from '../../common/output-files.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { Chunks, Storage, StoredObject } from './storage.ts';

const CHUNK_BYTES = 1024 * 1024;

/** Stores objects as files. Each is written as `<name>.partial`, and renamed once it is complete and synced. */
export class DirectoryStorage implements Storage {
  readonly prefix: string;
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
    this.prefix = directory === '.' ? '' : directory.endsWith(sep) ? directory : directory + sep;
  }

  async *list(after = ''): AsyncGenerator<StoredObject> {
    for (const name of (await readdir(this.#directory)).filter((each) => each > after).sort()) {
      const stats = statSync(this.prefix + name, { throwIfNoEntry: false });
      if (stats?.isFile()) yield { name, bytes: stats.size, modifiedAtMs: stats.mtimeMs };
    }
  }

  async *read(name: string): Chunks {
    try {
      yield* createReadStream(this.prefix + name, { highWaterMark: CHUNK_BYTES });
    } catch (error) {
      throw withPath(error, this.prefix + name);
    }
  }

  async write(name: string, chunks: Chunks): Promise<void> {
    const file = this.prefix + name;
    const partial = partialName(file);
    let handle: FileHandle | undefined;
    try {
      await rm(partial, { force: true });
      handle = await open(partial, 'wx', PRIVATE_FILE);
      for await (const chunk of chunks) await handle.appendFile(chunk);
      await handle.sync();
      await handle.close();
      handle = undefined;
      await rename(partial, file);
      nodeVfs.syncDirectory(this.#directory);
    } catch (error) {
      // A failed cleanup must not hide why the write failed.
      await handle?.close().catch(() => undefined);
      await rm(partial, { force: true }).catch(() => undefined);
      throw withPath(error, file);
    }
  }

  async remove(name: string): Promise<void> {
    // After EPERM, `rm` treats the file as a directory, and reports ENOTDIR instead.
    await unlink(this.prefix + name).catch((error: unknown) => {
      if (!hasCode(error, 'ENOENT')) throw error;
    });
  }
}

/** Node.js omits the path from the errors of an open file, such as ENOSPC. */
function withPath(error: unknown, path: string): unknown {
  if (error instanceof Error && isSystemError(error) && !('path' in error)) error.message += ` '${path}'`;
  return error;
}
