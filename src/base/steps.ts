/** Operations on long lists that their caller can spread over several event-loop iterations. */

/** A computation that yields wherever it can be paused. */
export type Steps<T> = Generator<undefined, T, undefined>;

const STEP_ITEMS = 2_000;

/** Runs all steps without a pause. */
export function atOnce<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

export function* mapInSteps<T, U>(items: readonly T[], map: (item: T) => U): Steps<U[]> {
  const mapped: U[] = [];
  for (const item of items) if (mapped.push(map(item)) % STEP_ITEMS === 0) yield;
  return mapped;
}

/** A stable merge sort. */
export function* sortInSteps<T>(items: readonly T[], compare: (a: T, b: T) => number): Steps<T[]> {
  if (items.length <= STEP_ITEMS) return items.toSorted(compare);
  const middle = items.length >> 1;
  const left = yield* sortInSteps(items.slice(0, middle), compare);
  const right = yield* sortInSteps(items.slice(middle), compare);
  const merged: T[] = [];
  for (let l = 0, r = 0; merged.length < items.length;) {
    const isLeft = r === right.length || (l < left.length && compare(left[l] as T, right[r] as T) <= 0);
    if (merged.push((isLeft ? left[l++] : right[r++]) as T) % STEP_ITEMS === 0) yield;
  }
  return merged;
}
