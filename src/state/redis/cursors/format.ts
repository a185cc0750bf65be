/**
 * A scan continues at a position, which spells out the next key. Clients and scripts turn cursors into numbers, so they get a short
 * cursor that names the position instead. See docs/adr/0052-caches-and-cursors.md.
 *
 *     cursor = base + (the hash of a chain) (2 bits: how often the scan has restarted) (6 bits: the page in the chain)
 *
 * A chain is a run of consecutive pages of one scan. A script's cursor is a chain of one page.
 */
import { createHash } from 'node:crypto';
import { encodeUtf8 } from '../../../base/byte-strings.ts';

export const PAGES = 64;
/** A scan whose cursor is lost starts again, but only this often, so that it always ends. */
const RESTARTS_MAX = 3;

/** Lua prints numbers of up to 14 digits exactly. No position has that length, and times such as 20270101120000 are below the base. */
const SHORT = { base: 3e13, hashes: 7e13 / 256, digits: 14 } as const;
/** Servers exchange the names of chains relative to this number. */
const NAME_BASE = 3e15;

export interface Cursor {
  /** The cursor of the chain's first page. */
  readonly first: number;
  /** The chain's name. It includes the user, because a position reveals a key. */
  readonly name: string;
  readonly restarts: number;
  readonly page: number;
}

/** Whether the text has the form of a cursor that scripts accept. */
export const isShortCursor = (text: string): boolean =>
  text.length === SHORT.digits && /^[3-9]\d+$/.test(text);

/** A client can still have a cursor of release 4, with 16 digits. Its scan starts again. */
const isCursor = (text: string): boolean => isShortCursor(text) || /^[3-7]\d{15}$/.test(text);

export function parseCursor(user: string, text: string): Cursor | null {
  if (!isCursor(text)) return null;
  const page = Number(text) % PAGES;
  const first = Number(text) - page;
  return { first, name: chainName(user, first), restarts: (first / PAGES) % (RESTARTS_MAX + 1), page };
}

export const chainName = (user: string, first: number): string =>
  `${(first - NAME_BASE) / PAGES} ${encodeUtf8(user)}`;

export const firstOfChain = (name: string): number => NAME_BASE + Number.parseInt(name, 10) * PAGES;

/** The key that a position spells out. */
export const keyAtPosition = (position: string): string =>
  position.slice(1).replace(/.../g, (code) => String.fromCharCode(Number(code)));

/** Whether a position can serve as its own cursor. It cannot replace a cursor, which counts the scan's restarts. */
export const isOwnCursor = (position: string, given: string): boolean =>
  position.length < SHORT.digits && !isCursor(given);

/** Where a scan continues if its position is lost: at the start, or at the cursor's text, which SCAN then refuses. */
export const fallbackOf = ({ first, page, restarts }: Cursor): string =>
  restarts < RESTARTS_MAX ? '0' : String(first + page);

/** The restarts of a scan after the page that the cursor `given` has asked for. */
export const restartsAfter = (given: Cursor | null, isLost: boolean): number =>
  given === null ? 0 : Math.min(RESTARTS_MAX, given.restarts + Number(isLost));

/** Derives the first cursor of a chain from a seed. It skips those that are taken, because their scans would skip keys. */
export function firstCursor(seed: string, restarts: number, isTaken: (first: number) => boolean): number {
  const { base, hashes } = SHORT;
  for (let hash = createHash('sha1').update(seed).digest().readUIntBE(0, 6); ; hash++) {
    const first = base + ((hash % hashes) * (RESTARTS_MAX + 1) + restarts) * PAGES;
    if (!isTaken(first)) return first;
  }
}
