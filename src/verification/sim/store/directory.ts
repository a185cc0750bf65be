import { KvraftError } from '../../../common/errors.ts';
import type { Vfs } from '../../../storage/wal/vfs.ts';
import { parsePointer, POINTER, pointerText } from '../../../storage/store/pointer.ts';

/** The directory of the simulated store. A pointer file names the current state file; all others are leftovers. */
export class SimDirectory {
  readonly #vfs: Vfs;
  readonly #directory: string;
  #lastNumber: number;

  /** Opens the directory and removes any leftovers of a crash. */
  constructor(vfs: Vfs, directory: string) {
    this.#vfs = vfs;
    this.#directory = directory;
    vfs.makeDirectory(directory);
    const current = this.current();
    for (const name of vfs.list(directory)) {
      if (name !== POINTER && name !== current) vfs.remove(this.path(name));
    }
    this.#lastNumber = current === null ? 0 : Number(/\d+/.exec(current)?.[0] ?? 0);
  }

  /** Returns the name of the current state file, or null in a new directory. */
  current(): string | null {
    if (!this.#vfs.exists(this.path(POINTER))) return null;
    const name = parsePointer(this.#vfs.readFile(this.path(POINTER)), this.path(POINTER));
    if (!this.#vfs.exists(this.path(name))) {
      throw new KvraftError('STORE_DAMAGED', `${this.path(name)}, which ${POINTER} names, is missing`);
    }
    return name;
  }

  nextName(): string {
    this.#lastNumber++;
    return `state-${this.#lastNumber}`;
  }

  path(name: string): string {
    return `${this.#directory}/${name}`;
  }

  /** Writes a pointer to a synced file, under a temporary name. */
  preparePointer(name: string): void {
    const file = this.#vfs.open(this.path(`${POINTER}.${name}`), true);
    try {
      file.writeSync([Buffer.from(pointerText(name))], 0);
      file.syncSync();
    } finally {
      file.close();
    }
    // Sync before the rename, because directory entries may become durable in any order.
    this.#vfs.syncDirectory(this.#directory);
  }

  /** Durably makes the prepared pointer the current one. */
  switchPointer(name: string): void {
    this.#vfs.rename(this.path(`${POINTER}.${name}`), this.path(POINTER));
    this.#vfs.syncDirectory(this.#directory);
  }

  /** Removes an unreferenced file and its prepared pointer. */
  remove(name: string): void {
    for (const path of [this.path(`${POINTER}.${name}`), this.path(name)]) {
      if (this.#vfs.exists(path)) this.#vfs.remove(path);
    }
  }
}
