import { signal } from '@preact/signals';
import { read } from '../api/keys.ts';
import { rawOf, textOfKey } from './key-text.ts';

/** A key in a listing. The key is percent-encoded. */
export interface KeyRow {
  readonly key: string;
  readonly version: number;
  /** The size of the value. */
  readonly bytes: number;
  /** The type of a Redis collection. `bytes` is then only the size of its description. */
  readonly collection?: string;
  /** The remaining TTL in seconds, or null if the key does not expire. */
  readonly ttl: number | null;
}

/** A group of keys that share a prefix up to the next separator. */
export interface FolderRow {
  readonly prefix: string;
}

export type Row = KeyRow | FolderRow;

export const isFolder = (row: Row): row is FolderRow => 'prefix' in row;

interface Page {
  readonly keys: readonly KeyRow[];
  readonly folders?: readonly FolderRow[];
  /** The start of the next page, or null on the last page. */
  readonly next: string | null;
}

const nameOf = (row: Row): string => rawOf(isFolder(row) ? row.prefix : row.key);

/** Merges keys and folders in the store's byte order. */
function rowsOf({ keys, folders = [] }: Page): Row[] {
  const named = [...keys, ...folders].map((row) => ({ row, name: nameOf(row) }));
  return named.sort((a, b) => (a.name < b.name ? -1 : 1)).map(({ row }) => row);
}

/** Lists with up to this many rows refresh automatically. Longer lists refresh only on request. */
const FOLLOWED_MAX = 1_000;

/** The minimum interval between automatic refreshes. Each row adds ROW_REST_MS. */
const REFRESH_INTERVAL_MS = 10_000;
const REFRESH_MS_PER_ROW = 200;
/** If the next refresh is further away than this, the list is marked as outdated and offers a Refresh button. */
const SILENT_MS_MAX = 20_000;
/** How long to postpone a refresh while a page is loading. */
const LOADING_MS = 100;

/** A search pauses after this many new matches, until the user scrolls down. */
const FOUND_AT_ONCE = 100;

/** The contents of one folder, loaded page by page as the user scrolls. */
export class KeyList {
  /** The array grows in place, as it may hold a million rows. The wrapper is replaced to trigger the signal. */
  readonly #shown = signal<{ readonly rows: Row[] }>({ rows: [] });
  readonly isWhole = signal(false);
  readonly fault = signal<unknown>(null);
  readonly isStale = signal(false);
  /** True if the store has changed since the list was loaded, so the list may be out of date. */
  readonly isOutdated = signal(false);
  /** The number of keys that a search has scanned. */
  readonly looked = signal(0);
  readonly #fields: readonly string[];
  readonly #folder: string;
  /** The lowercase substring to search for after the folder prefix. Empty if this is not a search. */
  readonly #part: string;
  #isSearching = false;
  readonly #end = new AbortController();
  #next = '';
  #isLoading = false;
  #refreshedMs = -Infinity;
  /** True if a refresh is scheduled. */
  #isDue = false;
  #refreshed = Promise.resolve();
  /** The latest store version that the list has been notified of. */
  #version: number;

  /**
   * `separator` is empty for a flat list. `version` is a version that the store has reached. `part` restricts
   * the list to keys that contain this text after `prefix`, which requires a scan.
   */
  constructor(prefix: string, separator: string, version: number, part = '') {
    this.#version = version;
    this.#folder = prefix;
    this.#part = part.toLowerCase();
    this.#fields = [
      `prefix=${prefix}`,
      'details=true',
      ...(separator === '' ? [] : [`delimiter=${separator}`]),
    ];
  }

  get rows(): readonly Row[] {
    return this.#shown.value.rows;
  }

  /** Loads the next page, unless a load is in progress. */
  async more(): Promise<void> {
    await this.#refreshed;
    if (this.isWhole.value) return;
    if (this.#part !== '') await this.#search();
    else await this.#load(this.#shown.peek().rows, this.#next, 100);
  }

  /** Shows matches page by page, because a full scan can take a long time. */
  async #search(): Promise<void> {
    if (this.#isSearching) return;
    this.#isSearching = true;
    const enough = this.#shown.peek().rows.length + FOUND_AT_ONCE;
    const isDue = (): boolean => !this.isWhole.peek() && this.#shown.peek().rows.length < enough;
    do await this.#load(this.#shown.peek().rows, this.#next, 0);
    while (this.isOpen && this.fault.peek() === null && isDue());
    this.#isSearching = false;
  }

  #isFound(row: Row): boolean {
    if (this.#part === '' || isFolder(row)) return true;
    return textOfKey(row.key.slice(this.#folder.length)).toLowerCase().includes(this.#part);
  }

  /** Reloads as many rows as are currently loaded. */
  refresh(): Promise<void> {
    this.#refreshedMs = performance.now();
    this.#refreshed = this.#load([], '', this.#shown.peek().rows.length);
    return this.#refreshed;
  }

  /** Schedules a refresh if the store's version has changed. */
  follow(version: number): void {
    // A search scans all keys, which is too expensive to repeat automatically.
    if (version === this.#version || this.#part !== '') return;
    this.#version = version;
    if (this.#shown.peek().rows.length > FOLLOWED_MAX) this.isOutdated.value = true;
    else if (!this.#isDue) this.#refreshLater();
  }

  #refreshLater(): void {
    const intervalMs = REFRESH_INTERVAL_MS + REFRESH_MS_PER_ROW * this.#shown.peek().rows.length;
    const leftMs = this.#refreshedMs + intervalMs - performance.now();
    this.#isDue = true;
    if (leftMs > SILENT_MS_MAX) this.isOutdated.value = true;
    setTimeout(
      () => {
        if (this.#isLoading) return this.#refreshLater();
        this.#isDue = false;
        void this.refresh();
      },
      Math.max(leftMs, this.#isLoading ? LOADING_MS : 0),
    );
  }

  get isOpen(): boolean {
    return !this.#end.signal.aborted;
  }

  close(): void {
    this.#end.abort();
  }

  /** Appends at least `least` rows to `rows`, if that many exist. */
  async #load(rows: Row[], from: string, least: number): Promise<void> {
    if (this.#isLoading || !this.isOpen) return;
    this.#isLoading = true;
    this.fault.value = null;
    try {
      const found: Row[] = [];
      let next: string | null = from;
      // A page can be short or empty even though more keys follow.
      do {
        const page: Page = await this.#read(next);
        for (const row of rowsOf(page)) if (this.#isFound(row)) found.push(row);
        this.looked.value += page.keys.length;
        next = page.next;
      } while (next !== null && found.length < least);
      for (const row of found) rows.push(row);
      if (from === '') this.isOutdated.value = false;
      this.#shown.value = { rows };
      this.#next = next ?? '';
      this.isWhole.value = next === null;
    } catch (error) {
      if (this.isOpen) this.fault.value = error;
    }
    this.#isLoading = false;
  }

  async #read(from: string): Promise<Page> {
    const start = from === '' ? [] : [`start=${from}`];
    const { response, isStale } = await read('v1/keys', [...this.#fields, ...start], this.#end.signal);
    this.isStale.value = isStale;
    return (await response.json()) as Page;
  }
}
