import type { RangeEntry, RangePage, RangeQuery } from '../../../state/keys/range.ts';
import { prefixEnd } from '../../../api/transaction.ts';

/** Bounds on the keys fetched per read. The batch stays small while the scan skips folders, and grows otherwise. */
const READ_MIN = 4;
const READ_MAX = 256;
/** Starting a read costs about as much as fetching this many keys. */
const SEEK_COST = 16;
/** A page ends after about this many fetched keys. The count of its last folder is completed first. */
export const PAGE_COST_MAX = 50_000;

export interface FolderQuery {
  /** The key prefix. A folder name ends at the first delimiter after the prefix. */
  readonly prefix: string;
  readonly delimiters: readonly string[];
  readonly start: string;
  /** The maximum number of keys and folders combined. */
  readonly limit: number;
  /** The size limit for the keys outside any folder, including their values. */
  readonly bytesMax: number;
  /** Leaves out either the folders or the keys outside them. */
  readonly only: 'keys' | 'folders' | undefined;
  /** Counts the keys of each folder, up to this number. */
  readonly countMax: number | undefined;
}

export interface Folder {
  readonly prefix: string;
  count: number;
}

/**
 * Builds a page of keys, collapsing all keys that share a prefix up to a delimiter into one folder. The scan
 * skips the keys that it need not count, so the size of a folder does not affect the cost.
 */
export class FolderScan {
  readonly entries: RangeEntry[] = [];
  readonly folders: Folder[] = [];
  /** The start of the next page, or null if this page is the last. */
  next: string | null = null;
  readonly #query: FolderQuery;
  readonly #read: (query: RangeQuery) => RangePage;
  readonly #end: string | null;
  readonly #countMax: number;
  /** The folder of the last key, or null if that key is not in one. */
  #folder: Folder | null = null;
  #start: string;
  #atOnce = READ_MIN;
  #bytes = 0;
  #cost = 0;

  constructor(query: FolderQuery, read: (query: RangeQuery) => RangePage) {
    this.#query = query;
    this.#read = read;
    this.#end = prefixEnd(query.prefix);
    this.#start = query.start > query.prefix ? query.start : query.prefix;
    this.#countMax = query.only === 'keys' ? 1 : (query.countMax ?? 1);
  }

  /** Scans one batch. Returns true if the page is not complete yet. */
  step(): boolean {
    const withFacts = this.#query.only !== 'folders';
    const limits = { limit: this.#atOnce, bytesMax: Infinity, keysOnly: true, withFacts };
    const page = this.#read({ start: this.#start, end: this.#end, ...limits });
    this.#cost += SEEK_COST + this.#atOnce;
    for (const entry of page.entries) {
      if (this.#folder !== null && entry.key.startsWith(this.#folder.prefix)) {
        if (this.#folder.count < this.#countMax) this.#folder.count++;
      } else if (this.#isFull) {
        this.next = entry.key;
        return false;
      } else this.#folder = this.#take(entry);
    }
    const counted = this.#folder?.count === this.#countMax ? this.#folder : null;
    this.#atOnce = counted === null ? Math.min(2 * this.#atOnce, READ_MAX) : READ_MIN;
    const behind = counted === null ? '' : prefixEnd(counted.prefix);
    if (page.next === null || behind === null) return false;
    if (counted !== null) this.#folder = null;
    this.#start = behind > page.next ? behind : page.next;
    if (this.#end !== null && this.#start >= this.#end) return false;
    if (this.#folder === null && this.#cost >= PAGE_COST_MAX) this.next = this.#start;
    return this.next === null;
  }

  get #isFull(): boolean {
    const { limit, bytesMax } = this.#query;
    const rows = this.entries.length + this.folders.length;
    return rows >= limit || this.#bytes >= bytesMax || this.#cost >= PAGE_COST_MAX;
  }

  /** Adds the key or its folder to the page. Returns the folder, or null if the key is not in one. */
  #take(entry: RangeEntry): Folder | null {
    const { prefix, delimiters, only } = this.#query;
    let end = Infinity;
    for (const delimiter of delimiters) {
      const at = entry.key.indexOf(delimiter, prefix.length);
      if (at !== -1) end = Math.min(end, at + delimiter.length);
    }
    if (end !== Infinity) {
      const folder = { prefix: entry.key.slice(0, end), count: 1 };
      if (only !== 'keys') this.folders.push(folder);
      return folder;
    }
    if (only !== 'folders') {
      this.entries.push(entry);
      this.#bytes += entry.key.length + (entry.facts?.bytes ?? 0);
    }
    return null;
  }
}
