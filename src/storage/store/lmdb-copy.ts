import fs from 'node:fs';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { nodeVfs } from '../wal/node-vfs.ts';
import { sortedRecords } from './batch-format.ts';
import { EnvWriter } from './env-writer.ts';
import { allocate } from './lmdb-held-space.ts';
import type { Env } from './lmdb-env.ts';
import { DATA_FILE, dataFileBytes, LOCK_FILE } from './lmdb-file.ts';
import type { StateKey } from './store.ts';

/** The bytes copied per step. A checkpoint waits for at most one step. */
const STEP_BYTES = 1024 * 1024;

/** The directory in which the environment in `directory` is copied. */
const copyOf = (directory: string): string => `${directory}/copy`;

/** Removes an unfinished copy. */
export const removeCopy = (directory: string): void =>
  fs.rmSync(copyOf(directory), { recursive: true, force: true });

/** Returns an empty directory for a copy. */
export function beginCopy(directory: string): string {
  removeCopy(directory);
  fs.mkdirSync(copyOf(directory), PRIVATE_DIRECTORY);
  return copyOf(directory);
}

/**
 * A copy of an environment without its free pages. LMDB never shrinks a file, so the copy replaces it.
 *
 * The writer thread copies the entries in key order, between checkpoints, and repeats each checkpoint in the part that
 * it has copied. That part therefore always equals the original. Until `replaceWithCopy`, a crash leaves the original unchanged.
 */
export class EnvCopy {
  readonly #writer: EnvWriter;
  /** All keys below this one have been copied. */
  #next: StateKey = '';

  constructor(directory: string, openEnv: (directory: string) => Env) {
    const copy = beginCopy(directory);
    this.#writer = new EnvWriter(copy, openEnv(copy));
  }

  /** Copies more entries. Returns true once the copy is complete and durable. */
  async step(original: EnvWriter): Promise<boolean> {
    const records = original.read(this.#next, STEP_BYTES);
    const last = records.at(-1);
    if (last === undefined) {
      await this.#writer.write([], original.position());
      return true;
    }
    await this.#writer.writeInParts(records, null);
    this.#next = `${last.key}\0`;
    return false;
  }

  /** Repeats a write that succeeded in the original. */
  repeat(chunks: readonly Uint8Array[]): Promise<void> {
    const records = sortedRecords(chunks).filter(({ key }) => key < this.#next);
    return this.#writer.writeInParts(records, null);
  }

  close(): Promise<void> {
    return this.#writer.close();
  }
}

/** Extends a closed copy by the space that its original holds for new pages. */
export const holdInCopy = (directory: string, bytes: number): void =>
  allocate({ path: `${copyOf(directory)}/${DATA_FILE}`, bytes: dataFileBytes(copyOf(directory)) + bytes });

/**
 * Puts a closed copy in the place of the original, whose readers continue to see the old file. The lock file is replaced too,
 * because the library identifies an environment by it. If this throws, the directory must not be written to again.
 */
export function replaceWithCopy(directory: string): void {
  for (const name of [DATA_FILE, LOCK_FILE])
    fs.renameSync(`${copyOf(directory)}/${name}`, `${directory}/${name}`);
  nodeVfs.syncDirectory(directory);
}
