/** Removals are counted in groups, whose size bounds the error. They grow from this size so as not to exceed this number. */
const GROUP_BYTES_MIN = 64 * 1024;
const GROUPS_MAX = 2_048;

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
  #groups: Group[] = [];
  #groupBytes = GROUP_BYTES_MIN;

  add(position: number, entryBytes: number, retainedBytes: number): void {
    this.#add(position, this.hiddenAt, entryBytes, retainedBytes);
    if (this.#groups.length < GROUPS_MAX) return;
    const groups = this.#groups;
    this.#fitGroupBytes();
    this.#groups = [];
    for (const group of groups)
      this.#add(group.position, group.hiddenAt, group.entryBytes, group.retainedBytes);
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
    this.#fitGroupBytes();
  }

  /** Starts again, for a history that was replaced at this version. */
  reset(version: number): void {
    this.dropBefore(Infinity);
    this.hiddenAt = version;
  }

  #add(position: number, hiddenAt: number, entryBytes: number, retainedBytes: number): void {
    const last = this.#groups.at(-1);
    if (last === undefined || last.entryBytes + last.retainedBytes >= this.#groupBytes)
      return void this.#groups.push({ position, hiddenAt, entryBytes, retainedBytes });
    last.hiddenAt = hiddenAt;
    last.entryBytes += entryBytes;
    last.retainedBytes += retainedBytes;
  }

  /** Chooses the size at which the current removals would take half of the groups. */
  #fitGroupBytes(): void {
    const { entryBytes, retainedBytes } = this.measure(0, Infinity);
    this.#groupBytes = Math.max(GROUP_BYTES_MIN, (2 * (entryBytes + retainedBytes)) / GROUPS_MAX);
  }
}
