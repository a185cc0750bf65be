import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { temporaryDirectory } from '../own-directories.ts';

const FILE_BYTES = 64 * 1_024 * 1_024;
const CHUNK_BYTES = 128 * 1_024;

/** Opens a temporary file for appending and reading. Without a name, it disappears even if the process is killed. */
export async function openUnnamedFile(): Promise<FileHandle> {
  const path = join(temporaryDirectory(), `kvraft-copy-${randomUUID()}`);
  const file = await open(path, 'ax+', 0o600);
  await unlink(path);
  return file;
}

/** A queue of bytes on disk, for one writer and one reader. The space of a file is freed once it has been read. */
export class Spool implements AsyncDisposable {
  readonly #files: { readonly handle: FileHandle; written: number; read: number }[] = [];
  readonly #fileBytes: number;

  constructor(fileBytes = FILE_BYTES) {
    this.#fileBytes = fileBytes;
  }

  get unreadBytes(): number {
    return this.#files.reduce((sum, { written, read }) => sum + written - read, 0);
  }

  async write(bytes: Uint8Array): Promise<void> {
    let last = this.#files.at(-1);
    if (last === undefined || last.written >= this.#fileBytes)
      this.#files.push((last = { handle: await openUnnamedFile(), written: 0, read: 0 }));
    await last.handle.appendFile(bytes);
    last.written += bytes.length;
  }

  /** Resolves with null if everything that was written has been read. A read of the same size as a write returns all of it. */
  async read(bytesMax = CHUNK_BYTES): Promise<Buffer | null> {
    const [first] = this.#files;
    if (first === undefined || first.read === first.written) return null;
    const buffer = Buffer.allocUnsafe(Math.min(bytesMax, first.written - first.read));
    const { bytesRead } = await first.handle.read({ buffer, position: first.read });
    first.read += bytesRead;
    if (first.read === first.written && first.written >= this.#fileBytes)
      await this.#files.shift()?.handle.close();
    return buffer.subarray(0, bytesRead);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, undefined> {
    for (let chunk = await this.read(); chunk !== null; chunk = await this.read()) yield chunk;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { handle } of this.#files.splice(0)) await handle.close();
  }
}
