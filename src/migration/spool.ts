import { randomUUID } from 'node:crypto';
import { open, unlink, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { failTemporaryWrite, temporaryDirectory } from '../common/own-directories.ts';

const FILE_BYTES = 64 * 1_024 * 1_024;
const CHUNK_BYTES = 128 * 1_024;

/** Opens a temporary file for appending and reading. Without a name, it disappears even if the process is killed. */
export async function openUnnamedFile(): Promise<FileHandle> {
  const path = join(temporaryDirectory(), `kvraft-copy-${randomUUID()}`);
  const file = await open(path, 'ax+', 0o600).catch(failTemporaryWrite);
  await unlink(path);
  return file;
}

/** A queue of bytes on disk, for one writer and one reader. The space of a file is freed once it has been read. */
export class Spool implements AsyncDisposable {
  /** A sealed file gets no more bytes. */
  readonly #files: { readonly handle: FileHandle; written: number; read: number; isSealed: boolean }[] = [];
  readonly #fileBytes: number;

  constructor(fileBytes = FILE_BYTES) {
    this.#fileBytes = fileBytes;
  }

  get unreadBytes(): number {
    return this.#files.reduce((sum, { written, read }) => sum + written - read, 0);
  }

  /** If this rejects with `TemporaryDirectoryFull`, nothing was added. */
  async write(bytes: Uint8Array): Promise<void> {
    let last = this.#files.at(-1);
    if (last === undefined || last.isSealed)
      this.#files.push((last = { handle: await openUnnamedFile(), written: 0, read: 0, isSealed: false }));
    try {
      await last.handle.appendFile(bytes);
    } catch (error) {
      // The file may end with a part of the bytes, and its own size may be what fills the disk.
      last.isSealed = true;
      await this.#freeReadFiles();
      failTemporaryWrite(error);
    }
    last.written += bytes.length;
    last.isSealed = last.written >= this.#fileBytes;
  }

  /** Resolves with null if everything that was written has been read. A read of the same size as a write returns all of it. */
  async read(bytesMax = CHUNK_BYTES): Promise<Buffer | null> {
    const [first] = this.#files;
    if (first === undefined || first.read === first.written) return null;
    const buffer = Buffer.allocUnsafe(Math.min(bytesMax, first.written - first.read));
    const { bytesRead } = await first.handle.read({ buffer, position: first.read });
    first.read += bytesRead;
    await this.#freeReadFiles();
    return buffer.subarray(0, bytesRead);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Buffer, undefined> {
    for (let chunk = await this.read(); chunk !== null; chunk = await this.read()) yield chunk;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { handle } of this.#files.splice(0)) await handle.close();
  }

  async #freeReadFiles(): Promise<void> {
    const finished = this.#files.filter(({ isSealed, read, written }) => isSealed && read === written);
    // A write that is opening a file holds a reference to this array.
    for (const file of finished) this.#files.splice(this.#files.indexOf(file), 1);
    for (const { handle } of finished) await handle.close();
  }
}
