import type { Invocation, KeyInvocation, OperationKind, OperationResult } from './history.ts';
import { isRead } from './kinds.ts';
import type { Text } from './text.ts';

/** Returns the steps that a transaction runs, given whether its conditions held. */
export const takenBranch = (
  { ifHeld = [], otherwise = [] }: KeyInvocation,
  held: boolean,
): readonly Invocation[] => (held ? ifHeld : otherwise);

/** Yields the keys that an operation mentions. A transaction may mention a key several times, or none at all. */
export function* keysOf({
  kind,
  key,
  conditions = [],
  ifHeld = [],
  otherwise = [],
}: Invocation): Generator<Text> {
  if (kind !== 'transaction') yield key;
  for (const condition of conditions) yield condition.key;
  for (const step of [...ifHeld, ...otherwise]) yield* keysOf(step);
}

/** Builds a transaction whose `key` is the first key that it mentions. */
export function transactionOf(asked: Omit<KeyInvocation, 'kind'>): Invocation {
  const invocation = { ...asked, kind: 'transaction', key: '' } as const;
  const [key] = keysOf(invocation);
  if (key === undefined) throw new Error('a transaction needs a condition or a step');
  return { ...invocation, key };
}

/** Whether an operation with an unknown outcome can have changed anything. */
export const mayChange = ({ kind, ifHeld = [], otherwise = [] }: Invocation): boolean =>
  kind === 'transaction' ? [...ifHeld, ...otherwise].some(mayChange) : !isRead(kind);

/** A request on a single key, and its result. */
export interface KeyAnswer {
  readonly key: Text;
  readonly kind: OperationKind;
  readonly value?: Text | undefined;
  readonly result: OperationResult | undefined;
}

/**
 * Yields an operation's results key by key, including each operation of a batch and each executed step of a
 * transaction.
 */
export function* answersOf(asked: Invocation, result: OperationResult | undefined): Generator<KeyAnswer> {
  const { key, kind, value, ops } = asked;
  if (kind === 'transaction') {
    const steps = result?.held === undefined ? [] : takenBranch(asked, result.held);
    for (const [at, step] of steps.entries()) yield* answersOf(step, result?.results?.[at]);
  } else if (ops === undefined) yield { key, kind, value, result };
  else
    for (const [at, op] of ops.entries())
      yield { key, kind: op.kind, value: op.value, result: result?.results?.[at] };
}
