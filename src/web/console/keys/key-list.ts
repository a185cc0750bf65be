import { signal, type Signal } from '@preact/signals';
import { read } from '../api/keys.ts';
import { matcherOf } from './key-filter.ts';
import { takePage, withNumbersLast, type NumberScan } from './numbers-last.ts';
import { databasesFor, namedOf, prefixOfDatabase, REDIS } from './redis-names.ts';

interface Row {
  /** Present if the row matches by its name in this Redis database, rather than by its name in the store. */
  readonly database?: number | undefined;
}

/** A key in a listing. The key is percent-encoded. */
export interface KeyRow extends Row {
  readonly key: string;
  /** The size of the value. */
  readonly bytes: number;
  /** The type of a Redis collection. `bytes` is then only the size of its description. */
  readonly collection?: string;
  /** The remaining TTL in seconds, or null if the key does not expire. */
  readonly ttl: number | null;
}

/** A group of keys that share a prefix up to the next separator. */
export interface FolderRow extends Row {
  readonly prefix: string;
  /** The number of its keys, if that is at most `LISTED_COUNT_MAX`. */
  readonly count: number;
}

interface Page {
  readonly keys: readonly KeyRow[];
  readonly folders?: readonly FolderRow[];
  /** The start of the next page, or null on the last page. */
  readonly next: string | null;
}

/** A list scans its prefix in the store, and then in each Redis database. */
interface Cursor extends Row, NumberScan<KeyRow> {}

const FIRST: Cursor = { start: '' };

/** The rows that have been loaded. The arrays grow in place, as they may hold a million rows. */
export interface Listing {
  readonly folders: FolderRow[];
  readonly keys: KeyRow[];
  /** Where the scans for folders and for keys continue; null if they are complete. */
  foldersNext: Cursor | null;
  keysNext: Cursor | null;
  /** True once the folders have ended, or have become too sparse for the keys to wait for them. */
  showsKeys: boolean;
  /** The number of keys that a search has scanned. */
  scanned: number;
  /** True if the keys that are numbers are in the store's order, because there are too many to sort. */
  hasUnsortedNumbers: boolean;
  /** The Redis databases to scan, once they are known. */
  databases?: readonly number[];
}

export interface ListQuery {
  readonly prefix: string;
  /** Percent-encoded, and empty for a flat list. */
  readonly separators: string;
  /** Restricts a flat list to the keys that match this after the prefix, which requires a scan. */
  readonly pattern: string;
}

/** Pages count each folder up to this number. Larger folders are counted when they come into view. */
export const LISTED_COUNT_MAX = 100;
const COUNTED = `countMax=${LISTED_COUNT_MAX + 1}`;

/** One load adds at least this many rows, if that many exist. */
const ROWS_AT_ONCE = 100;

/** Lists with up to this many rows refresh automatically. Longer lists refresh only on request. */
const FOLLOWED_MAX = 1_000;

/** The minimum interval between automatic refreshes. Each row adds REFRESH_MS_PER_ROW. */
const REFRESH_INTERVAL_MS = 10_000;
const REFRESH_MS_PER_ROW = 200;
/** If the next refresh is further away than this, the list is marked as outdated and offers a Refresh button. */
const SILENT_MS_MAX = 20_000;

const rowCount = ({ folders, keys }: Listing): number => folders.length + keys.length;

/** The contents of one folder, with its subfolders first, loaded page by page as the user scrolls. */
export class KeyList {
  readonly query: ListQuery;
  readonly listing: Signal<Listing>;
  readonly fault = signal<unknown>(null);
  readonly isStale = signal(false);
  /** True if the store has changed since the list was loaded, so the list may be out of date. */
  readonly isOutdated = signal(false);
  readonly #matches: (rest: string) => boolean;
  readonly #end = new AbortController();
  /** Loads run one at a time. */
  #lastLoad = Promise.resolve();
  #more: Promise<void> | null = null;
  #refreshedMs = -Infinity;
  /** True if a refresh is scheduled. */
  #isDue = false;
  /** The latest store version that the list has been notified of. */
  #version: number;

  /** `version` is a version that the store has reached. */
  constructor(query: ListQuery, version: number) {
    this.query = query;
    this.#version = version;
    this.#matches = matcherOf(query.pattern);
    this.listing = signal(this.#empty());
  }

  get signal(): AbortSignal {
    return this.#end.signal;
  }

  close(): void {
    this.#end.abort();
  }

  /** Appends rows to the end of the list, unless that is already in progress. */
  more(): Promise<void> {
    this.#more ??= this.#load(async () => {
      const listing = { ...this.listing.peek() };
      const wanted = rowCount(listing) + ROWS_AT_ONCE;
      while (listing.keysNext !== null && rowCount(listing) < wanted) {
        await this.#readPage(listing);
        this.listing.value = { ...listing };
      }
    }).then(() => void (this.#more = null));
    return this.#more;
  }

  /** Continues the search for folders among a large number of keys, until it finds one. */
  moreFolders(): Promise<void> {
    return this.#load(async () => {
      const listing = { ...this.listing.peek() };
      const { length } = listing.folders;
      while (listing.foldersNext !== null && listing.folders.length === length)
        await this.#readFolders(listing);
      this.listing.value = listing;
    });
  }

  /** Reloads as many rows as are currently loaded. */
  refresh(): Promise<void> {
    this.#refreshedMs = performance.now();
    return this.#load(async () => {
      const [old, listing] = [this.listing.peek(), this.#empty()];
      const version = this.#version;
      const wanted = Math.max(rowCount(old), ROWS_AT_ONCE);
      while (listing.keysNext !== null && rowCount(listing) < wanted) await this.#readPage(listing);
      while (listing.foldersNext !== null && listing.folders.length < old.folders.length)
        await this.#readFolders(listing);
      this.listing.value = listing;
      if (version === this.#version) this.isOutdated.value = false;
    });
  }

  /** Schedules a refresh if the store's version has changed. */
  follow(version: number): void {
    // A search scans all keys, which is too expensive to repeat automatically.
    if (version === this.#version || this.query.pattern !== '') return;
    this.#version = version;
    const rows = rowCount(this.listing.peek());
    const leftMs = this.#refreshedMs + REFRESH_INTERVAL_MS + REFRESH_MS_PER_ROW * rows - performance.now();
    if (rows > FOLLOWED_MAX || leftMs > SILENT_MS_MAX) this.isOutdated.value = true;
    if (rows > FOLLOWED_MAX || this.#isDue) return;
    this.#isDue = true;
    setTimeout(
      () => {
        this.#isDue = false;
        void this.refresh();
      },
      Math.max(leftMs, 0),
    );
  }

  #empty(): Listing {
    const isFlat = this.query.separators === '';
    return {
      folders: [],
      keys: [],
      foldersNext: isFlat ? null : FIRST,
      keysNext: FIRST,
      showsKeys: isFlat,
      scanned: 0,
      hasUnsortedNumbers: false,
    };
  }

  #load(task: () => Promise<void>): Promise<void> {
    this.#lastLoad = this.#lastLoad.then(async () => {
      try {
        await task();
        this.fault.value = null;
      } catch (error) {
        if (!this.signal.aborted) this.fault.value = error;
      }
    });
    return this.#lastLoad;
  }

  /** Reads the page that follows the last row. It can be empty even though more rows follow. */
  async #readPage(listing: Listing): Promise<void> {
    if (!listing.showsKeys) return this.#readFolders(listing);
    const cursor = listing.keysNext ?? FIRST;
    const { database } = cursor;
    const only = this.query.separators === '' ? [] : ['only=keys'];
    const { keys, prefix, next } = await this.#read(listing, cursor, 'details=true', ...only);
    const page =
      this.query.pattern === ''
        ? takePage(prefix, cursor, keys, next)
        : {
            rows: keys.filter(({ key }) => this.#matches(key.slice(prefix.length))),
            next: next === null ? null : ({ start: next } as Cursor),
          };
    for (const row of page.rows) listing.keys.push({ ...row, database });
    listing.scanned += keys.length;
    listing.hasUnsortedNumbers ||= page.next?.resume !== undefined;
    listing.keysNext = page.next === null ? laterDatabase(listing, database) : { ...page.next, database };
  }

  async #readFolders(listing: Listing): Promise<void> {
    const cursor = listing.foldersNext ?? FIRST;
    const { database } = cursor;
    const { folders = [], prefix, next } = await this.#read(listing, cursor, 'only=folders', COUNTED);
    const isComplete = cursor.start === '' && next === null;
    const sorted = isComplete ? withNumbersLast(folders, (row) => row.prefix.slice(prefix.length)) : folders;
    const rows = await Promise.all(
      sorted.map(async (row) => (row.prefix === REDIS ? this.#databases(row) : row)),
    );
    for (const row of rows.flat()) listing.folders.push({ ...row, database });
    listing.foldersNext = next === null ? laterDatabase(listing, database) : { database, start: next };
    listing.showsKeys ||= listing.foldersNext === null || (next !== null && folders.length < ROWS_AT_ONCE);
  }

  /** The rows that replace the store's folder of all Redis databases. It remains if it also contains other keys. */
  async #databases(all: FolderRow): Promise<readonly FolderRow[]> {
    const { response } = await read('v1/keys', [`prefix=${REDIS}`, 'separators=%2F', COUNTED], this.signal);
    const { keys, folders = [] } = (await response.json()) as Page;
    const databases = folders.filter(({ prefix }) => namedOf(prefix).database !== undefined);
    const hasOthers = keys.length + folders.length > databases.length;
    return [
      ...withNumbersLast(databases, ({ prefix }) => prefix.slice(REDIS.length)),
      ...(hasOthers ? [all] : []),
    ];
  }

  async #read(
    listing: Listing,
    { database, start }: Cursor,
    ...more: readonly string[]
  ): Promise<Page & { readonly prefix: string }> {
    const { separators } = this.query;
    listing.databases ??= await databasesFor(this.query.prefix, separators === '', this.signal);
    const prefix = prefixOfDatabase(database) + this.query.prefix;
    const fields = [`prefix=${prefix}`, `separators=${separators}`, `start=${start}`, ...more];
    const { response, isStale } = await read('v1/keys', fields, this.signal);
    this.isStale.value = isStale;
    return { ...((await response.json()) as Page), prefix };
  }
}

/** The start of the next Redis database to scan, or null after the last. */
function laterDatabase({ databases = [] }: Listing, database = -1): Cursor | null {
  const later = databases.find((other) => other > database);
  return later === undefined ? null : { database: later, start: '' };
}
