import type { FoundKey, Selection } from './transaction.ts';

const isWithin = (value: number, min: number, max: number): boolean =>
  value >= min && (max === 0 || value <= max);

/** Whether a selection can be answered from the first keys of its range alone. */
export const isPlain = ({
  sortedBy,
  isDescending,
  modifiedMin,
  modifiedMax,
  createdMin,
  createdMax,
}: Selection): boolean =>
  sortedBy === 'key' && !isDescending && modifiedMin + modifiedMax + createdMin + createdMax === 0;

/** What a selection takes of the keys of its range, which come in their order: whether there are more than its limit. */
export function selectKeys(
  keys: readonly FoundKey[],
  selection: Selection,
): { readonly found: readonly FoundKey[]; readonly isMore: boolean } {
  const { limit, sortedBy, isDescending, modifiedMin, modifiedMax, createdMin, createdMax } = selection;
  let found = keys;
  if (!isPlain(selection)) {
    found = keys.filter(
      ({ modified, created }) =>
        isWithin(modified, modifiedMin, modifiedMax) && isWithin(created, createdMin, createdMax),
    );
    const sign = isDescending ? -1 : 1;
    if (sortedBy !== 'key' || isDescending)
      found = found.toSorted((a, b) => sign * compare(a[sortedBy], b[sortedBy]));
  }
  const isMore = limit > 0 && found.length > limit;
  return { found: isMore ? found.slice(0, limit) : found, isMore };
}

function compare(a: string | number | Uint8Array, b: string | number | Uint8Array): number {
  if (typeof a === 'object') return Buffer.compare(a, b as Uint8Array);
  return a === b ? 0 : a < b ? -1 : 1;
}
