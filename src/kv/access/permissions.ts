import { prefixEnd } from '../range.ts';
import type { Grants, KeyRange } from './access-change.ts';

/** What somebody must be allowed to do. Who may manage keys may write them, and who may write those with a prefix may read them. */
export type Right = 'read' | 'write' | 'manage';

/** What somebody may do: on the keys in these ranges, and on everything where that is all of them. */
export class Permissions {
  readonly #ranges: Readonly<Record<Right, readonly KeyRange[]>>;

  constructor(all: readonly Grants[]) {
    const ranges = all.flatMap((grants) => grants.ranges ?? []);
    const manage = all.flatMap((grants) => grants.manage.map(rangeOf));
    const write = [...manage, ...all.flatMap((grants) => grants.write.map(rangeOf))];
    const read = [...write, ...all.flatMap((grants) => grants.read.map(rangeOf))];
    this.#ranges = {
      read: joined([...read, ...ranges.filter(({ right }) => right !== 'write')]),
      write: joined([...write, ...ranges.filter(({ right }) => right !== 'read')]),
      manage: joined(manage),
    };
  }

  may(right: Right, key: string): boolean {
    return this.#ranges[right].some(({ start, end }) => key >= start && (end === null || key < end));
  }

  /** On every key from `start` on up to `end`, exclusive; null: up to the last. */
  mayRange(right: Right, start: string, end: string | null): boolean {
    return this.#ranges[right].some(
      (own) => start >= own.start && (own.end === null || (end !== null && end <= own.end)),
    );
  }

  /** On all keys, and on what is no key. */
  mayAll(right: Right): boolean {
    return this.mayRange(right, '', null);
  }

  /** On some keys at least. */
  mayAny(right: Right): boolean {
    return this.#ranges[right].length > 0;
  }

  /** Some of the keys that begin so, at least as far as keys can be told by their beginnings. */
  mayReadSome(prefix: string): boolean {
    return this.partsOf('read', rangeOf(prefix)).length > 0;
  }

  /** What of a range holds the keys on which somebody may do that: ranges in their order, with gaps between them. */
  partsOf(right: Right, range: KeyRange): readonly KeyRange[] {
    return this.#ranges[right].flatMap(({ start, end }) => {
      const part = {
        start: start > range.start ? start : range.start,
        end: end === null || (range.end !== null && range.end < end) ? range.end : end,
      };
      return part.end === null || part.start < part.end ? [part] : [];
    });
  }
}

export const ALL_PERMISSIONS = new Permissions([{ read: [], write: [], manage: [''] }]);
export const NO_PERMISSIONS = new Permissions([]);

/** Of the keys that begin so. */
export function rangeOf(prefix: string): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) };
}

/** Ranges that hold the same keys, in their order, with gaps between them. */
function joined(ranges: readonly KeyRange[]): KeyRange[] {
  const kept: KeyRange[] = [];
  for (const { start, end } of ranges.toSorted((a, b) => (a.start < b.start ? -1 : 1))) {
    const last = kept.at(-1);
    if (last === undefined || (last.end !== null && last.end < start)) kept.push({ start, end });
    else if (last.end !== null && (end === null || end > last.end)) {
      kept[kept.length - 1] = { start: last.start, end };
    }
  }
  return kept;
}
