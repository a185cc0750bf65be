import { Spans } from '../clusters.ts';
import type { Invocation, OperationKind } from '../history.ts';
import type { Text } from '../text.ts';
import { answersOf, takenBranch } from '../transactions.ts';
import type { Candidate } from './model.ts';

/** The kinds of operations that write only literal values, or none. */
const plainKinds: readonly OperationKind[] = ['get', 'getm', 'set', 'cas', 'delete', 'check', 'transaction'];

/** Yields the values that an operation may write, on any branch. */
function* written({
  kind,
  key,
  value,
  ifHeld = [],
  otherwise = [],
}: Invocation): Generator<[key: Text, value: Text]> {
  if (kind === 'transaction') for (const step of [...ifHeld, ...otherwise]) yield* written(step);
  else if (value !== undefined) yield [key, value];
}

/**
 * Orders each read after the write of its value, if only one operation can have written that value. A write
 * with an unknown outcome becomes mandatory once it has been read. Returns undefined if no legal order can
 * exist.
 */
export function narrowByReads(candidates: readonly Candidate[]): readonly Candidate[] | undefined {
  if (!candidates.every(({ operation }) => plainKinds.includes(operation.kind))) return candidates;
  /** The writer of each key and value, or null if there are several. */
  const writers = new Map<string, number | null>();
  for (const [i, { operation }] of candidates.entries())
    for (const each of written(operation)) {
      const name = JSON.stringify(each);
      writers.set(name, writers.has(name) && writers.get(name) !== i ? null : i);
    }
  const spans = new Spans(candidates);
  /** The values that were read and have a unique writer. */
  const seen = new Set<string>();
  for (const [i, { operation }] of candidates.entries())
    for (const { key, kind, result } of answersOf(operation, operation.result)) {
      if (result?.value === undefined || (kind !== 'get' && kind !== 'getm')) continue;
      const name = JSON.stringify([key, result.value]);
      const writer = writers.get(name) ?? i;
      if (writer === i) continue;
      seen.add(name);
      spans.after(i, (candidates[writer] as Candidate).callMs);
      spans.before(writer, (candidates[i] as Candidate).returnMs);
    }
  if (spans.hasContradiction()) return undefined;
  return spans.apply(candidates).map((candidate) => {
    const { operation } = candidate;
    if (operation.kind !== 'transaction' || operation.result !== undefined) return candidate;
    const writtenIn = (branch: boolean): string[] =>
      takenBranch(operation, branch).flatMap((step) =>
        [...written(step)].map((each) => JSON.stringify(each)),
      );
    // A read of a value that only one branch writes reveals that the transaction took that branch.
    const held = [true, false].find((branch) => {
      const other = new Set(writtenIn(!branch));
      return writtenIn(branch).some((name) => seen.has(name) && !other.has(name));
    });
    return held === undefined
      ? candidate
      : { ...candidate, operation: { ...operation, result: { status: 'ok', held } } };
  });
}
