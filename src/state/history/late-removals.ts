/** Removals are counted in groups of about this size, which bounds both the memory and the error. */
const GROUP_BYTES = 64 * 1024;

export interface RemovedBytes {
  /** The size of the history entries. */
  entryBytes: number;
  /** The size of their values in value files. */
  retainedBytes: number;
}

interface Group extends RemovedBytes {
  /** The position of the first entry. Other entries may lie between those of a group. */
  readonly position: number;
  /** No record of the group is visible at this version or later. */
  hiddenAt: number;
}

/**
 * Measures the history entries that remove the records that a large deletion or a flush has hidden. They follow the deletion, mixed
 * with other changes, but no version from the deletion on has their keys. So they count as compacted once the deletion is.
 *
 * The result can be too low, but not too high. Removals from before a restart are not counted.
 */
export class LateRemovals {
  /** The version of the latest change that may have hidden records. */
  hiddenAt = 0;
  readonly #groups: Group[] = [];

  add(position: number, entryBytes: number, retainedBytes: number): void {
    const { hiddenAt } = this;
    const last = this.#groups.at(-1);
    if (last === undefined || last.entryBytes + last.retainedBytes >= GROUP_BYTES)
      return void this.#groups.push({ position, hiddenAt, entryBytes, retainedBytes });
    last.hiddenAt = hiddenAt;
    last.entryBytes += entryBytes;
    last.retainedBytes += retainedBytes;
  }

  /** The removals from a position on whose records were already hidden at a version. */
  measure(from: number, version: number): RemovedBytes {
    const sum = { entryBytes: 0, retainedBytes: 0 };
    for (const { position, hiddenAt, entryBytes, retainedBytes } of this.#groups) {
      if (position < from || hiddenAt > version) continue;
      sum.entryBytes += entryBytes;
      sum.retainedBytes += retainedBytes;
    }
    return sum;
  }

  dropBefore(start: number): void {
    this.#groups.splice(0, this.#groups.findLastIndex(({ position }) => position < start) + 1);
  }

  /** Starts again, for a history that was replaced at this version. */
  reset(version: number): void {
    this.#groups.length = 0;
    this.hiddenAt = version;
  }
}
