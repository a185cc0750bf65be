import { Spans } from '../clusters.ts';
import type { Invocation, OperationKind } from '../history.ts';
import type { Text } from '../text.ts';
import { answersOf, takenWay } from '../transactions.ts';
import type { Candidate } from './model.ts';

/** They leave the values that they say, or none. */
const plainKinds: readonly OperationKind[] = ['get', 'getm', 'set', 'cas', 'delete', 'check', 'transaction'];

/** The values that an operation writes, whichever way it goes. */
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
 * Who has seen a value of a key that only one operation can have written comes behind that one: so one without an answer that was seen
 * is optional no more. Undefined if there is no legal order for sure.
 */
export function narrowBySight(candidates: readonly Candidate[]): readonly Candidate[] | undefined {
  if (!candidates.every(({ operation }) => plainKinds.includes(operation.kind))) return candidates;
  /** By key and value; null: there are several. */
  const writers = new Map<string, number | null>();
  for (const [i, { operation }] of candidates.entries())
    for (const each of written(operation)) {
      const name = JSON.stringify(each);
      writers.set(name, writers.has(name) && writers.get(name) !== i ? null : i);
    }
  const spans = new Spans(candidates);
  /** Values that somebody saw and only one operation can have written. */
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
    const held = [true, false].find((way) =>
      takenWay(operation, way).some((step) =>
        [...written(step)].some((each) => seen.has(JSON.stringify(each))),
      ),
    );
    // Whoever saw what it wrote knows which way it went.
    return held === undefined
      ? candidate
      : { ...candidate, operation: { ...operation, result: { status: 'ok', held } } };
  });
}
