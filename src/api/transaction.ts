/** A transaction is a set of reads and writes that is chosen by conditions and applied atomically. */

/** The keys from `start` (inclusive) to `end` (exclusive). A null `end` means no upper bound. */
export interface KeyRange {
  readonly start: string;
  readonly end: string | null;
}

/** Returns the range that contains only this key. */
export const oneKey = (key: string): KeyRange => ({ start: key, end: `${key}\0` });

export const isInRange = ({ start, end }: KeyRange, key: string): boolean =>
  key >= start && (end === null || key < end);

export const includesRange = (outer: KeyRange, { start, end }: KeyRange): boolean =>
  start >= outer.start && (outer.end === null || (end !== null && end <= outer.end));

/** Returns the keys that both ranges contain, or null if there are none. */
export function intersectionOf(a: KeyRange, b: KeyRange): KeyRange | null {
  const start = a.start > b.start ? a.start : b.start;
  const end = a.end === null || (b.end !== null && b.end < a.end) ? b.end : a.end;
  return end === null || start < end ? { start, end } : null;
}

/** Returns the key if the range can contain only one, and null otherwise. */
export const onlyKeyOf = ({ start, end }: KeyRange): string | null =>
  end !== null && end.length === start.length + 1 && end.endsWith('\0') && end.startsWith(start)
    ? start
    : null;

/** The properties that a condition can compare. The log stores each as its index in this list. */
export const comparedBy = ['changes', 'created', 'modified', 'value', 'lease'] as const;
export const relations = ['equal', 'greater', 'less', 'not-equal'] as const;

/**
 * A condition, which must hold for every key in the range. If the range is empty, numeric properties compare
 * as 0 and every value comparison is false.
 */
export interface Comparison {
  readonly range: KeyRange;
  readonly by: (typeof comparedBy)[number];
  readonly relation: (typeof relations)[number];
  /**
   * Bytes when comparing values, and a number otherwise. A bigint compares a lease by its name, as a signed 64-bit number. It is
   * valid only in a transaction with `omitsLarge`.
   */
  readonly operand: number | bigint | Uint8Array;
}

/** Selects which keys of a range to return, and in what order. */
export interface Selection {
  readonly range: KeyRange;
  /** The maximum number of keys, or 0 for no limit. */
  readonly limit: number;
  readonly sortedBy: 'key' | (typeof comparedBy)[number];
  readonly isDescending: boolean;
  /** Inclusive version bounds, or 0 for no bound. */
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
      /** Null keeps the current value, and requires that the key exists. */
      readonly value: Uint8Array | null;
      /** 0 means no lease. Null keeps the current lease, and requires that the key exists. */
      readonly lease: number | null;
      /** Whether to return the key's previous state. */
      readonly withPrevious: boolean;
    }
  | { readonly step: 'delete'; readonly range: KeyRange; readonly withPrevious: boolean }
  | { readonly step: 'transaction'; readonly transaction: TransactionRequest };

/**
 * Runs `ifHeld` or `otherwise`. All conditions, including nested ones, see the keys as they are before any step runs.
 */
export interface TransactionRequest {
  /** `ifHeld` runs only if all conditions hold. */
  readonly conditions: readonly Comparison[];
  readonly ifHeld: readonly TransactionStep[];
  readonly otherwise: readonly TransactionStep[];
  /**
   * Lets a step with a large result be `omitted`, instead of failing the transaction. Only for the outermost transaction.
   */
  readonly omitsLarge?: true;
}

/** A key as returned by a transaction. */
export interface FoundKey {
  readonly key: string;
  /** Empty if only keys were requested. */
  readonly value: Uint8Array;
  readonly created: number;
  /** The number of changes to the key, including its creation. */
  readonly changes: number;
  /** The version of the transaction that last changed the key. */
  readonly modified: number;
  readonly lease: number;
}

export type StepResult =
  /** `count` is the number of keys in the range, regardless of filters and limits. */
  | {
      readonly step: 'get';
      readonly found: readonly FoundKey[];
      readonly isMore: boolean;
      readonly count: number;
    }
  | { readonly step: 'put'; readonly previous: FoundKey | null }
  | { readonly step: 'delete'; readonly deleted: number; readonly previous: readonly FoundKey[] }
  /** The step ran, but its result was large. It follows from the keys at version `at`, just before the step. */
  | { readonly step: 'omitted'; readonly at: number }
  | ({ readonly step: 'transaction' } & TransactionResult);

export interface TransactionResult {
  /** Whether the conditions held. */
  readonly held: boolean;
  readonly results: readonly StepResult[];
}

/** A key range that a transaction may access, and the permission that this needs. */
export interface Touched {
  readonly right: 'read' | 'write';
  readonly range: KeyRange;
}

/** Yields every range that a transaction may access in either branch. */
export function* touchedBy({
  conditions,
  ifHeld,
  otherwise,
}: TransactionRequest): Generator<Touched, undefined> {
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

/** Returns the range of keys with this prefix. */
export function rangeOf(prefix: string): KeyRange {
  return { start: prefix, end: prefixEnd(prefix) };
}

/** Returns the exclusive end of the range of keys with this prefix, or null if it has no upper bound. */
export function prefixEnd(prefix: string): string | null {
  let length = prefix.length;
  while (length > 0 && prefix.charCodeAt(length - 1) === 0xff) length--;
  if (length === 0) return null;
  return prefix.slice(0, length - 1) + String.fromCharCode(prefix.charCodeAt(length - 1) + 1);
}

/** The put steps of both branches, including those of nested transactions. */
export const putsOf = ({
  ifHeld,
  otherwise,
}: TransactionRequest): Extract<TransactionStep, { step: 'put' }>[] =>
  [...ifHeld, ...otherwise].flatMap((step) => {
    if (step.step === 'transaction') return putsOf(step.transaction);
    return step.step === 'put' ? step : [];
  });
