import * as fc from 'fast-check';
import type { OpStatus } from '#dist/api/replies.js';
import {
  comparedBy,
  relations,
  type Comparison,
  type FoundKey,
  type KeyRange,
  type Selection,
  type StepResult,
  type TransactionRequest,
  type TransactionResult,
  type TransactionStep,
} from '#dist/api/transaction.js';

/** The generators from which random transactions are built. */
export interface TransactionParts {
  readonly key: fc.Arbitrary<string>;
  readonly value: fc.Arbitrary<Uint8Array>;
  readonly version: fc.Arbitrary<number>;
  readonly lease: fc.Arbitrary<number>;
}

export const everything: KeyRange = { start: '', end: null };

/** Selects all keys of a range. */
export const allOf = (range: KeyRange, more: Partial<Selection> = {}): Selection => ({
  ...{ range, limit: 0, sortedBy: 'key', isDescending: false, what: 'all' },
  ...{ modifiedMin: 0, modifiedMax: 0, createdMin: 0, createdMax: 0 },
  ...more,
});

/** Generates random transactions, including nested ones. */
export function transactions(
  { key, value, version, lease }: TransactionParts,
  depth = 2,
): fc.Arbitrary<TransactionRequest> {
  const range: fc.Arbitrary<KeyRange> = fc.oneof(
    { weight: 3, arbitrary: key.map((start) => ({ start, end: `${start}\0` })) },
    { weight: 1, arbitrary: fc.record({ start: key, end: fc.option(key) }) },
  );
  const bound = fc.oneof({ weight: 4, arbitrary: fc.constant(0) }, version);
  const condition: fc.Arbitrary<Comparison> = fc
    .record({ range, by: fc.constantFrom(...comparedBy), relation: fc.constantFrom(...relations) })
    .chain((condition) =>
      (condition.by === 'value' ? value : fc.oneof(fc.constantFrom(0, 1, 2), version, lease)).map(
        (operand) => ({
          ...condition,
          operand,
        }),
      ),
    );
  const step: fc.Arbitrary<TransactionStep> = fc.oneof(
    {
      weight: 3,
      arbitrary: fc.record({
        step: fc.constant('get' as const),
        selection: fc.record({
          range,
          limit: fc.constantFrom(0, 1, 2),
          sortedBy: fc.constantFrom('key', ...comparedBy),
          isDescending: fc.boolean(),
          modifiedMin: bound,
          modifiedMax: bound,
          createdMin: bound,
          createdMax: bound,
          what: fc.constantFrom('all', 'keys', 'count'),
        }),
      }),
    },
    {
      weight: 5,
      arbitrary: fc.record({
        step: fc.constant('put' as const),
        key,
        value: fc.option(value, { freq: 8 }),
        lease: fc.oneof({ weight: 8, arbitrary: fc.constant(0) }, fc.constant(null), lease),
        withPrevious: fc.boolean(),
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({ step: fc.constant('delete' as const), range, withPrevious: fc.boolean() }),
    },
    ...(depth === 0
      ? []
      : [
          {
            weight: 1,
            arbitrary: transactions({ key, value, version, lease }, depth - 1).map((transaction) => ({
              step: 'transaction' as const,
              transaction,
            })),
          },
        ]),
  );
  const steps = fc.array(step, { maxLength: 3 });
  return fc.record({ conditions: fc.array(condition, { maxLength: 2 }), ifHeld: steps, otherwise: steps });
}

/** The store interface that the model of transactions needs. */
export interface PlainKeys {
  /** Returns all visible keys in order. */
  all(): readonly FoundKey[];
  isAlive(lease: number): boolean;
  put(key: string, value: Uint8Array, lease: number): void;
  delete(key: string): void;
}

/** Whether the conditions hold, for a transaction and each of its nested transactions. */
export type Held = ReadonlyMap<TransactionRequest, boolean>;

const isIn = (range: KeyRange) => (found: FoundKey) =>
  found.key >= range.start && (range.end === null || found.key < range.end);

const orderOf = (a: string | number | Uint8Array, b: string | number | Uint8Array): number =>
  typeof a === 'object' ? Buffer.compare(a, b as Uint8Array) : a === b ? 0 : a < (b as typeof a) ? -1 : 1;

/** Evaluates all conditions, including nested ones, against the keys before any step runs. */
export function decide(all: readonly FoundKey[], transaction: TransactionRequest): Held {
  const holds = ({ range, by, relation, operand }: Comparison): boolean => {
    const found = all.filter(isIn(range)).map((each) => each[by]);
    if (found.length === 0 && by === 'value') return false;
    return (found.length === 0 ? [0] : found).every((value) => {
      const order = orderOf(value, operand as number | Uint8Array);
      return { equal: order === 0, greater: order > 0, less: order < 0, 'not-equal': order !== 0 }[relation];
    });
  };
  const held = new Map<TransactionRequest, boolean>();
  const decide = (each: TransactionRequest): void => {
    held.set(each, each.conditions.every(holds));
    for (const step of [...each.ifHeld, ...each.otherwise])
      if (step.step === 'transaction') decide(step.transaction);
  };
  decide(transaction);
  return held;
}

/** Returns the keys that the chosen branches put. */
export const putsOf = (transaction: TransactionRequest, held: Held): string[] =>
  (held.get(transaction) === true ? transaction.ifHeld : transaction.otherwise).flatMap((step) => {
    if (step.step === 'transaction') return putsOf(step.transaction, held);
    return step.step === 'put' ? [step.key] : [];
  });

/** A simple model of a transaction. Returns a status if a step fails, and the caller must then roll the store back. */
export function runPlainly(
  keys: PlainKeys,
  transaction: TransactionRequest,
  held: Held,
): TransactionResult | OpStatus {
  const within = (range: KeyRange): FoundKey[] => keys.all().filter(isIn(range));
  const bounded = (value: number, min: number, max: number): boolean =>
    value >= min && (max === 0 || value <= max);
  const get = (selection: Selection): StepResult => {
    const { range, sortedBy, limit, isDescending, what } = selection;
    const all = within(range);
    if (what === 'count') return { step: 'get', found: [], isMore: false, count: all.length };
    const chosen = all
      .filter(
        ({ modified, created }) =>
          bounded(modified, selection.modifiedMin, selection.modifiedMax) &&
          bounded(created, selection.createdMin, selection.createdMax),
      )
      .toSorted((a, b) => orderOf(a[sortedBy], b[sortedBy]) * (isDescending ? -1 : 1));
    const found = limit === 0 ? chosen : chosen.slice(0, limit);
    const reported = what === 'keys' ? found.map((each) => ({ ...each, value: Buffer.alloc(0) })) : found;
    return { step: 'get', found: reported, isMore: found.length < chosen.length, count: all.length };
  };
  const run = (each: TransactionRequest): TransactionResult => {
    const isTrue = held.get(each) === true;
    return { held: isTrue, results: (isTrue ? each.ifHeld : each.otherwise).map(doStep) };
  };
  const doStep = (step: TransactionStep): StepResult => {
    switch (step.step) {
      case 'get':
        return get(step.selection);
      case 'put': {
        const [old] = within({ start: step.key, end: `${step.key}\0` });
        if (old === undefined && (step.value === null || step.lease === null))
          throw new Impossible('not-found');
        const lease = step.lease ?? old?.lease ?? 0;
        if (lease !== 0 && !keys.isAlive(lease)) throw new Impossible('lease-not-found');
        keys.put(step.key, step.value ?? old?.value ?? Buffer.alloc(0), lease);
        return { step: 'put', previous: step.withPrevious && old !== undefined ? old : null };
      }
      case 'delete': {
        const found = within(step.range);
        for (const { key } of found) keys.delete(key);
        return { step: 'delete', deleted: found.length, previous: step.withPrevious ? found : [] };
      }
      case 'transaction':
        return { step: 'transaction', ...run(step.transaction) };
    }
  };
  try {
    return run(transaction);
  } catch (error) {
    if (error instanceof Impossible) return error.status;
    throw error;
  }
}

class Impossible extends Error {
  readonly status: OpStatus;

  constructor(status: OpStatus) {
    super(status);
    this.status = status;
  }
}
