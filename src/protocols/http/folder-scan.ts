import { prefixEnd, type RangeEntry, type RangePage, type RangeQuery } from '../../kv/range.ts';

/** Keys that are read at a time: few where each may begin a folder, more where none did. */
const READ_MIN = 4;
const READ_MAX = 256;

export interface FolderQuery {
  /** What the keys begin with; a folder ends with the first delimiter behind it. */
  readonly prefix: string;
  readonly delimiter: string;
  readonly start: string;
  /** Keys and folders together. */
  readonly limit: number;
  /** Of the keys that are no folder's, and their values. */
  readonly bytesMax: number;
}

/**
 * Takes a page of keys in which all that stands behind a delimiter is one folder. What is in a folder is jumped over: it costs the same
 * whether that is one key or a million.
 */
export class FolderScan {
  readonly entries: RangeEntry[] = [];
  readonly folders: string[] = [];
  /** Where the next page begins; null: there is nothing more. */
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

  /** Goes on with the page for a moment; returns whether there is more to do. */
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

  /** The folder that the key begins; null: it is in none. */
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
