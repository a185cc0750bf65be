import { shrinkList } from '../shrink-list.ts';
import { isFields } from './codec.ts';
import { Ref, type Sequence, type Step } from './steps.ts';

/** Removes steps, and then their options, fields and list items, for as long as the sequence still fails. */
export async function shrink(
  sequence: Sequence,
  stillFails: (candidate: Sequence) => Promise<boolean>,
): Promise<Sequence> {
  let best = sequence;
  const accept = async (candidate: Sequence): Promise<boolean> => {
    if (!(await stillFails(candidate))) return false;
    best = candidate;
    return true;
  };
  if (best.isFresh) await accept({ ...best, isFresh: false });
  await shrinkList(best.steps, (steps) => accept({ ...best, steps }));
  for (let at = best.steps.length - 1; at >= 0; at--) {
    if (await accept({ ...best, steps: best.steps.toSpliced(at, 1) })) continue;
    // After a success, the next variant has moved to the same index.
    for (let index = 0, variant; (variant = [...simplerSteps(best.steps[at] as Step)][index]) !== undefined;)
      if (!(await accept({ ...best, steps: best.steps.with(at, variant) }))) index++;
  }
  return best;
}

function* simplerSteps(step: Step): Generator<Step> {
  for (const option of ['json', 'user', 'usesGaps'] as const)
    if (step[option] !== undefined) yield { ...step, [option]: undefined };
  for (const at of step.steps?.keys() ?? []) yield { ...step, steps: step.steps?.toSpliced(at, 1) };
  // Without its fields, a membership change could cost etcd its quorum.
  if (step.method.startsWith('Member')) return;
  for (const request of simpler(step.request)) yield { ...step, request: request as Step['request'] };
}

/** Yields each copy of a value that lacks one field or list item. */
function* simpler(value: unknown): Generator {
  if (Array.isArray(value)) {
    for (const at of value.keys()) yield value.toSpliced(at, 1);
    for (const [at, item] of value.entries())
      for (const variant of simpler(item)) yield value.with(at, variant);
  } else if (isFields(value) && !(value instanceof Ref)) {
    const members = Object.entries(value).filter(([, member]) => member !== undefined);
    for (const [name] of members) yield { ...value, [name]: undefined };
    for (const [name, member] of members)
      for (const variant of simpler(member)) yield { ...value, [name]: variant };
  }
}
