import { appendFile, open, rename, rm, type FileHandle } from 'node:fs/promises';
import { dirname } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { nodeVfs } from '../../replication/wal/node-vfs.ts';
import { isSpecial, partialName } from '../client/export-file.ts';
import type { ClientSession } from '../client/session.ts';

/** The destination of a backup. */
export interface BackupTarget {
  /** True if a new attempt can replace a failed one. */
  readonly mayBegin: boolean;
  /** Starts an attempt and discards any earlier output. */
  begin(): Promise<void>;
  write(bytes: Uint8Array): Promise<void>;
  /** Completes the backup. */
  finish(): Promise<void>;
  /** Removes an incomplete backup if possible. Never rejects: the caller reports why the backup failed. */
  discard(): Promise<void>;
}

/**
 * A file target writes to `<file>.partial` and renames it once it is complete and synced. Pipes are written directly.
 */
export function targetOf(file: string, session: ClientSession): BackupTarget {
  if (file === '-') return new StreamTarget((bytes) => session.write(bytes));
  if (!isSpecial(file)) return new FileTarget(file);
  return new StreamTarget((bytes) => appendFile(file, bytes));
}

/** A target whose output cannot be discarded once it is written. */
class StreamTarget implements BackupTarget {
  readonly #write: (bytes: Uint8Array) => Promise<void>;
  mayBegin = true;

  constructor(write: (bytes: Uint8Array) => Promise<void>) {
    this.#write = write;
  }

  write(bytes: Uint8Array): Promise<void> {
    this.mayBegin = false;
    return this.#write(bytes);
  }

  begin(): Promise<void> {
    return Promise.resolve();
  }

  finish(): Promise<void> {
    return Promise.resolve();
  }

  discard(): Promise<void> {
    return Promise.resolve();
  }
}

class FileTarget implements BackupTarget {
  readonly mayBegin = true;
  readonly #file: string;
  readonly #partial: string;
  #handle: FileHandle | null = null;

  constructor(file: string) {
    this.#file = file;
    this.#partial = partialName(file);
  }

  async begin(): Promise<void> {
    await this.#removePartial();
    this.#handle = await open(this.#partial, 'wx', PRIVATE_FILE);
  }

  async write(bytes: Uint8Array): Promise<void> {
    await this.#handle?.appendFile(bytes);
  }

  async finish(): Promise<void> {
    await this.#handle?.sync();
    await this.#handle?.close();
    this.#handle = null;
    await rename(this.#partial, this.#file);
    nodeVfs.syncDirectory(dirname(this.#file));
  }

  discard(): Promise<void> {
    return this.#removePartial().catch(() => undefined);
  }

  async #removePartial(): Promise<void> {
    // Ignore errors from closing the file, because its content is being discarded.
    await this.#handle?.close().catch(() => undefined);
    this.#handle = null;
    await rm(this.#partial, { force: true });
  }
}
