import { orNull } from '../../base/or-null.ts';
import type { Vfs } from '../wal/vfs.ts';
import { SPARE_FILES, type Allocation } from './lmdb-held-space.ts';

const VALUES_PREFIX = 'values-';
/** Earlier releases take spares for value files that a crash has left, and remove them. */
const PREFIX = `${VALUES_PREFIX}spare-`;
/** A smaller file is not worth keeping. */
const FILE_BYTES_MIN = 256 * 1024;

export const isSpare = (name: string): boolean => name.startsWith(PREFIX);

/** A full disk drops the history, so only value files need spares. */
export const needsSpares = (name: string): boolean => name.startsWith(VALUES_PREFIX);

/** Files that only hold disk space. On a full disk, new files take their blocks, and removed files take their place. */
export class SpareFiles {
  readonly #vfs: Vfs;
  readonly #directory: string;
  /** Largest first. */
  #files: Allocation[] = [];
  #lastNumber = 0;

  constructor(vfs: Vfs, directory: string) {
    this.#vfs = vfs;
    this.#directory = directory;
    if (vfs.exists(directory)) for (const name of vfs.list(directory)) this.add(`${directory}/${name}`);
  }

  get sizes(): number[] {
    return this.#files.map(({ bytes }) => bytes);
  }

  get bytes(): number {
    return this.#files.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Adopts the file at this path if it exists and has the name of a spare. */
  add(path: string): void {
    const start = `${this.#directory}/${PREFIX}`;
    if (!path.startsWith(start)) return;
    this.#lastNumber = Math.max(this.#lastNumber, Number(path.slice(start.length)) || 0);
    const bytes = orNull(() => this.#sizeOf(path)) ?? 0;
    if (bytes < FILE_BYTES_MIN) orNull(() => this.#vfs.remove(path));
    else this.#files = [...this.#files, { path, bytes }].sort((a, b) => b.bytes - a.bytes);
  }

  /** Returns the next file to create, or null if the spares already take about this much. */
  missing(totalBytes: number): Allocation | null {
    const bytes = Math.ceil(totalBytes / SPARE_FILES);
    return totalBytes - this.bytes > bytes / 2 ? { path: this.#newPath(), bytes } : null;
  }

  /** Turns a file that nothing uses into a spare. Returns false if it stays where it is. */
  keep(path: string): boolean {
    const spare = this.#newPath();
    const isKept = this.#rename(path, spare);
    if (isKept) this.add(spare);
    return isKept;
  }

  /** Moves the largest spare to this path, with its old content. Returns false if there is none, or if that fails. */
  takeAs(path: string): boolean {
    const [spare] = this.#files;
    if (spare === undefined) return false;
    const isTaken = this.#rename(spare.path, path);
    // A spare that has been deleted from outside would otherwise be tried forever.
    if (isTaken || !this.#vfs.exists(spare.path)) this.#files.shift();
    return isTaken;
  }

  /** Gives up the smallest files that are not needed to hold this much, and returns their paths. */
  takeSurplus(totalBytes: number): string[] {
    let keptBytes = 0;
    const count = this.#files.findIndex(({ bytes }) => (keptBytes += bytes) - bytes >= totalBytes);
    return count < 0 ? [] : this.#files.splice(count).map(({ path }) => path);
  }

  /**
   * Makes the file's current name durable first. A power failure could otherwise restore an earlier name, which the last checkpoint
   * may list, for a file that has been overwritten since. The sync blocks, but only a full disk needs it.
   */
  #rename(from: string, to: string): boolean {
    try {
      this.#vfs.syncDirectory(this.#directory);
      this.#vfs.rename(from, to);
      return true;
    } catch {
      return false;
    }
  }

  #sizeOf(path: string): number {
    const reader = this.#vfs.openReader(path);
    try {
      return reader.size();
    } finally {
      reader.close();
    }
  }

  #newPath(): string {
    return `${this.#directory}/${PREFIX}${++this.#lastNumber}`;
  }
}
