import { diff3Merge, diffComm } from 'node-diff3';

/** A region of a merge: either cleanly merged lines or a conflict. */
export type Region =
  | { readonly lines: readonly string[] }
  | { readonly mine: readonly string[]; readonly theirs: readonly string[] };

export const isConflict = (region: Region): region is Extract<Region, { mine: unknown }> => 'mine' in region;

const linesOf = (text: string): string[] => text.split('\n');
/** Splits text into lines, ignoring a final newline. */
const shownLines = (text: string): string[] => linesOf(text.replace(/\n$/, ''));

/** Performs a line-based three-way merge. */
export function merge(mine: string, before: string, theirs: string): Region[] {
  const regions = diff3Merge(linesOf(mine), linesOf(before), linesOf(theirs), {
    excludeFalseConflicts: true,
  }) as readonly {
    readonly ok?: string[];
    readonly conflict?: { readonly a: string[]; readonly b: string[] };
  }[];
  return regions.map(({ ok = [], conflict }) =>
    conflict === undefined ? { lines: ok } : { mine: conflict.a, theirs: conflict.b },
  );
}

export interface DiffLine {
  readonly kind: 'same' | 'gone' | 'new' | 'left-out';
  readonly text: string;
}

/** The number of context lines around a change. */
const AROUND = 2;

/** Computes a line diff with context. */
export function diff(before: string, after: string): DiffLine[] {
  const regions = diffComm(shownLines(before), shownLines(after)) as readonly {
    readonly common?: readonly string[];
    readonly buffer1?: readonly string[];
    readonly buffer2?: readonly string[];
  }[];
  return regions.flatMap(({ common, buffer1 = [], buffer2 = [] }, at): DiffLine[] => {
    if (common === undefined) {
      return [
        ...buffer1.map((text) => ({ kind: 'gone', text }) as const),
        ...buffer2.map((text) => ({ kind: 'new', text }) as const),
      ];
    }
    const head = at === 0 ? 0 : AROUND;
    const tail = at === regions.length - 1 ? 0 : AROUND;
    const same = (lines: readonly string[]): DiffLine[] => lines.map((text) => ({ kind: 'same', text }));
    const hidden = common.length - head - tail;
    if (hidden <= 1) return same(common);
    return [
      ...same(common.slice(0, head)),
      { kind: 'left-out', text: `${hidden} lines` },
      ...same(tail === 0 ? [] : common.slice(-tail)),
    ];
  });
}
