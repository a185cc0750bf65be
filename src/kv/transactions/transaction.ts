/** Several reads and writes that are one: what they do depends on conditions, and nobody sees a part of it. */

import type { KeyRange } from '../access/access-change.ts';

export type { KeyRange } from '../access/access-change.ts';

/** The range of one key. */
export const oneKey = (key: string): KeyRange => ({ start: key, end: `${key}\0` });

export const isInRange = ({ start, end }: KeyRange, key: string): boolean =>
  key >= start && (end === null || key < end);

/** The only key that can be in the range; null: there may be more. */
export const onlyKeyOf = ({ start, end }: KeyRange): string | null =>
  end !== null && end.length === start.length + 1 && end.endsWith('\0') && end.startsWith(start)
    ? start
    : null;

/** What a key can be compared by. In the log a name is its place in the list. */
export const comparedBy = ['changes', 'created', 'modified', 'value', 'lease'] as const;
export const relations = ['equal', 'greater', 'less', 'not-equal'] as const;

/**
 * Holds if it does for each key of the range. Where there is none, numbers are compared with 0, and no value is equal, greater, less or
 * another.
 */
export interface Comparison {
  readonly range: KeyRange;
  readonly by: (typeof comparedBy)[number];
  readonly relation: (typeof relations)[number];
  /** Bytes where values are compared. */
  readonly operand: number | Uint8Array;
}

/** What of the keys of a range is wanted. */
export interface Selection {
  readonly range: KeyRange;
  /** 0: all. */
  readonly limit: number;
  readonly sortedBy: 'key' | (typeof comparedBy)[number];
  readonly isDescending: boolean;
  /** Bounds of versions, both included; 0: none. */
  readonly modifiedMin: number;
  readonly modifiedMax: number;
  readonly createdMin: number;
  readonly createdMax: number;
  readonly what: 'all' | 'keys' | 'count';
}

export type TransactionStep =
  | { readonly step: 'get'; readonly selection: Selection }
  | {
      readonly step: 'put';
      readonly key: string;
      /** Null: the key keeps its own, and must be there. */
      readonly value: Uint8Array | null;
      /** 0: none; null: the key keeps its own, and must be there. */
      readonly lease: number | null;
      /** Whether what was there before is answered. */
      readonly withPrevious: boolean;
    }
  | { readonly step: 'delete'; readonly range: KeyRange; readonly withPrevious: boolean }
  | { readonly step: 'transaction'; readonly transaction: Transaction };

/** Does the one or the other. Conditions, those of inner transactions as well, are about the keys before anything of it is done. */
export interface Transaction {
  /** All of them have to hold. */
  readonly conditions: readonly Comparison[];
  readonly ifHeld: readonly TransactionStep[];
  readonly otherwise: readonly TransactionStep[];
}

/** A key, as a transaction tells of it. */
export interface FoundKey {
  readonly key: string;
  /** Empty where only keys are wanted. */
  readonly value: Uint8Array;
  readonly created: number;
  /** How often it was changed, the first time included. */
  readonly changes: number;
  /** The version of the transaction that changed it last. */
  readonly modified: number;
  readonly lease: number;
}

export type StepResult =
  /** `count`: of all keys of the range, whatever is left out. */
  | {
      readonly step: 'get';
      readonly found: readonly FoundKey[];
      readonly isMore: boolean;
      readonly count: number;
    }
  | { readonly step: 'put'; readonly previous: FoundKey | null }
  | { readonly step: 'delete'; readonly deleted: number; readonly previous: readonly FoundKey[] }
  | ({ readonly step: 'transaction' } & TransactionResult);

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly held: boolean;
  readonly results: readonly StepResult[];
}

/** A range of keys that something is about to touch, and what that takes. */
export interface Touched {
  readonly right: 'read' | 'write';
  readonly range: KeyRange;
}

/** All that a transaction may touch, whichever way it goes. */
export function* touchedBy({ conditions, ifHeld, otherwise }: Transaction): Generator<Touched, undefined> {
  for (const { range } of conditions) yield { right: 'read', range };
  for (const step of [...ifHeld, ...otherwise]) {
    switch (step.step) {
      case 'get':
        yield { right: 'read', range: step.selection.range };
        break;
      case 'put':
        yield { right: 'write', range: oneKey(step.key) };
        if (step.withPrevious) yield { right: 'read', range: oneKey(step.key) };
        break;
      case 'delete':
        yield { right: 'write', range: step.range };
        if (step.withPrevious) yield { right: 'read', range: step.range };
        break;
      case 'transaction':
        yield* touchedBy(step.transaction);
    }
  }
  return undefined;
}
