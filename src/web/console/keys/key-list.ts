import { signal } from '@preact/signals';
import { read } from '../api/keys.ts';
import { rawOf, textOfKey } from './key-text.ts';

/** A key as a list tells it; all of it stands escaped. */
export interface KeyRow {
  readonly key: string;
  readonly version: number;
  /** Of its value. */
  readonly bytes: number;
  /** Seconds that it has left; null: it does not expire. */
  readonly ttl: number | null;
}

/** All keys that begin with the same, up to the next separator. */
export interface FolderRow {
  readonly prefix: string;
}

export type Row = KeyRow | FolderRow;

export const isFolder = (row: Row): row is FolderRow => 'prefix' in row;

interface Page {
  readonly keys: readonly KeyRow[];
  readonly folders?: readonly FolderRow[];
  /** Where the next page begins; null: nowhere. */
  readonly next: string | null;
}

const nameOf = (row: Row): string => rawOf(isFolder(row) ? row.prefix : row.key);

/** In the order of the store. */
function rowsOf({ keys, folders = [] }: Page): Row[] {
  const named = [...keys, ...folders].map((row) => ({ row, name: nameOf(row) }));
  return named.sort((a, b) => (a.name < b.name ? -1 : 1)).map(({ row }) => row);
}

/** Of so many rows, a list is loaded anew by itself when keys have changed; of more only when the reader wants it. */
const FOLLOWED_MAX = 1_000;

/** However often keys change, a list that was loaded anew stays as it is for so long, and for so much longer with each row. */
const REST_MS = 10_000;
const ROW_REST_MS = 200;
/** If it stays as it is for longer, the reader is told, and can have it loaded. */
const SILENT_MS_MAX = 20_000;
/** It is being loaded: a moment later it is not. */
const LOADING_MS = 100;

/** So many more keys a search finds at least before it waits for somebody to look at them. */
const FOUND_AT_ONCE = 100;

/** What stands in one folder, loaded page by page as far as somebody looks. */
export class KeyList {
  /** They grow in place, as there may be a million: what holds them is another one after each change. */
  readonly #shown = signal<{ readonly rows: Row[] }>({ rows: [] });
  readonly isWhole = signal(false);
  readonly fault = signal<unknown>(null);
  readonly isStale = signal(false);
  /** Keys have changed since it was loaded, perhaps some of these. */
  readonly isOutdated = signal(false);
  /** Of a search: how many keys it has looked at. */
  readonly looked = signal(0);
  readonly #fields: readonly string[];
  readonly #folder: string;
  /** What names have somewhere behind the folder, in small letters; empty: this is no search. */
  readonly #part: string;
  #isSearching = false;
  readonly #end = new AbortController();
  #next = '';
  #isLoading = false;
  #refreshedMs = -Infinity;
  /** It will be loaded anew as soon as it has rested. */
  #isDue = false;
  #refreshed = Promise.resolve();
  /** That the store had reached when the list was last known to follow it. */
  #version: number;

  /**
   * `separator`: empty where there are no folders. `version`: one that the store has reached. `part`: only names that have this text behind
   * `prefix`; for that, the keys have to be looked at one by one.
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

  /** Loads the next page, unless that is under way. */
  async more(): Promise<void> {
    await this.#refreshed;
    if (this.isWhole.value) return;
    if (this.#part !== '') await this.#search();
    else await this.#load(this.#shown.peek().rows, this.#next, 100);
  }

  /** Shows what it finds page by page: to look at all keys may take long. */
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

  /** Loads as much as there is already once more. */
  refresh(): Promise<void> {
    this.#refreshedMs = performance.now();
    this.#refreshed = this.#load([], '', this.#shown.peek().rows.length);
    return this.#refreshed;
  }

  /** The store stands at this version now, and the list soon does, too. */
  follow(version: number): void {
    // A search looks at all keys, which is too much to do it again by itself.
    if (version === this.#version || this.#part !== '') return;
    this.#version = version;
    if (this.#shown.peek().rows.length > FOLLOWED_MAX) this.isOutdated.value = true;
    else if (!this.#isDue) this.#refreshLater();
  }

  #refreshLater(): void {
    const restMs = REST_MS + ROW_REST_MS * this.#shown.peek().rows.length;
    const leftMs = this.#refreshedMs + restMs - performance.now();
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

  /** Puts the next rows behind these, so many at least if there are. */
  async #load(rows: Row[], from: string, least: number): Promise<void> {
    if (this.#isLoading || !this.isOpen) return;
    this.#isLoading = true;
    this.fault.value = null;
    try {
      const found: Row[] = [];
      let next: string | null = from;
      // A page may have few keys, or none, though more follow.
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
