const BUCKETS = 2_048;
/** Sets the bit in which an ASCII letter differs from its capital. */
const LOWER_CASE = 0x20;
const [CAPITAL_A, CAPITAL_Z] = [0x41, 0x5a];

/**
 * Finds a row by its name, in any case. Unlike a `Map`, it neither interns nor converts a name that has just been parsed, each of which
 * takes as long as a short command.
 */
export class NameTable<Row extends { readonly name: string }> {
  /** Open addressing, with linear probing. */
  readonly #rows = new Array<Row | undefined>(BUCKETS).fill(undefined);
  readonly #lengthMax: number;

  /** The names must be in lower case, and far fewer than the buckets. */
  constructor(rows: readonly Row[]) {
    this.#lengthMax = Math.max(...rows.map(({ name }) => name.length));
    for (const row of rows) this.#rows[this.#bucketOf(row.name)] = row;
  }

  get(name: string): Row | undefined {
    return name.length > this.#lengthMax ? undefined : this.#rows[this.#bucketOf(name)];
  }

  /** The bucket that has the name, or else an empty one. */
  #bucketOf(name: string): number {
    let hash = 0;
    for (let at = 0; at < name.length; at++)
      hash = (37 * hash + (name.charCodeAt(at) | LOWER_CASE)) % BUCKETS;
    for (let row = this.#rows[hash]; row !== undefined && !isSame(row.name, name); row = this.#rows[hash])
      hash = (hash + 1) % BUCKETS;
    return hash;
  }
}

function isSame(lowerCase: string, name: string): boolean {
  if (name.length !== lowerCase.length) return false;
  for (let at = 0; at < name.length; at++) {
    const code = name.charCodeAt(at);
    const lower = code >= CAPITAL_A && code <= CAPITAL_Z ? code | LOWER_CASE : code;
    if (lower !== lowerCase.charCodeAt(at)) return false;
  }
  return true;
}
