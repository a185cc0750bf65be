/**
 * Limits the memory that the loaded pages of one request take, across all its collections. Unchanged pages are dropped, and loaded again
 * if they are needed. Changed pages are spilled: they are stored before the request commits, and removed again if it does not.
 *
 * Spilling assigns page numbers and collection ids, and a dropped page is charged again, so these counts must depend only on what the request does, never on a cache.
 */
import { TooManyChanges } from './aborted.ts';

/** A collection, as far as its memory is concerned. */
export interface PageHolder {
  dropUnchanged(): void;
  /** If it has saved a page since the last spill: stores the changed pages that no committed page refers to, and drops them. */
  spill(): void;
  /** Releases its pages. Unless the collection has been committed, this undoes their changes and removes the spilled ones. */
  end(): void;
}

/** The limit for unchanged pages, as a share of that for changed ones. */
const UNCHANGED_SHARE = 1 / 2;

/** By default, a smaller page does not go to a value file, and so stays in memory until the next checkpoint. */
const FILED_PAGE_BYTES_MIN = 1024;
/** The memory of the reference to a page in a value file. */
const REFERENCE_BYTES = 256;

export class WorkingSet {
  /** False for a read-only request, which must not write to the storage. */
  canSpill = false;
  /** The approximate memory of the pages that have changed since the last spill. */
  changedBytes = 0;
  /** The approximate memory that spilling has freed. */
  spilledBytes = 0;
  /** The `ChangeLimit` of the request, and the size of the committed pages that it has moved to new numbers. */
  changeBytesMax = Infinity;
  relocatedBytes = 0;
  /** The approximate memory of the pages that have been loaded since they were last dropped. */
  loadedBytes = 0;
  hasSpilled = false;
  /** The collections that have used pages, in the order in which they began. */
  #holders: PageHolder[] | null = null;

  /** Call this once per request for each holder. */
  add(holder: PageHolder): void {
    if (this.#holders === null) this.#holders = [holder];
    else this.#holders.push(holder);
  }

  spilled(pageBytes: number): void {
    if (pageBytes >= FILED_PAGE_BYTES_MIN) this.spilledBytes += pageBytes - REFERENCE_BYTES;
  }

  /** Such a page can reach the disk before the request ends, so the limit cannot wait until then. */
  relocated(pageBytes: number): void {
    this.relocatedBytes += pageBytes;
    if (this.relocatedBytes > this.changeBytesMax) throw new TooManyChanges(this.changeBytesMax);
  }

  /** Call this only between operations on trees. */
  shrink(bytesMax: number): void {
    if (this.loadedBytes > UNCHANGED_SHARE * bytesMax) {
      for (const holder of this.#holders ?? []) holder.dropUnchanged();
      this.loadedBytes = 0;
    }
    if (this.canSpill && this.changedBytes > bytesMax) this.#spill();
  }

  /** Call this when a request has been committed or discarded. */
  end(): void {
    if (this.#holders !== null) for (const holder of this.#holders) holder.end();
    this.#holders = null;
    this.hasSpilled = false;
    this.loadedBytes = this.changedBytes = this.spilledBytes = this.relocatedBytes = 0;
  }

  #spill(): void {
    this.hasSpilled = true;
    for (const holder of this.#holders ?? []) holder.spill();
    this.changedBytes = 0;
  }
}
