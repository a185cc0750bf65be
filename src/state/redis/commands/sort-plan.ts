/** A parsed SORT command. The current release and release 3 carry it out differently. */
import type { Item } from '../sorter.ts';

/** The elements of a list, set or sorted set. */
export interface Elements {
  readonly size: number;
  /** Visits those from index `from` up to `to`. A large set has no order to reverse. */
  readonly scan: (from: number, to: number, isReverse: boolean, visit: (element: string) => void) => void;
}

/** What a SORT command has to do. */
export interface SortPlan extends Elements {
  /** Returns what an element is sorted by. Null if the elements keep their order. */
  readonly weigh: ((element: string) => Omit<Item, 'value'>) | null;
  readonly isDescending: boolean;
  /** The positions in the sorted elements that the result covers. `to` can be infinite. */
  readonly from: number;
  readonly to: number;
  readonly get: readonly string[];
  readonly lookUp: (pattern: string, element: string) => string | null;
  readonly store: string | null;
}
