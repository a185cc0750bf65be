/** Removes ever smaller runs of items, from the end backwards, for as long as the list still fails. */
export async function shrinkList<T>(
  items: readonly T[],
  stillFails: (candidate: readonly T[]) => Promise<boolean>,
): Promise<readonly T[]> {
  let best = items;
  for (let size = best.length; size > 1;) {
    size = Math.ceil(size / 2);
    for (let end = best.length; end > 0; end -= size) {
      const start = Math.max(0, end - size);
      const candidate = best.toSpliced(start, end - start);
      if (await stillFails(candidate)) best = candidate;
    }
  }
  return best;
}
