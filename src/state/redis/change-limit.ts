/**
 * Limits what the Redis requests of one log entry change, so that its checkpoint fits on the disks (docs/adr/0042-space-reserve.md).
 * The size of a request does not show that: removing one member can rewrite two pages. New keys and pages do not count, because
 * the reserve limits new data. The leader sets the limit with an expire command, and the counts are replicated behavior.
 */
import type { StateStorage } from '../../storage/store/store.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';
import { TooManyChanges } from './aborted.ts';
import { Collection } from './collection.ts';
import type { Database } from './database.ts';

/** A changed key has a record, and possibly an entry in an index. */
const KEY_COPIES = 2;
/** What a key or a page takes in a checkpoint besides its own bytes. */
const OVERHEAD_BYTES = 32;
/** A request that changes this many keys and pages may concern only one element, so it could not be split. */
const INDIVISIBLE_CHANGES_MAX = 32;

export class ChangeLimit {
  /** The limit that this server sets if it leads. No command depends on it. */
  wantedBytes = Infinity;
  /** 0 stands for no limit, here and in commands. */
  readonly #stored: MetadataEntry<number>;
  #entryBytes = 0;
  /** The pages that `#entryBytes` is known to include, by the id of their collection. */
  readonly #entryPages = new Map<number, Set<number>>();

  constructor(storage: StateStorage, hash: StateHash) {
    this.#stored = new MetadataEntry(storage, hash, 'changeLimit');
  }

  get bytesMax(): number {
    return this.#stored.value || Infinity;
  }

  /** The limit for the leader's next expire command, or null if the current one can stay. */
  get due(): number | null {
    const wanted = this.wantedBytes === Infinity ? 0 : this.wantedBytes;
    return wanted === (this.#stored.value ?? 0) ? null : wanted;
  }

  set(bytesMax: number): void {
    this.#stored.value = bytesMax;
  }

  load(): void {
    this.#stored.load();
  }

  beginEntry(): void {
    this.#entryBytes = 0;
    if (this.#entryPages.size > 0) this.#entryPages.clear();
  }

  /** Decides on a request that has run, but is not committed yet. It is aborted if it fits into no entry. */
  admit(db: Database): 'admitted' | 'deferred' | TooManyChanges {
    const { relocatedBytes, changeBytesMax: bytesMax } = db.work.workingSet;
    if (bytesMax === Infinity) return 'admitted';
    // Requests that share their pages, as on a queue, fit many times. Finding them is worth its cost only in a large entry.
    const sharesPages = this.#entryBytes > bytesMax / 2;
    let bytes = relocatedBytes;
    let changes = 0;
    let sharedBytes = 0;
    for (const { isChanged, key, record, type, value } of db.slots) {
      if (!isChanged || record === undefined) continue;
      bytes += KEY_COPIES * key.length + OVERHEAD_BYTES;
      changes++;
      if (type === null || !(value instanceof Collection)) continue;
      for (const page of value.changedPages) {
        const pageBytes = value.rewrittenBytesOf(page) + OVERHEAD_BYTES;
        bytes += pageBytes;
        changes++;
        if (sharesPages && this.#repeats(value.id, page)) sharedBytes += pageBytes;
      }
    }
    if (bytes > bytesMax && changes > INDIVISIBLE_CHANGES_MAX) return new TooManyChanges(bytesMax);
    const isFirst = this.#entryBytes === 0;
    // A deferred request counts too, because `#entryPages` has its pages now.
    this.#entryBytes += bytes - sharedBytes;
    return isFirst || bytes === 0 || this.#entryBytes <= bytesMax ? 'admitted' : 'deferred';
  }

  /** Records a page, and returns whether it was recorded before. */
  #repeats(id: number, page: number): boolean {
    const pages = this.#entryPages.get(id) ?? new Set();
    this.#entryPages.set(id, pages);
    return pages.size === pages.add(page).size;
  }
}
