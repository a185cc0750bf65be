import { prefixEnd, type RangeEntry, type RangePage, type RangeQuery } from '../../kv/range.ts';

/** Bounds on the keys fetched per read. The batch stays small while the scan finds folders, and grows otherwise. */
const READ_MIN = 4;
const READ_MAX = 256;

export interface FolderQuery {
  /** The key prefix. A folder name ends at the first delimiter after the prefix. */
  readonly prefix: string;
  readonly delimiter: string;
  readonly start: string;
  /** The maximum number of keys and folders combined. */
  readonly limit: number;
  /** The size limit for the keys outside any folder, including their values. */
  readonly bytesMax: number;
}

/**
 * Builds a page of keys, collapsing all keys that share a prefix up to a delimiter into one folder. The scan
 * skips a folder's contents, so a folder with a million keys costs the same as one with a single key.
 */
export class FolderScan {
  readonly entries: RangeEntry[] = [];
  readonly folders: string[] = [];
  /** The start of the next page, or null if this page is the last. */
  next: string | null = null;
  readonly #query: FolderQuery;
  readonly #read: (query: RangeQuery) => RangePage;
  readonly #end: string | null;
  #start: string;
  #atOnce = READ_MIN;
  #bytes = 0;

  constructor(query: FolderQuery, read: (query: RangeQuery) => RangePage) {
    this.#query = query;
    this.#read = read;
    this.#end = prefixEnd(query.prefix);
    this.#start = query.start > query.prefix ? query.start : query.prefix;
  }

  /** Scans one batch. Returns true if the page is not complete yet. */
  step(): boolean {
    const limits = { limit: this.#atOnce, bytesMax: Infinity, keysOnly: true, withFacts: true };
    const page = this.#read({ start: this.#start, end: this.#end, ...limits });
    let folder: string | null = null;
    for (const entry of page.entries) {
      if (folder !== null && entry.key.startsWith(folder)) continue;
      if (this.#isFull) {
        this.next = entry.key;
        return false;
      }
      folder = this.#take(entry);
    }
    this.#atOnce = folder === null ? Math.min(2 * this.#atOnce, READ_MAX) : READ_MIN;
    const behind = folder === null ? '' : prefixEnd(folder);
    if (page.next === null || behind === null) return false;
    this.#start = behind > page.next ? behind : page.next;
    return this.#end === null || this.#start < this.#end;
  }

  get #isFull(): boolean {
    const { limit, bytesMax } = this.#query;
    return this.entries.length + this.folders.length >= limit || this.#bytes >= bytesMax;
  }

  /** Adds the key or its folder to the page. Returns the folder, or null if the key is not in one. */
  #take(entry: RangeEntry): string | null {
    const { prefix, delimiter } = this.#query;
    const at = entry.key.indexOf(delimiter, prefix.length);
    if (at === -1) {
      this.entries.push(entry);
      this.#bytes += entry.key.length + (entry.facts?.bytes ?? 0);
      return null;
    }
    const folder = entry.key.slice(0, at + delimiter.length);
    this.folders.push(folder);
    return folder;
  }
}
