import { existsSync, statSync } from 'node:fs';
import { open, rename, rm, truncate, type FileHandle } from 'node:fs/promises';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import type { BatchOperation } from '../../client/index.ts';
import { operationOf, readLines } from './line-reader.ts';

const BUFFER_BYTES = 256 * 1024;

/** Where the lines of an export go. */
export interface ExportTarget {
  /** The last key that it has from an export that was interrupted. */
  readonly lastKey: Uint8Array | null;
  /** Where an interrupted export is to be found, if it can be gone on with. */
  readonly partial: string | null;
  write(line: string): Promise<void>;
  /** The export is complete. */
  finish(): Promise<void>;
  /** It is not, and may be gone on with. */
  leave(): Promise<void>;
}

/**
 * A file that has its name only once it is complete; until then it is called `….partial`. What is no regular file, as a pipe
 * or `/dev/stdout`, is written to as it is.
 */
export class ExportFile implements ExportTarget {
  readonly #file: string;
  readonly #handle: FileHandle;
  readonly lastKey: Uint8Array | null;
  readonly partial: string | null;
  #lines: string[] = [];
  #bytes = 0;

  private constructor(
    file: string,
    partial: string | null,
    handle: FileHandle,
    lastKey: Uint8Array | null = null,
  ) {
    this.#file = file;
    this.partial = partial;
    this.#handle = handle;
    this.lastKey = lastKey;
  }

  /** `resume`: goes on behind what an export before has left. */
  static async open(file: string, resume: boolean): Promise<ExportFile> {
    if (isSpecial(file)) return new ExportFile(file, null, await open(file, 'w'));
    const partial = partialName(file);
    if (!resume || !existsSync(partial)) {
      await rm(partial, { force: true });
      return new ExportFile(file, partial, await open(partial, 'wx', PRIVATE_FILE));
    }
    let offset = 0;
    let last: BatchOperation | null = null;
    for await (const line of readLines({ path: partial, name: partial }, 0, 1, { skipsPartialLine: true })) {
      last = operationOf(line, partial) ?? last;
      offset = line.endOffset;
    }
    await truncate(partial, offset);
    const lastKey = last === null ? null : Buffer.from(last.key);
    return new ExportFile(file, partial, await open(partial, 'a'), lastKey);
  }

  async write(line: string): Promise<void> {
    this.#lines.push(line);
    this.#bytes += line.length;
    if (this.#bytes >= BUFFER_BYTES) await this.#append();
  }

  async finish(): Promise<void> {
    await this.#append();
    if (this.partial !== null) {
      await this.#handle.sync();
      await rename(this.partial, this.#file);
    }
    await this.#handle.close();
  }

  async leave(): Promise<void> {
    await this.#append();
    await this.#handle.close();
  }

  async #append(): Promise<void> {
    const text = this.#lines.join('');
    this.#lines = [];
    this.#bytes = 0;
    await this.#handle.appendFile(text);
  }
}

/** A pipe, a terminal, a device. */
export function isSpecial(file: string): boolean {
  const stats = statSync(file, { throwIfNoEntry: false });
  return stats !== undefined && !stats.isFile() && !stats.isDirectory();
}

export const partialName = (file: string): string => `${file}.partial`;
