import fs from 'node:fs';
import { KvraftError } from '../../common/errors.ts';
import { PRIVATE_FILE, PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { nodeVfs } from '../wal/node-vfs.ts';
import { checkDataFile, DATA_FILE } from './lmdb-file.ts';
import { parsePointer, POINTER, pointerText } from './pointer.ts';

/**
 * The directory of a state. Each subdirectory holds one LMDB environment, and the pointer file names the
 * current one. Any others are crash leftovers or a snapshot that is being received.
 */
export class LmdbDirectory {
  readonly #directory: string;
  #lastNumber = 0;

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** Returns the name of the current environment, or null in a new directory. Throws `STORE_DAMAGED`. */
  current(): string | null {
    const pointer = this.path(POINTER);
    if (!fs.existsSync(pointer)) {
      const orphan = this.#states().find((name) => name !== FIRST_STATE);
      if (orphan === undefined) return null;
      throw this.missingPointer(orphan);
    }
    const name = parsePointer(fs.readFileSync(pointer), pointer);
    const data = `${this.path(name)}/${DATA_FILE}`;
    if (!fs.existsSync(data)) {
      throw new KvraftError('STORE_DAMAGED', `${data}, which ${POINTER} names, is missing`);
    }
    return name;
  }

  /**
   * Creates the directory for the first environment, which may already exist after a crash before the pointer
   * was written.
   */
  createFirst(): string {
    const path = this.path(FIRST_STATE);
    fs.mkdirSync(path, { recursive: true, mode: PRIVATE_DIRECTORY });
    try {
      checkDataFile(path);
    } catch {
      // Power failed while the file was being created, so it holds nothing that was acknowledged.
      fs.rmSync(`${path}/${DATA_FILE}`);
    }
    return FIRST_STATE;
  }

  /** Removes all other environments and any prepared pointers. */
  removeLeftovers(current: string): void {
    this.#lastNumber = Number(current.slice(STATE_PREFIX.length));
    for (const name of fs.readdirSync(this.#directory)) {
      if (name !== current && (name.startsWith(STATE_PREFIX) || name.startsWith(`${POINTER}.`))) {
        fs.rmSync(this.path(name), { recursive: true, force: true });
      }
    }
  }

  nextName(): string {
    this.#lastNumber++;
    return `${STATE_PREFIX}${this.#lastNumber}`;
  }

  path(name: string): string {
    return `${this.#directory}/${name}`;
  }

  /**
   * Syncs the environment's directory entries and writes its pointer file under a temporary name. Allocating
   * the pointer now means that the switch needs no disk space.
   */
  preparePointer(name: string): void {
    nodeVfs.syncDirectory(this.path(name));
    const file = fs.openSync(this.path(`${POINTER}.${name}`), 'w', PRIVATE_FILE);
    try {
      fs.writeFileSync(file, pointerText(name));
      fs.fsyncSync(file);
    } finally {
      fs.closeSync(file);
    }
    nodeVfs.syncDirectory(this.#directory);
  }

  /** Durably makes the prepared pointer the current one. */
  switchPointer(name: string): void {
    fs.renameSync(this.path(`${POINTER}.${name}`), this.path(POINTER));
    nodeVfs.syncDirectory(this.#directory);
  }

  /** Removes a prepared pointer. If that fails, `removeLeftovers` removes it at the next start. */
  discardPointer(name: string): void {
    try {
      fs.rmSync(this.path(`${POINTER}.${name}`), { force: true });
    } catch {
      // Ignore the error: a leftover prepared pointer is never read.
    }
  }

  /** The error for a state without a pointer file. The store refuses to guess which data it may delete. */
  missingPointer(name: string): KvraftError {
    return new KvraftError(
      'STORE_DAMAGED',
      `${this.path(POINTER)} is missing, but ${this.path(name)} exists: ` +
        `restore it from a backup, or rebuild this server from the others`,
    );
  }

  #states(): string[] {
    if (!fs.existsSync(this.#directory)) return [];
    return fs.readdirSync(this.#directory).filter((name) => name.startsWith(STATE_PREFIX));
  }
}

const STATE_PREFIX = 'state-';
const FIRST_STATE = `${STATE_PREFIX}1`;
