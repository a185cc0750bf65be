import { existsSync } from 'node:fs';
import { open, rename, rm, truncate, type FileHandle } from 'node:fs/promises';
import { parseLine } from '../../api/export/load-line.ts';
import type { ExportedCollection } from '../../api/transfer/export.ts';
import { writeOf } from '../../api/transfer/load.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { isSpecial, partialName } from '../../common/output-files.ts';
import { readLines } from './line-reader.ts';

const BUFFER_BYTES = 256 * 1024;

/** The destination of an export. */
export interface ExportTarget {
  /** The last key written by the interrupted export that is being resumed. */
  readonly lastKey: string | null;
  /** The path of the partial file, or null if this target cannot be resumed. */
  readonly partial: string | null;
  write(line: string): Promise<void>;
  /** Completes the export. */
  finish(): Promise<void>;
  /** Closes an incomplete export so that it can be resumed. */
  leave(): Promise<void>;
}

/**
 * Writes to `<file>.partial` and renames it when the export is complete. Special files, such as pipes and
 * `/dev/stdout`, are written directly.
 */
export class ExportFile implements ExportTarget {
  readonly #file: string;
  readonly #handle: FileHandle;
  readonly lastKey: string | null;
  readonly partial: string | null;
  #lines: string[] = [];
  #bytes = 0;

  private constructor(
    file: string,
    partial: string | null,
    handle: FileHandle,
    lastKey: string | null = null,
  ) {
    this.#file = file;
    this.partial = partial;
    this.#handle = handle;
    this.lastKey = lastKey;
  }

  /** With `resume`, appends to the partial file of an earlier export. Its keys lack the prefix `base`. */
  static async open(file: string, resume: boolean, base = ''): Promise<ExportFile> {
    if (isSpecial(file)) return new ExportFile(file, null, await open(file, 'w'));
    const partial = partialName(file);
    if (!resume || !existsSync(partial)) {
      await rm(partial, { force: true });
      return new ExportFile(file, partial, await open(partial, 'wx', PRIVATE_FILE));
    }
    let offset = 0;
    let lastKey: string | null = null;
    for await (const line of readLines({ path: partial, name: partial }, 0, 1, { skipsPartialLine: true })) {
      const operation = writeOf(parseLine(line, partial, base));
      // An incomplete collection is exported again.
      if (operation?.op === 'collection' && operation.hasMore) continue;
      if (operation !== null) lastKey = operation.key;
      offset = line.endOffset;
    }
    await truncate(partial, offset);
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

/** The complete collections in the partial file of an export. */
export async function* collectionsIn(
  partial: string,
  base: string,
): AsyncGenerator<ExportedCollection, undefined> {
  for await (const line of readLines({ path: partial, name: partial }, 0, 1)) {
    const operation = writeOf(parseLine(line, partial, base));
    if (operation?.op !== 'collection' || operation.hasMore) continue;
    const { version } = JSON.parse(line.text) as ExportedCollection;
    yield { key: operation.key, version };
  }
}
