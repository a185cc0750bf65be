import type { Invocation, KeyInvocation, OperationKind, OperationResult } from './history.ts';
import { isRead } from './kinds.ts';
import type { Text } from './text.ts';

/** What a transaction does, by whether its conditions held. */
export const takenWay = (
  { ifHeld = [], otherwise = [] }: KeyInvocation,
  held: boolean,
): readonly Invocation[] => (held ? ifHeld : otherwise);

/** The keys that an operation names: a transaction may name one more than once, or none. */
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

/** A transaction under the first key that it names. */
export function transactionOf(asked: Omit<KeyInvocation, 'kind'>): Invocation {
  const invocation = { ...asked, kind: 'transaction', key: '' } as const;
  const [key] = keysOf(invocation);
  if (key === undefined) throw new Error('a transaction needs a condition or a step');
  return { ...invocation, key };
}

/** Whether it can have changed something if nobody knows what was answered. */
export const mayChange = ({ kind, ifHeld = [], otherwise = [] }: Invocation): boolean =>
  kind === 'transaction' ? [...ifHeld, ...otherwise].some(mayChange) : !isRead(kind);

/** What was asked of a single key, and answered. */
export interface KeyAnswer {
  readonly key: Text;
  readonly kind: OperationKind;
  readonly value?: Text | undefined;
  readonly result: OperationResult | undefined;
}

/** All that an operation was answered, key by key: by the operations of a batch, and the steps that a transaction did. */
export function* answersOf(asked: Invocation, result: OperationResult | undefined): Generator<KeyAnswer> {
  const { key, kind, value, ops } = asked;
  if (kind === 'transaction') {
    const steps = result?.held === undefined ? [] : takenWay(asked, result.held);
    for (const [at, step] of steps.entries()) yield* answersOf(step, result?.results?.[at]);
  } else if (ops === undefined) yield { key, kind, value, result };
  else
    for (const [at, op] of ops.entries())
      yield { key, kind: op.kind, value: op.value, result: result?.results?.[at] };
}
