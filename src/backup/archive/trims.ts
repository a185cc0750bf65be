/** Separates the accidental trimming of a collection from the routine of an application that caps its length. */

/** A trim is routine if its group has this many like it, including itself. */
const ROUTINE_MIN = 3;

/** A transaction that shortened a collection. */
export interface Trim {
  /** Equal for the trims of one key by one user and command. */
  readonly group: string;
  /** The length of the collection before and after it. */
  readonly before: number;
  readonly after: number;
}

/** Returns the trims that are not routine, in their original order. */
export function unusualTrims<T extends Trim>(trims: readonly T[]): T[] {
  const groups = new Map<string, Trim[]>();
  for (const trim of trims) {
    const group = groups.get(trim.group);
    if (group === undefined) groups.set(trim.group, [trim]);
    else group.push(trim);
  }
  return trims.filter((trim) => !isRoutine(trim, groups.get(trim.group) ?? []));
}

/** Another trim is like this one if it found at least half as many elements, and left at most twice as many. */
function isRoutine({ before, after }: Trim, group: readonly Trim[]): boolean {
  let alike = 0;
  return group.some(
    (other) => other.before > before / 2 && other.after <= 2 * after && ++alike >= ROUTINE_MIN,
  );
}
