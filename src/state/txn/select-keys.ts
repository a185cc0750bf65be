import type { Comparison, FoundKey, Selection } from '../../api/transaction.ts';

const isWithin = (value: number, min: number, max: number): boolean =>
  value >= min && (max === 0 || value <= max);

/** True if a selection needs only the first keys of its range, with no filtering or sorting. */
export const isPlain = ({
  sortedBy,
  isDescending,
  modifiedMin,
  modifiedMax,
  createdMin,
  createdMax,
}: Selection): boolean =>
  sortedBy === 'key' && !isDescending && modifiedMin + modifiedMax + createdMin + createdMax === 0;

/** Filters, sorts and limits the keys of a range, given in key order. `isMore` is true if the limit cut some off. */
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
    if (sortedBy !== 'key' || isDescending) found = found.toSorted(orderOf(selection));
  }
  const isMore = limit > 0 && found.length > limit;
  return { found: isMore ? found.slice(0, limit) : found, isMore };
}

/** The comparison by which a selection sorts its keys. */
export function orderOf({ sortedBy, isDescending }: Selection): (a: FoundKey, b: FoundKey) => number {
  const sign = isDescending ? -1 : 1;
  return (a, b) => sign * compare(a[sortedBy], b[sortedBy]);
}

type Sorted = string | number | bigint | Uint8Array;

function compare(a: Sorted, b: Sorted): number {
  if (typeof a === 'object') return Buffer.compare(a, b as Uint8Array);
  return a === b ? 0 : a < (b as typeof a) ? -1 : 1;
}

/** Whether a condition holds for one key of its range or, with null, for an empty range. */
export function satisfies(
  found: FoundKey | null,
  { by, relation, operand }: Comparison,
  names: { leaseName(lease: number): bigint },
): boolean {
  if (found === null && by === 'value') return false;
  const value = found === null ? 0 : found[by];
  const order =
    typeof operand === 'bigint'
      ? compare(value === 0 ? 0n : BigInt.asIntN(64, names.leaseName(value as number)), operand)
      : typeof value === 'number'
        ? value - (operand as number)
        : Buffer.compare(value, operand as Uint8Array);
  switch (relation) {
    case 'equal':
      return order === 0;
    case 'greater':
      return order > 0;
    case 'less':
      return order < 0;
    case 'not-equal':
      return order !== 0;
  }
}
