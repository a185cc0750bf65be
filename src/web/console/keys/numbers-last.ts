/**
 * The store sorts by bytes, so a queue would list its jobs as 1, 10, 100, and its other keys after all of them. A folder
 * lists the names that are numbers last instead, and sorts them by value.
 */
import { rawOf } from './key-text.ts';

/** Numbers can be sorted only after all of them were read. More than this many stay in the store's order. */
const SORTED_MAX = 10_000;

/** The first byte after the digits. */
const AFTER_DIGITS = '%3A';

/** The value of a percent-encoded name that is a number, with or without a folder's separator, or else -1. Padded numbers need no sorting. */
const numberOf = (name: string): number => Number(/^(0|[1-9]\d*)(?:%2F|%3A)?$/.exec(name)?.[1] ?? -1);

/** Sorts a complete list. `nameOf` returns the part of a row's name after the list's prefix. */
export const withNumbersLast = <Row>(rows: readonly Row[], nameOf: (row: Row) => string): Row[] =>
  rows.toSorted((a, b) => numberOf(nameOf(a)) - numberOf(nameOf(b)));

/** The position of a scan that puts numbers last. */
export interface NumberScan<Row> {
  /** The start of the next page. */
  readonly start: string;
  /** The numbered rows that were read, but are not listed yet. */
  readonly held?: readonly Row[];
  /** If there are too many numbers: where they continue, once the names after them are listed. */
  readonly resume?: string;
  /** True while only those remaining numbers are left to read. */
  readonly isResumed?: true;
}

/** Takes the page at `scan.start`. Returns the rows to append to the list, and the next position, which is null at the end. */
export function takePage<Row extends { readonly key: string }>(
  prefix: string,
  scan: NumberScan<Row>,
  page: readonly Row[],
  next: string | null,
): { readonly rows: readonly Row[]; readonly next: NumberScan<Row> | null } {
  const nameOf = ({ key }: Row): string => key.slice(prefix.length);
  const digitsEnd = prefix + AFTER_DIGITS;
  const isEarly = (key: string | null): key is string => key !== null && rawOf(key) < rawOf(digitsEnd);
  if (scan.isResumed === true)
    return {
      rows: page.filter(({ key }) => isEarly(key)),
      next: isEarly(next) ? { start: next, isResumed: true } : null,
    };
  const names = page.filter((row) => numberOf(nameOf(row)) === -1);
  const held = [...(scan.held ?? []), ...page.filter((row) => numberOf(nameOf(row)) !== -1)];
  if (held.length > SORTED_MAX && isEarly(next))
    return { rows: names, next: { start: digitsEnd, held, resume: next } };
  if (next !== null) return { rows: names, next: { ...scan, start: next, held } };
  return scan.resume === undefined
    ? { rows: [...names, ...withNumbersLast(held, nameOf)], next: null }
    : { rows: [...names, ...held], next: { start: scan.resume, isResumed: true } };
}
